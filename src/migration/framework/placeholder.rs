//! What a framework puts a value in the place of: `${prefix}` (Flyway, Liquibase, MyBatis, Play, goose), `{{.prefix}}` (Go templates),
//! `{prefix}` and `{$prefix}` (PHP), `%PREFIX%` (installers).
//!
//! Outside of quotes no such form is SQL, so each is a placeholder in any file. Inside of quotes only the framework's own form is.

use std::collections::BTreeMap;
use std::ops::Range;

use foldhash::HashSet;

use super::Framework;
use super::layout::Layout;
use crate::sql::{self, Dialect, Lexer, TokenKind};

/// The placeholders of a file, in the order of the text.
#[derive(Debug, Default)]
pub(crate) struct Placeholders {
    /// Those that need a value.
    pub(crate) needed: Vec<Range<usize>>,
    /// Those of them that have none, with their names.
    pub(crate) missing: Vec<(Range<usize>, String)>,
    /// What the framework writes in the place of placeholders and of escapes.
    pub(crate) edits: Vec<(Range<usize>, String)>,
}

/// A file whose placeholders are sought.
pub(crate) struct Scene<'a> {
    pub(crate) text: &'a str,
    /// The text as it is read as SQL.
    pub(crate) code: &'a str,
    pub(crate) dialect: Dialect,
    pub(crate) framework: Framework,
    pub(crate) layout: &'a Layout,
    pub(crate) values: &'a BTreeMap<String, String>,
}

/// What stands at a place of the text.
enum Form<'a> {
    /// A placeholder that the framework replaces, and what stands for it where its value is empty.
    Own(&'a str, &'a str),
    /// A placeholder of some other program.
    Other(&'a str),
    /// The framework's way to write this text.
    Escape(&'static str),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quoting {
    Code,
    String,
    Comment,
}

impl Scene<'_> {
    /// Finds the placeholders and their values.
    pub(crate) fn placeholders(&self) -> Placeholders {
        let mut found = Placeholders::default();
        let mut place_of = quoting_lookup(self.code, self.dialect);
        // Placeholders of other programs in strings and comments that have a value, and those in code, as they are written.
        let (mut quoted, mut bare, mut bare_names) = (Vec::new(), HashSet::default(), HashSet::default());
        for (span, form) in self.forms() {
            let texts = &self.layout.rollback.texts;
            let undoes = texts
                .get(texts.partition_point(|sql| sql.end <= span.start))
                .is_some_and(|sql| sql.contains(&span.start));
            let place = place_of(span.start);
            let (name, value) = match form {
                Form::Escape(text) => {
                    found.edits.push((span, text.to_owned()));
                    continue;
                }
                Form::Other(name) if place != Quoting::Code => {
                    quoted.extend(self.values.get(name).map(|value| (span, name, value)));
                    continue;
                }
                Form::Other(name) => {
                    bare.insert(&self.text[span.clone()]);
                    bare_names.insert(name);
                    (name, self.values.get(name).map(String::as_str))
                }
                Form::Own(name, fallback) => {
                    (name, self.own_value(name).map(|value| if value.is_empty() { fallback } else { value }))
                }
            };
            let is_needed = place != Quoting::Comment || undoes;
            found.needed.extend((place != Quoting::Comment).then(|| span.clone()));
            match value {
                Some(value) => found.edits.push((span, value.to_owned())),
                None if is_needed => found.missing.push((span, name.to_owned())),
                None => {}
            }
        }
        // Whatever replaces a form outside of quotes does so inside of them too. Of a plain file nothing else is known.
        let is_plain = matches!(self.framework, Framework::Plain | Framework::Comments);
        for (span, name, value) in quoted {
            let written = &self.text[span.clone()];
            let is_of_go = written.starts_with("{{") && written.contains('.') && !self.has_dollar_form();
            if bare.contains(written) || is_of_go || is_plain && !bare_names.contains(name) {
                found.edits.push((span, value.clone()));
            }
        }
        found.edits.sort_by_key(|(span, _)| span.start);
        found
    }

    /// Whether the framework replaces `${name}` wherever it stands.
    fn has_dollar_form(&self) -> bool {
        matches!(self.framework, Framework::Flyway | Framework::Liquibase | Framework::MyBatis | Framework::Play)
    }

    fn own_value(&self, name: &str) -> Option<&str> {
        match self.framework {
            Framework::Goose | Framework::MyBatis => self.values.get(name).map(String::as_str),
            _ => value_of(self.values, name)
                .or_else(|| self.layout.properties.get(&name.to_ascii_lowercase())?.as_deref()),
        }
    }

    /// Everything that looks like a placeholder or an escape, in order.
    fn forms(&self) -> impl Iterator<Item = (Range<usize>, Form<'_>)> {
        let text = self.text;
        let special: Vec<_> = match self.framework {
            Framework::Play => play_forms(text),
            _ => self.layout.variables.iter().flat_map(|range| goose_forms(text, range.clone())).collect(),
        };
        let mut special = special.into_iter().peekable();
        let mut usual = find(text).peekable();
        std::iter::from_fn(move || {
            if let Some((span, form)) =
                special.next_if(|(span, _)| usual.peek().is_none_or(|(next, _)| span.start < next.end))
            {
                while usual.next_if(|(next, _)| next.start < span.end).is_some() {}
                return Some((span, form));
            }
            let (span, name) = usual.next()?;
            let is_own = self.has_dollar_form() && text[span.clone()].starts_with("${");
            Some((span, if is_own { Form::Own(name, "") } else { Form::Other(name) }))
        })
    }
}

