//! Reads the files of a declarative schema, and writes those of `pull`.

use super::declared::qualified_name;
use super::renames::{self, MISPLACED_MARK_MESSAGE, RENAMED_MARK};
use super::{Declared, FileLine, Schema};
use crate::ddl::ast::{Body, CreateSource, Kind};
use crate::ddl::parse;
use crate::failure::Failure;
use crate::migration::false_end_of_comment;
use crate::sql::{self, Content, Dialect, LineIndex, Piece, Source, Token, TokenKind, quote_text, tokens};
use crate::verify::{Object, ObjectKind};

fn failure_at(place: &FileLine, why: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("{place}: {why} Nothing was changed."))
}

/// Reads files, each given with its path. Besides CREATE statements they may hold what a dump without data has.
///
/// # Errors
/// The first statement that does not belong there, or that defines an object a second time (exit 2).
pub(crate) fn read_files(
    files: &[(String, Vec<u8>)],
    database: Option<&str>,
    dialect: Dialect,
) -> Result<Schema, Failure> {
    let mut reader = Reader { databases: Vec::from_iter(database.map(ToOwned::to_owned)), ..Reader::default() };
    for (file, bytes) in files {
        let source = Source::new(bytes);
        reader.sql_mode = None;
        let place_of =
            |at| FileLine { file: file.clone(), line: LineIndex::new(source.text()).position(source.text(), at).line };
        if let Some((at, why)) = false_end_of_comment(source.text(), dialect) {
            return Err(failure_at(&place_of(at), why));
        }
        for piece in sql::split(source.text(), &dialect).pieces() {
            if let Some((at, why)) = find_mistake(&piece, source.text()) {
                return Err(failure_at(&place_of(at), why));
            }
            let Content::Statement(statement) = piece.content else { continue };
            let place = FileLine { file: file.clone(), line: statement.position.line };
            if !source.invalid().is_empty() && statement.text.contains(char::REPLACEMENT_CHARACTER) {
                return Err(failure_at(&place, "The statement has bytes that are not UTF-8."));
            }
            let dialect = reader.sql_mode.as_ref().map_or(dialect, |mode| dialect.with_sql_mode(mode));
            reader.statement(statement.text, dialect, place)?;
        }
        if let Some((place, _)) = reader.dropped.first() {
            return Err(failure_at(place, "This DROP is followed by no CREATE. To drop an object, delete its file."));
        }
    }
    reader.end()
}

/// Refuses a drop that may come from a file which has lost its text, as a failed redirection leaves one.
///
/// # Errors
/// An object of `present` is not `wanted`, and a file has no statement, or has that object's name and creates nothing (exit 2).
pub(crate) fn refuse_drop_by_empty_file(
    files: &[(String, Vec<u8>)],
    present: &Schema,
    wanted: &Schema,
) -> Result<(), Failure> {
    let dropped = Vec::from_iter(present.values().filter(|it| !wanted.contains_key(&it.object)));
    let Some(first) = dropped.first() else { return Ok(()) };
    for (file, bytes) in files {
        let source = Source::new(bytes);
        let words = tokens(source.text(), first.dialect);
        if words.iter().any(|word| word.is_word(source.text(), "CREATE")) {
            continue;
        }
        let lost = match dropped.iter().find(|it| file.rsplit('/').next() == Some(&file_name(it))) {
            Some(namesake) => &namesake.object,
            None if words.iter().all(|word| word.is_punct(b';')) => &first.object,
            None => continue,
        };
        let (kind, name) = (lost.kind.word(), &lost.name);
        let text =
            format!("`{file}` has no CREATE statement, and the {kind} `{name}` would be dropped. Nothing was changed.");
        return Err(Failure::usage(text).hint("Restore the file's text. If you mean the drop, delete the file."));
    }
    Ok(())
}

/// A mistake that would hide objects or a rename, with its offset in the file.
fn find_mistake(piece: &Piece<'_>, file: &str) -> Option<(usize, String)> {
    let start = piece.span.start;
    let mistake = match &piece.content {
        Content::Trivia(dialect) => {
            if let Some(at) = file[piece.span.clone()].find(RENAMED_MARK) {
                return Some((start + at, MISPLACED_MARK_MESSAGE.to_owned()));
            }
            sql::open_comment(&file[..piece.span.end], start, *dialect)
        }
        Content::Client(command) => return Some((start, command.refusal.as_ref()?.to_string())),
        Content::Statement(statement) if statement.unfinished => {
            return Some((start, "This statement does not end: a quote, comment or block is left open.".to_owned()));
        }
        Content::Statement(statement) => sql::stray_character(statement),
        Content::Delimiter => None,
    };
    mistake.map(|mistake| (mistake.span.start, mistake.why))
}

