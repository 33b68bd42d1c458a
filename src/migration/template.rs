//! Templates that choose SQL by tags: `{{if .mysql}}` (Go), `{% else %}` (Jinja). Tags are no SQL, and what they choose for
//! another system is not read.

use std::ops::Range;

use super::system::is_condition_for_mariadb;
use crate::sql::{Dialect, Lexer};

/// What a template's tags make of a text.
#[derive(Debug, Default)]
pub(super) struct Template {
    /// What is no SQL for MariaDB: the tags, and what they choose for others.
    pub(super) hidden: Vec<Range<usize>>,
    /// Tags in the place of whole statements, which are unknown until the template is run.
    pub(super) statements: Vec<Range<usize>>,
    /// The same within a statement: they are read as names.
    pub(super) names: Vec<Range<usize>>,
}

/// A condition or a loop that is open.
struct Open {
    /// Where the branch began that is looked at.
    from: usize,
    hidden: bool,
    /// An earlier branch is the one that counts.
    chosen: bool,
}

/// Finds the tags of a text. In strings and comments there are none: the texts of mails are full of them.
pub(super) fn read(text: &str, dialect: Dialect) -> Template {
    let mut template = Template::default();
    let has = |opening: &str| text.contains(opening);
    if !has("{{") && !has("{%") {
        return template;
    }
    let mut open: Vec<Open> = Vec::new();
    let mut after = 0;
    for token in Lexer::new(text, dialect).filter(|token| token.is_punct(b'{')) {
        let start = token.span.range().start;
        let closing = match text.as_bytes().get(start + 1) {
            Some(b'{') => "}}",
            Some(b'%') => "%}",
            _ => continue,
        };
        let inner = start + 2;
        let Some(length) = text[inner..].find(closing).filter(|_| start >= after) else { continue };
        after = inner + length + closing.len();
        let tag = start..after;
        let inner = text[inner..inner + length].trim_matches(|char: char| char.is_whitespace() || char == '-');
        let (word, rest) = inner.split_once(char::is_whitespace).unwrap_or((inner, ""));
        match word {
            "if" | "for" | "range" | "with" | "define" | "block" | "macro" => {
                let system = (word == "if").then_some(rest).and_then(is_condition_for_mariadb);
                open.push(Open {
                    from: tag.end,
                    hidden: system.is_some_and(|ours| !ours),
                    chosen: system == Some(true),
                });
            }
            "else" | "elif" | "elsif" => {
                let Some(choice) = open.last_mut() else { continue };
                let branch = choice.from..tag.start;
                // Within a statement only one branch can be read; statements may be looked at side by side.
                choice.chosen |= !choice.hidden && !text[branch.clone()].contains(';');
                if choice.hidden {
                    template.hidden.push(branch);
                }
                let system = is_condition_for_mariadb(rest);
                choice.hidden = choice.chosen || system.is_some_and(|ours| !ours);
                choice.chosen |= system == Some(true);
                choice.from = tag.end;
            }
            _ if word.starts_with("end") => {
                if let Some(choice) = open.pop().filter(|choice| choice.hidden) {
                    template.hidden.push(choice.from..tag.start);
                }
            }
            _ if closing == "%}" || inner.starts_with("/*") || inner.contains(":=") => {}
            // `{{.prefix}}` is a placeholder.
            _ if rest.is_empty() => continue,
            _ if is_alone_on_line(text, &tag) => template.statements.push(tag.clone()),
            _ => {
                template.names.push(tag);
                continue;
            }
        }
        template.hidden.push(tag);
    }
    template
}

fn is_alone_on_line(text: &str, tag: &Range<usize>) -> bool {
    let before = text[..tag.start].rsplit('\n').next().unwrap_or_default();
    let after = text[tag.end..].split('\n').next().unwrap_or_default();
    before.trim().is_empty() && matches!(after.trim(), "" | ";")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    const DIALECT: Dialect = Dialect::new(ServerVersion::new(10, 11, 19));

    /// The text as it is read, with one space for each gap.
    fn left(text: &str) -> String {
        let mut bytes = text.as_bytes().to_vec();
        for range in read(text, DIALECT).hidden {
            bytes[range].fill(b' ');
        }
        String::from_utf8(bytes).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn what_is_for_mariadb_is_left() {
        for (text, expected) in [
            ("{{if .mysql}}A;{{end}} {{if .postgres}}B;{{end}} C;", "A; C;"),
            ("a {{if .postgres}}JSON{{else}}TEXT{{end}}, b {{if .mysql}}`x`{{else}}x{{end}}", "a TEXT , b `x`"),
            ("{% if dialect == 'sqlite' %}A;{% elif dialect == 'mysql' %}B;{% else %}C;{% endif %}", "B;"),
            ("{{if .plugin}}A;{{else}}B;{{end}} c {{if .long}}TEXT{{else}}CHAR{{end}}", "A; B; c TEXT"),
            ("{{if .postgres}}A{{if .x}}B{{end}}C{{end}}D", "D"),
            ("{{- /* it's done */ -}} A", "A"),
            (
                "INSERT INTO mails VALUES ('{{if name}}Dear{{end}}')",
                "INSERT INTO mails VALUES ('{{if name}}Dear{{end}}')",
            ),
            ("ALTER TABLE {{.prefix}}t FORCE", "ALTER TABLE {{.prefix}}t FORCE"),
        ] {
            assert_eq!(left(text), expected, "{text}");
        }
        let calls = read("{{ addColumn \"t\" \"a\" }}\nALTER TABLE {{ table \"t\" }} FORCE", DIALECT);
        assert_eq!((calls.statements.len(), calls.names.len()), (1, 1));
    }
}