/// A text with the values of its `${name}`s, as far as they are known.
pub(crate) fn filled(text: &str, values: &BTreeMap<String, String>) -> String {
    let known = find(text).filter(|(span, _)| text[span.clone()].starts_with("${"));
    crate::sql::spliced(text, known.filter_map(|(span, name)| Some((span, value_of(values, name)?))))
}

/// The value of a name, in any case.
pub(super) fn value_of<'v>(values: &'v BTreeMap<String, String>, name: &str) -> Option<&'v str> {
    let in_any_case = || values.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value);
    values.get(name).or_else(in_any_case).map(String::as_str)
}

/// Says of rising offsets what they stand in. The text is read only as far as it is asked about.
fn quoting_lookup(code: &str, dialect: Dialect) -> impl FnMut(usize) -> Quoting {
    let all = std::iter::once(()).flat_map(move |()| sql::split(code, &dialect).statements()).flat_map(|statement| {
        let offset = statement.offset;
        let tokens = Lexer::new(statement.text, statement.dialect).significant();
        tokens.map(move |token| (offset + token.span.start as usize..offset + token.span.end as usize, token.kind))
    });
    let mut tokens = all.peekable();
    move |at| {
        while tokens.next_if(|(span, _)| span.end <= at).is_some() {}
        match tokens.peek().filter(|(span, _)| span.start <= at) {
            Some((_, TokenKind::String)) => Quoting::String,
            Some(_) => Quoting::Code,
            None => Quoting::Comment,
        }
    }
}

/// The length of the name of a variable that a text begins with.
fn name_length(text: &str) -> usize {
    let length = text.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'_').count();
    if text.starts_with(|first: char| first.is_ascii_digit()) { 0 } else { length }
}

/// After ENVSUB ON goose reads `$NAME`, `${NAME}` and `${NAME:-default}`, and `$$` and `\$` as a dollar sign.
fn goose_forms(text: &str, within: Range<usize>) -> Vec<(Range<usize>, Form<'_>)> {
    let (mut forms, mut at) = (Vec::new(), within.start);
    while let Some(found) = text[at..within.end].find(['$', '\\']) {
        let (start, rest) = (at + found, &text[at + found..within.end]);
        let (length, form) = match rest.as_bytes() {
            [b'\\', b'\\', ..] => (2, None),
            [_, b'$', ..] => (2, Some(Form::Escape("$"))),
            [b'$', b'{', ..] => match rest.bytes().take(MAX_PLACEHOLDER_LENGTH).position(|byte| byte == b'}') {
                Some(end) => {
                    let inner = &rest[2..end];
                    let (name, operator) = inner.split_at(name_length(inner));
                    // What is not understood is a name that has no value.
                    let is_known = operator.is_empty() || operator.starts_with(['-', '?']);
                    let fallback = operator.strip_prefix(":-").filter(|fallback| !fallback.contains('$'));
                    (
                        end + 1,
                        Some(Form::Own(
                            if is_known || fallback.is_some() { name } else { inner },
                            fallback.unwrap_or_default(),
                        )),
                    )
                }
                None => (1, None),
            },
            [b'$', ..] if name_length(&rest[1..]) > 0 => {
                let length = 1 + name_length(&rest[1..]);
                (length, Some(Form::Own(&rest[1..length], "")))
            }
            _ => (1, None),
        };
        at = start + length;
        forms.extend(form.map(|form| (start..at, form)));
    }
    forms
}