#[derive(Default)]
struct Reader {
    schema: Schema,
    /// The names that the database has in the files: that of `--database`, and the one that a dump uses.
    databases: Vec<String>,
    used: Option<String>,
    sql_mode: Option<String>,
    /// The statements that add keys, each with its table.
    indexes: Vec<(FileLine, String, String)>,
    /// The names that the present file has dropped, and not yet created again.
    dropped: Vec<(FileLine, String)>,
}

impl Reader {
    fn statement(&mut self, text: &str, dialect: Dialect, place: FileLine) -> Result<(), Failure> {
        let (tree, all) = (parse(text, dialect), tokens(text, dialect));
        let has = |word: &str| all.iter().any(|token| token.is_word(text, word));
        match (&tree.body, tree.kind) {
            _ if all.is_empty() => {}
            (_, Kind::Set) => self.track_sql_mode(text, dialect),
            (_, Kind::Use) => {
                let used = qualified_name(&all[1..], text, dialect).map(|(_, name, _)| name).unwrap_or_default();
                if *self.used.get_or_insert_with(|| used.clone()) != used {
                    return Err(failure_at(
                        &place,
                        "The files hold more than one database. Give each a folder of its own.",
                    ));
                }
                self.databases.push(used);
            }
            (_, Kind::CreateDatabase | Kind::AlterDatabase | Kind::DropDatabase)
                if has("EXISTS") || has("CHARACTER") => {}
            (_, Kind::CreateDatabase) => {}
            (_, Kind::Show) if has("WARNINGS") => {}
            (_, Kind::Do | Kind::Query) if has("SETVAL") => {}
            _ if all[0].is_word(text, "DROP") && has("EXISTS") => {
                // A dump first creates a stand-in for each view.
                let name = all[all.len() - 1].unquoted(text, dialect).into_owned();
                let is_of_file = |it: &Declared| it.place.as_ref().is_some_and(|own| own.file == place.file);
                let is_dropped =
                    |kind| kind == ObjectKind::View || kind == ObjectKind::Table && tree.kind == Kind::DropTable;
                self.schema.retain(|object, it| !(is_dropped(object.kind) && object.name == name && is_of_file(it)));
                self.dropped.push((place, name));
            }
            (_, Kind::CreateIndex) => self.read_added_keys(text, dialect, "ON", place)?,
            (_, Kind::AlterTable) if only_adds_keys(text, &all) => {
                self.read_added_keys(text, dialect, "TABLE", place)?
            }
            (Body::CreateTable(create), _) if matches!(create.source, Some(CreateSource::Query(_))) => {
                return Err(failure_at(
                    &place,
                    "CREATE TABLE .. SELECT does not say what the table is. Write its columns.",
                ));
            }
            _ => self.create(text, dialect, place)?,
        }
        Ok(())
    }

    /// Takes a statement that adds keys to the table whose name follows the word `before_name`.
    fn read_added_keys(
        &mut self,
        text: &str,
        dialect: Dialect,
        before_name: &str,
        place: FileLine,
    ) -> Result<(), Failure> {
        let all = tokens(text, dialect);
        let name_at = all.iter().position(|token| token.is_word(text, before_name)).map_or(0, |at| at + 1);
        let (database, table, _) = qualified_name(&all[name_at..], text, dialect).unwrap_or_default();
        if database.as_ref().is_some_and(|name| !self.databases.contains(name)) {
            return Err(failure_at(&place, "The key is on a table of another database."));
        }
        let unqualified = |at: usize, _: &Token| (at == name_at && database.is_some()).then(|| (2, String::new()));
        self.indexes.push((place, table, sql::replaced(text, &all, unqualified)));
        Ok(())
    }

    /// Only `sql_mode` decides what a CREATE means. A dump restores it from a variable.
    fn track_sql_mode(&mut self, text: &str, dialect: Dialect) {
        let all = tokens(text, dialect);
        for three in all.windows(3).filter(|three| three[0].is_word(text, "sql_mode") && three[1].is_punct(b'=')) {
            self.sql_mode = (three[2].kind == TokenKind::String).then(|| three[2].unquoted(text, dialect).into_owned());
        }
    }

