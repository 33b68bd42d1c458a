//! Names and texts that are put into SQL.

/// An identifier in backquotes.
pub fn quote_name(name: &str) -> String {
    ["`", &name.replace('`', "``"), "`"].concat()
}

/// An account in backquotes. It is given as `user@host`, with quotes or without, or as a role.
pub(crate) fn quote_account(account: &str) -> String {
    let part = |text: &str| quote_name(text.trim_matches(['\'', '`']));
    match account.rsplit_once('@') {
        None => part(account),
        Some((role, "")) => part(role),
        Some((user, host)) => format!("{}@{}", part(user), part(host)),
    }
}

/// The name in backquotes at the beginning, and what follows it.
pub(crate) fn leading_name(text: &str) -> Option<(String, &str)> {
    let mut rest = text.strip_prefix('`')?;
    let mut name = String::new();
    loop {
        let (before, after) = rest.split_once('`')?;
        name.push_str(before);
        match after.strip_prefix('`') {
            Some(more) => {
                name.push('`');
                rest = more;
            }
            None => return Some((name, after)),
        }
    }
}

/// A text in single quotes, for the few places where a value cannot be bound.
///
/// Both the quote and the backslash are escaped, so the session must have set a `sql_mode` of its own, without
/// `NO_BACKSLASH_ESCAPES`: those that look and the journal's have. Elsewhere [`hex_text`] reads the same in every mode.
pub fn quote_text(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// A text that the server reads in the same way under every `sql_mode`, and that is not human-readable.
pub(crate) fn hex_text(text: &str) -> String {
    format!("_utf8mb4 x'{}'", hex::encode(text))
}
