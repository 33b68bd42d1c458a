//! The command that reaches a host: `ssh {host}`, `sh -c`, or whatever the site uses.

use super::template::{Template, TemplateError, Values};

/// A site's way to run a command on a host. The command itself becomes one more argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Shell(Vec<Template>);

impl Shell {
    /// Reads the words of the command line as a POSIX shell does, but expands nothing.
    ///
    /// # Errors
    /// When there is no command in it, when a quote does not end, or when a placeholder is unknown.
    pub(crate) fn parse(text: &str) -> Result<Self, TemplateError> {
        let words = shell_words::split(text).ok().filter(|words| !words.is_empty());
        let words = words.ok_or_else(|| TemplateError::NoCommand(text.to_owned()))?;
        Ok(Self(words.iter().map(|word| Template::parse(word)).collect::<Result<_, _>>()?))
    }

    /// The program and its arguments. No shell reads these, so values are put in as they are.
    pub(super) fn arguments(&self, values: Values) -> Vec<String> {
        self.0.iter().map(|word| word.verbatim(values)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_words_and_fills_them_in() {
        let values = Values { node: "n1", host: "db 1", version: "", join_options: "" };
        for (text, expected) in [
            ("sh -c", &["sh", "-c"][..]),
            ("ssh  {host}", &["ssh", "db 1"]),
            (r#"ssh -o "ProxyJump bastion" root@{host}"#, &["ssh", "-o", "ProxyJump bastion", "root@db 1"]),
            (r"a\ b ''", &["a b", ""]),
            (r"ssh a#b '#c' \#d # a comment", &["ssh", "a#b", "#c", "#d"]),
            (r#"ssh 'a\b' "a\b" "a\\b\"" a\\b"#, &["ssh", r"a\b", r"a\b", r#"a\b""#, r"a\b"]),
        ] {
            assert_eq!(Shell::parse(text).unwrap().arguments(values), expected, "{text}");
        }
        for text in ["", "  ", "ssh 'x", "ssh \"x", "# ssh"] {
            assert_eq!(Shell::parse(text), Err(TemplateError::NoCommand(text.into())), "{text}");
        }
    }
}
