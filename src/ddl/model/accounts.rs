//! Users and roles, which a dump of the system has.

use super::Catalog;
use crate::ddl::ast::{Kind, Statement};
use crate::sql::{Dialect, Span, TokenKind, tokens, unquote};

/// `name@host`; a role's has nothing after the sign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Account {
    pub(crate) name: String,
    /// Its first word.
    pub(crate) span: Span,
}

/// The accounts that CREATE, ALTER and DROP of users and roles name.
pub(crate) fn accounts(kind: Kind, text: &str, dialect: Dialect) -> Vec<Account> {
    let is_role = matches!(kind, Kind::CreateRole | Kind::DropRole);
    let tokens = tokens(text, dialect);
    let head = tokens.iter().position(|token| token.is_word(text, "USER") || token.is_word(text, "ROLE"));
    let mut at = head.map_or(tokens.len(), |head| head + 1);
    if tokens.get(at).is_some_and(|token| token.is_word(text, "IF")) {
        at += if tokens.get(at + 1).is_some_and(|token| token.is_word(text, "NOT")) { 3 } else { 2 };
    }
    let mut found = Vec::new();
    let mut depth = 0_usize;
    let mut first = true;
    for (index, token) in tokens.iter().enumerate().skip(at) {
        match token.kind {
            TokenKind::Punct(b'(') => depth += 1,
            TokenKind::Punct(b')') => depth = depth.saturating_sub(1),
            TokenKind::Punct(b',') => first = depth == 0,
            _ if first => {
                first = false;
                let host = tokens.get(index + 1).filter(|next| next.kind == TokenKind::Variable);
                let host = match host.map(|host| host.text(text)) {
                    None if is_role => String::new(),
                    None => "%".to_owned(),
                    // `a @ 'b'` has the host after the sign.
                    Some("@") => tokens
                        .get(index + 2)
                        .map_or_else(String::new, |next| unquote(next.text(text), next.kind, dialect).to_lowercase()),
                    Some(written) => written.trim_start_matches('@').trim_matches(['\'', '"', '`']).to_lowercase(),
                };
                let name = format!("{}@{host}", unquote(token.text(text), token.kind, dialect));
                found.push(Account { name, span: token.span });
            }
            _ => {}
        }
    }
    found
}

impl Catalog {
    /// There are these accounts, by user and host, and no others. A role has no host.
    pub(crate) fn know_accounts(&mut self, accounts: impl IntoIterator<Item = (String, String)>) {
        self.accounts = accounts.into_iter().map(|(user, host)| format!("{user}@{}", host.to_lowercase())).collect();
        self.all_accounts = true;
    }

    pub(super) fn set_accounts(&mut self, statement: &Statement, text: &str) {
        let makes = match statement.kind {
            Kind::CreateUser | Kind::CreateRole => true,
            Kind::DropUser | Kind::DropRole => false,
            // It may make some, and names others.
            Kind::RenameUser | Kind::Grant => {
                self.all_accounts = false;
                if statement.kind == Kind::RenameUser {
                    self.accounts.clear();
                }
                return;
            }
            _ => return,
        };
        for account in accounts(statement.kind, text, self.settings.dialect) {
            if makes {
                self.accounts.insert(account.name);
            } else {
                self.accounts.remove(&account.name);
            }
        }
    }

    /// Whether there is a user or a role; `None` when unknown.
    pub(crate) fn has_account(&self, name: &str) -> Option<bool> {
        let there = self.accounts.contains(name);
        (there || self.all_accounts).then_some(there)
    }
}
