//! Reads `fixtures/refusals`: statements that servers refuse or take.
//!
//! A fixture has sections. Below `-- tables` stands what makes the tables of the sections after it, each of whose
//! statements is tried on them as they were made:
//!
//! - `-- refused`, `-- taken`: by every server;
//! - `-- refused before 11.4.5`, `-- refused since 11.2.1`: taken by the others.
//!
//! What a server refuses and the model cannot know has no place there.

use std::path::Path;

use galera_schema::sql::{Dialect, ServerVersion, split};

/// Statements that are tried on the same tables.
pub(crate) struct Section {
    /// The fixture's name.
    pub(crate) file: String,
    /// What makes the tables.
    pub(crate) tables: String,
    pub(crate) statements: Vec<String>,
    /// The versions that refuse them: from the first, and before the second.
    refused: Option<(Option<ServerVersion>, Option<ServerVersion>)>,
}

impl Section {
    /// Whether a server of that version refuses the statements.
    pub(crate) fn refused_by(&self, version: ServerVersion) -> bool {
        self.refused.is_some_and(|(since, before)| {
            since.is_none_or(|since| version >= since) && before.is_none_or(|before| version < before)
        })
    }
}

/// The sections of all fixtures.
pub(crate) fn sections() -> Vec<Section> {
    let mut sections = Vec::new();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/refusals");
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        let mut tables = String::new();
        for section in text.split("\n\n-- ").skip(1) {
            let (head, body) = section.split_once('\n').unwrap_or((section, ""));
            let version = |after: &str| head.strip_prefix(after).map(|version| version.parse().unwrap());
            let refused = match head {
                "tables" => {
                    body.clone_into(&mut tables);
                    continue;
                }
                "taken" => None,
                "refused" => Some((None, None)),
                _ => Some((version("refused since "), version("refused before "))),
            };
            assert_ne!(refused, (head != "refused").then_some((None, None)), "{}: {head}", path.display());
            let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
            sections.push(Section {
                file: path.file_stem().unwrap().to_str().unwrap().to_owned(),
                tables: tables.clone(),
                statements: split(body, &dialect).statements().map(|statement| statement.text.to_owned()).collect(),
                refused,
            });
        }
    }
    assert!(sections.len() > 9);
    sections
}
