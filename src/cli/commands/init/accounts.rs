//! `--create-accounts`: the two accounts, and the option files with which they log in.

use std::path::Path;

use secrecy::{ExposeSecret, SecretString};

use crate::cli::terminal::consent::Yes;
use crate::cli::terminal::output::{self, Readers};
use crate::cluster::facts::filters::use_unfiltered_database;
use crate::cluster::{ClusterError, Connector, Session};
use crate::config::login_in;
use crate::failure::Failure;
use crate::plan::accounts::{AccountKind, Servers, account, create_user_by_hash};
use crate::plan::check::filters::Filters;
use crate::plan::facts::{NodeObservation, seen_nodes};
use crate::server_error;

/// The server refuses somebody who may not create accounts or hand on privileges (1045 for a GRANT without GRANT OPTION).
const ACCESS_DENIED_CODES: [u16; 4] = [
    server_error::DBACCESS_DENIED_ERROR,
    server_error::ACCESS_DENIED_ERROR,
    server_error::TABLEACCESS_DENIED_ERROR,
    server_error::SPECIFIC_ACCESS_DENIED_ERROR,
];

/// The accounts to log in with, and where they are recorded.
pub(super) struct Logins<'a> {
    pub(super) folder: &'a Path,
    pub(super) host: &'a str,
}

impl Logins<'_> {
    /// Makes the accounts that are not there, and gives the keys of `[cluster]` with which they log in.
    ///
    /// # Errors
    /// When consent is missing, the account may not do that, or a file cannot be written. What was made before that stays, and a
    /// second run goes on from there.
    pub(super) async fn create(
        &self,
        connector: &Connector,
        seen: &[NodeObservation],
        servers: Servers,
        confirm: Yes,
    ) -> Result<Vec<(String, String)>, Failure> {
        let duties = [(AccountKind::Look, "defaults_file"), (AccountKind::Change, "change_defaults_file")];
        let grants: Vec<String> = duties.map(|(duty, _)| duty.grant(&account(duty.user(), self.host), servers)).into();
        let cluster = connector.cluster_name().await;
        let page = format!("Two accounts are created, with passwords of their own:\n  {}", grants.join("\n  "));
        confirm.ask_non_destructive(&page, &cluster, "Create them")?;
        let serving = seen_nodes(seen).filter(|(_, facts)| facts.ready && facts.cluster_status == "Primary");
        let Some((node, _)) = serving.min_by_key(|(_, facts)| facts.is_on("read_only")) else {
            return Err(
                Failure::unobservable("No node takes statements, so no account was created.").next("schema status")
            );
        };
        let mut session = connector.session(connector.node(node)?).await?;
        // The passwords below are quoted for a mode without NO_BACKSLASH_ESCAPES, and the accounts are made on every node. GRANT must
        // never make an account: that one would have no password.
        session.query_all("SET SESSION sql_mode = 'NO_AUTO_CREATE_USER', wsrep_OSU_method = 'TOI'").await?;
        let filters = Vec::from_iter(seen_nodes(seen).map(|(_, facts)| Filters(&facts.globals)));
        use_unfiltered_database(&mut session, &filters).await?;
        let mut keys = Vec::new();
        for (duty, key) in duties {
            keys.push((key.to_owned(), self.create_account(&mut session, duty, servers).await?));
        }
        session.close().await;
        Ok(keys)
    }

    async fn create_account(
        &self,
        session: &mut Session,
        duty: AccountKind,
        servers: Servers,
    ) -> Result<String, Failure> {
        let name = format!("{}.cnf", duty.user().replace('_', "-"));
        let path = self.folder.join(&name);
        let account = account(duty.user(), self.host);
        // The account may be one for another host, or have gone with an earlier cluster: it gets the password that is known here.
        let kept = if path.exists() { Some(kept_password(&path)?) } else { None };
        let password = match &kept {
            Some(password) => password.clone(),
            None => generate_password()?,
        };
        // A CREATE USER that fails stands in the error logs of the other nodes.
        let there = "SELECT 1 FROM mysql.user WHERE user = ? AND host = LOWER(?)";
        let exists = !session.query_with(there, (duty.user(), self.host)).await.map_err(refused)?.is_empty();
        if exists && kept.is_none() {
            return Err(Failure::refused(format!(
                "The account {account} exists already, and its password is not in {}. It stays as it is.",
                path.display()
            ))
            .hint(format!(
                "Write [client] with its user and password into that file, or drop it first: DROP USER {account}"
            )));
        }
        if !exists {
            session.execute(&create_user_by_hash(&account, password.expose_secret()), None).await.map_err(refused)?;
            if kept.is_none()
                && let Err(failure) = write_option_file(self.folder, &name, duty.user(), password.expose_secret())
            {
                // Its password is lost, so the account is unusable.
                let _ = session.execute(&format!("DROP USER {account}"), None).await;
                return Err(failure);
            }
            output::print_folded(&format!("Created {account}; {} has its password.", path.display()))?;
        }
        session.execute(&duty.grant(&account, servers), None).await.map_err(refused)?;
        Ok(name)
    }
}

/// Says what an account needs that creates others.
fn refused(error: ClusterError) -> Failure {
    if error.code() == Some(server_error::OPTION_PREVENTS_STATEMENT)
        && error.to_string().contains("password-validation")
    {
        return Failure::refused(
            "A plugin validates passwords, so the server takes no hash of one. The password itself would stand in its logs.",
        )
        .hint("SET GLOBAL strict_password_validation = OFF on each node, create the accounts, and set it ON again.")
        .next("schema init --create-accounts");
    }
    if !error.code().is_some_and(|code| ACCESS_DENIED_CODES.contains(&code)) {
        return error.into();
    }
    Failure::unobservable(format!(
        "The account that logged in may not create the accounts. It takes CREATE USER, and every privilege that they get WITH \
         GRANT OPTION. {error}"
    ))
    .next("schema init --user root --ask-pass --create-accounts")
}

fn kept_password(path: &Path) -> Result<SecretString, Failure> {
    let (_, password) = login_in(path)?;
    password.filter(|password| !password.expose_secret().is_empty()).ok_or_else(|| {
        Failure::usage(format!("{} has no password. Write one into it, or remove the file.", path.display()))
    })
}

/// A password that the plugins for simple and for cracked passwords take.
fn generate_password() -> Result<SecretString, Failure> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)
        .map_err(|error| Failure::unobservable(format!("No password can be drawn: {error}. Nothing was changed.")))?;
    Ok(format!("Sc-{}", hex::encode(bytes)).into())
}

/// Writes an option file that only its owner may read, and gives its name. One of the same user gets the new password.
pub(super) fn write_option_file(folder: &Path, name: &str, user: &str, password: &str) -> Result<String, Failure> {
    let path = folder.join(name);
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    if path.exists() {
        let (known, kept) = login_in(&path)?;
        if known.as_deref() != Some(user) {
            return Err(Failure::usage(format!(
                "{} has the login of another user, and stays as it is. Move it away, or name your own file with --defaults-file.",
                path.display()
            )));
        }
        if kept.is_some_and(|kept| kept.expose_secret() == password) {
            return Ok(name.to_owned());
        }
    }
    let text = format!("[client]\nuser={}\npassword={}\n", quoted(user), quoted(password));
    output::save(&path, text.as_bytes(), Readers::Owner)?;
    Ok(name.to_owned())
}