    fn create(&mut self, text: &str, dialect: Dialect, place: FileLine) -> Result<(), Failure> {
        let Some(mut declared) = Declared::parse(text, dialect) else {
            let words = sql::first_words(text);
            return Err(failure_at(&place, format!("`{words}` creates no table, view, trigger, routine, event or sequence."))
                .hint("A declarative schema holds only CREATE statements. For a folder of migrations, use `schema apply FOLDER`."));
        };
        match declared.database.take() {
            Some(database) if self.databases.is_empty() => self.databases.push(database),
            Some(database) if !self.databases.contains(&database) => {
                return Err(failure_at(
                    &place,
                    format!("The statement creates an object in another database, `{database}`."),
                ));
            }
            _ => {}
        }
        let Object { kind, name, .. } = declared.object.clone();
        // mydumper writes the stand-in of a view into a file of its own.
        let is_of_mydumper = |place: &FileLine| place.file.contains("-schema-view.sql");
        let view = self.schema.get(&Object::new(ObjectKind::View, "", &name)).and_then(|view| view.place.as_ref());
        match kind {
            ObjectKind::Table if view.is_some_and(is_of_mydumper) => return Ok(()),
            ObjectKind::View if is_of_mydumper(&place) => {
                drop(self.schema.remove(&Object::new(ObjectKind::Table, "", &name)))
            }
            _ => {}
        }
        let shares_name = |other: ObjectKind| other == kind || [other, kind].iter().all(|it| *it <= ObjectKind::View);
        let rivals =
            [ObjectKind::Sequence, ObjectKind::Table, ObjectKind::View, kind].into_iter().filter(|it| shares_name(*it));
        if let Some(first) =
            rivals.filter_map(|kind| self.schema.get(&Object::new(kind, "", &name))?.place.as_ref()).next()
        {
            return Err(failure_at(&place, format!("`{name}` is defined a second time. The first is at {first}.")));
        }
        if kind == ObjectKind::Table {
            renames::read(&mut declared, text).map_err(|why| failure_at(&place, why))?;
            if let Body::CreateTable(create) = parse(text, dialect).body {
                let option = create.options.iter().rfind(|option| option.name == "auto_increment");
                declared.first_id = option.and_then(|option| option.value.parse().ok());
            }
        }
        self.dropped.retain(|(_, dropped)| *dropped != name);
        (declared.sql_mode, declared.place) = (self.sql_mode.clone(), Some(place));
        self.schema.insert(declared.object.clone(), declared);
        Ok(())
    }

    fn end(mut self) -> Result<Schema, Failure> {
        renames::refuse_exchange(&renames::declared_table_renames(&self.schema)).map_err(Failure::usage)?;
        for (place, table, sql) in self.indexes {
            let declared = self.schema.get_mut(&Object::new(ObjectKind::Table, "", &table));
            let declared =
                declared.ok_or_else(|| failure_at(&place, format!("No file creates the table `{table}`.")))?;
            declared.indexes.push((place, sql));
        }
        for database in &self.databases {
            super::printed::unqualify(&mut self.schema, database);
        }
        Ok(self.schema)
    }
}

/// Whether each clause of an ALTER TABLE adds an index or a constraint. Some tools write a table's keys apart from it.
fn only_adds_keys(text: &str, all: &[Token]) -> bool {
    const KEYS: &[&str] =
        &["INDEX", "KEY", "UNIQUE", "PRIMARY", "FULLTEXT", "SPATIAL", "CONSTRAINT", "FOREIGN", "CHECK"];
    let after_name = if all.get(3).is_some_and(|token| token.is_punct(b'.')) { 5 } else { 3 };
    let mut depth = 0;
    let mut clauses = all.get(after_name..).unwrap_or_default().split(|token| {
        depth += i32::from(token.is_punct(b'(')) - i32::from(token.is_punct(b')'));
        depth == 0 && token.is_punct(b',')
    });
    clauses.all(|clause| matches!(clause, [add, key, ..] if add.is_word(text, "ADD") && key.is_any(text, KEYS)))
}

/// The name of the file for an object. Tables, views and sequences share their names, and the other kinds have a suffix.
pub(crate) fn file_name(declared: &Declared) -> String {
    let escaped = |letter: char| match letter.is_alphanumeric() || "_$-".contains(letter) {
        true => letter.to_string(),
        false => letter.to_string().bytes().map(|byte| format!("%{byte:02X}")).collect(),
    };
    let name: String = declared.object.name.chars().map(escaped).collect();
    if declared.is_program() { format!("{name}.{}.sql", declared.object.kind.word()) } else { format!("{name}.sql") }
}

/// The text of a file with these objects, which the `mariadb` client can run too. A `sql_mode` like `usual_mode` is left out.
pub(crate) fn file_text(objects: &[&Declared], usual_mode: &str) -> String {
    let text = |declared: &&Declared| {
        let sql_mode = declared.sql_mode.as_deref().filter(|mode| declared.is_program() && *mode != usual_mode);
        let indexes = declared.indexes.iter().map(|(_, sql)| format!("{sql};\n"));
        script(&declared.statement(), sql_mode, declared.is_program()) + &indexes.collect::<String>()
    };
    Vec::from_iter(objects.iter().map(text)).join("\n")
}

/// A statement with its terminator, under a `sql_mode` of its own if there is one.
pub(super) fn script(sql: &str, sql_mode: Option<&str>, is_program: bool) -> String {
    let statement = if is_program && sql.contains(';') {
        let delimiter = (2..).map(|count| "$".repeat(count)).find(|it| !sql.contains(it)).unwrap_or_default();
        format!("DELIMITER {delimiter}\n{sql}\n{delimiter}\nDELIMITER ;\n")
    } else {
        format!("{sql};\n")
    };
    match sql_mode {
        Some(mode) => format!("SET sql_mode = {};\n{statement}SET sql_mode = DEFAULT;\n", quote_text(mode)),
        None => statement,
    }
}