/// No placeholder is longer, with its default.
const MAX_PLACEHOLDER_LENGTH: usize = 300;

/// Play reads `;;` as a semicolon, and `$evolutions{{{name}}}` as a placeholder unless `!` stands before it.
fn play_forms(text: &str) -> Vec<(Range<usize>, Form<'_>)> {
    const OPENING: &str = "$evolutions{{{";
    let mut forms: Vec<_> = text.match_indices(";;").map(|(at, _)| (at..at + 2, Form::Escape(";"))).collect();
    for (at, _) in text.match_indices(OPENING) {
        let rest = &text[at + OPENING.len()..];
        let length = rest.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(byte)).count();
        if text[..at].ends_with('!') {
            forms.push((at - 1..at + OPENING.len(), Form::Escape(OPENING)));
        } else if rest[length..].starts_with("}}}") {
            forms.push((at..at + OPENING.len() + length + 3, Form::Own(&rest[..length], "")));
        }
    }
    forms.sort_by_key(|(span, _)| span.start);
    forms
}

/// Where placeholders stand, with their names.
pub(super) fn find(text: &str) -> impl Iterator<Item = (Range<usize>, &str)> {
    let mut after = 0;
    // How far apostrophes were counted, and whether one is open there. A line that ends closes it: comments have them too.
    let (mut counted, mut is_open) = (0, false);
    memchr::memchr2_iter(b'{', b'%', text.as_bytes()).filter_map(move |brace| {
        let (before, rest) = (&text[..brace], &text[brace + 1..]);
        if text[brace..].starts_with('%') {
            let begins_name = before.is_empty() || before.ends_with(['\n', ' ', '\t', '`', '.', '(', ',']);
            let name = (brace >= after && begins_name).then(|| name_between_percents(rest)).flatten()?;
            let since = &before[counted..];
            let line = since.rfind('\n').map_or(since, |end| &since[end..]);
            is_open = (is_open && line.len() == since.len()) ^ (line.matches('\'').count() % 2 == 1);
            counted = brace;
            // `'for %USER% only'` is a text.
            if is_open {
                return None;
            }
            after = brace + name.len() + 2;
            return Some((brace..after, name));
        }
        let (start, opening, closing) = match rest.starts_with('{') {
            // The second brace of two.
            _ if brace < after => return None,
            true => (brace, 2, "}}"),
            false if before.ends_with('$') => (brace - 1, 2, "}"),
            false => (brace, 1, "}"),
        };
        after = start + opening;
        let inner = &text[after..];
        let length = inner.bytes().take(65).position(|byte| byte == b'}')?;
        if !inner[length..].starts_with(closing) {
            return None;
        }
        // ODBC writes `{d '2024-01-31'}` and `{fn NOW()}`.
        let name = if opening == 1 { &inner[..length] } else { inner[..length].trim() };
        let name = name.trim_start_matches(['.', '$']);
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.' | b':');
        let is_name = !name.is_empty() && name.bytes().all(plain);
        is_name.then_some((start..after + length + closing.len(), name))
    })
}

/// `PREFIX%`: capital letters, which no calculation with `%` has on both sides of it.
fn name_between_percents(rest: &str) -> Option<&str> {
    let length = rest.bytes().take(65).position(|byte| !byte.is_ascii_uppercase() && byte != b'_')?;
    (length > 2 && rest[length..].starts_with('%')).then_some(&rest[..length])
}
