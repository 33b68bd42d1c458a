//! Where the command finds the endpoint: in its arguments and its environment.

use std::ffi::{OsStr, OsString};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::{OsStrExt, OsStringExt};

/// Options of a URL with which drivers prefer a unix socket, or another host, to the address before them.
const ADDRESS_OVERRIDE_OPTIONS: [&str; 9] = [
    "host",
    "localsocket",
    "mariadb_socket",
    "mysql_socket",
    "port",
    "socket",
    "socket_path",
    "socketpath",
    "unix_socket",
];

pub(super) struct EndpointAddress {
    pub(super) host: String,
    pub(super) port: String,
    pub(super) url: String,
}

impl EndpointAddress {
    pub(super) fn of(address: SocketAddr, url: Option<String>) -> Self {
        // A listener on all interfaces is reachable on loopback.
        let host = match address.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => "127.0.0.1".to_owned(),
            IpAddr::V6(ip) if ip.is_unspecified() => "::1".to_owned(),
            ip => ip.to_string(),
        };
        let port = address.port().to_string();
        let at = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let url = url.and_then(|url| url_with_address(&url, &at)).unwrap_or_else(|| format!("mysql://{at}/"));
        Self { host, port, url }
    }

    /// An argument with what its placeholders stand for.
    pub(super) fn fill_placeholders(&self, argument: &OsStr) -> OsString {
        let mut bytes = argument.as_bytes().to_vec();
        for (name, value) in [("{host}", &self.host), ("{port}", &self.port), ("{url}", &self.url)] {
            while let Some(at) = memchr::memmem::find(&bytes, name.as_bytes()) {
                bytes.splice(at..at + name.len(), value.bytes());
            }
        }
        OsString::from_vec(bytes)
    }
}

/// The URL with another host and port; the account, the database and the other options stay.
fn url_with_address(url: &str, at: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    let (authority, path) = rest.split_at(end);
    let account = authority.rfind('@').map_or("", |at| &authority[..=at]);
    let (path, options) = path.split_once('?').unwrap_or((path, ""));
    let leads_past = |option: &str| {
        ADDRESS_OVERRIDE_OPTIONS.contains(&option.split('=').next().unwrap_or_default().to_lowercase().as_str())
    };
    let options: Vec<&str> = options.split('&').filter(|option| !option.is_empty() && !leads_past(option)).collect();
    let mark = if options.is_empty() { "" } else { "?" };
    Some(format!("{scheme}://{account}{at}{path}{mark}{}", options.join("&")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_keeps_all_but_its_place() {
        for (url, expected) in [
            ("mysql://u:p@db:3306/app?x=1", "mysql://u:p@127.0.0.1:7/app?x=1"),
            ("mysql2://u:p%40@[::1]/app", "mysql2://u:p%40@127.0.0.1:7/app"),
            ("mysql+pymysql://db/app", "mysql+pymysql://127.0.0.1:7/app"),
            ("mysql://u@/app?unix_socket=/run/s&charset=utf8", "mysql://u@127.0.0.1:7/app?charset=utf8"),
            ("mysql://u@localhost/app?socketPath=/run/s", "mysql://u@127.0.0.1:7/app"),
            ("mysql://u@db", "mysql://u@127.0.0.1:7"),
        ] {
            assert_eq!(url_with_address(url, "127.0.0.1:7").as_deref(), Some(expected));
        }
    }

    #[test]
    fn placeholders_stand_for_the_address() {
        let place = EndpointAddress::of("0.0.0.0:7".parse().unwrap(), Some("mysql://u@db/app".into()));
        for (argument, expected) in [
            ("-h{host}", "-h127.0.0.1"),
            ("{host}:{port}{port}", "127.0.0.1:77"),
            ("{url}", "mysql://u@127.0.0.1:7/app"),
        ] {
            assert_eq!(place.fill_placeholders(OsStr::new(argument)), OsStr::new(expected));
        }
        assert_eq!(EndpointAddress::of("[::1]:7".parse().unwrap(), None).url, "mysql://[::1]:7/");
    }
}
