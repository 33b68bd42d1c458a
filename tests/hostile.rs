//! What others put before the tool: files of a pull request, names, folders on a shared machine.

use std::fs::{self, write};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Output, Stdio};

/// Runs the program in a folder.
fn schema(folder: &Path, arguments: &[&str]) -> Output {
    let mut command = crate::deadline::command(env!("CARGO_BIN_EXE_schema"));
    command.args(arguments).current_dir(folder);
    command.env_remove("SCHEMA_CONFIG").env("NO_COLOR", "1").stdin(Stdio::null()).output().unwrap()
}

fn said(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

#[test]
fn lint_reads_regular_files_of_its_tree_only() {
    let dir = tempfile::tempdir().unwrap();
    let (tree, outside) = (dir.path().join("tree"), dir.path().join("outside.sql"));
    write(&outside, "alter table t add index i (a), add index j (b);\n").unwrap();
    for (name, make) in [
        (
            "pipe.sql",
            &(|path: &Path| nix::unistd::mkfifo(path, nix::sys::stat::Mode::S_IRWXU).unwrap()) as &dyn Fn(&Path),
        ),
        ("zero.sql", &|path| symlink("/dev/zero", path).unwrap()),
        ("out.sql", &|path| symlink("../outside.sql", path).unwrap()),
        (".gitignore", &|path| symlink("/dev/zero", path).unwrap()),
    ] {
        fs::create_dir(&tree).unwrap();
        write(tree.join("good.sql"), "select 1;").unwrap();
        make(&tree.join(name));
        let output = schema(&tree, &["lint", "--fix"]);
        assert_eq!(output.status.code(), Some(2), "{name}: {}", said(&output));
        assert!(said(&output).contains(name), "{}", said(&output));
        if name != ".gitignore" {
            assert_eq!(schema(&tree, &["lint", "--fix", name]).status.code(), Some(2), "{name}, named");
        }
        fs::remove_dir_all(&tree).unwrap();
    }
    assert!(fs::read_to_string(&outside).unwrap().ends_with("add index j (b);\n"));
    // A link within the tree is as good as a file.
    fs::create_dir(&tree).unwrap();
    write(tree.join("a.sql"), "select 1;").unwrap();
    symlink("a.sql", tree.join("b.sql")).unwrap();
    assert_eq!(schema(&tree, &["lint"]).status.code(), Some(0));
}

#[test]
fn a_few_bytes_of_sql_take_no_gigabytes() {
    let dir = tempfile::tempdir().unwrap();
    let columns: Vec<String> = (0..1000).map(|number| format!("c{number} varchar(9)")).collect();
    let mut sql = format!("create table b ({});\n", columns.join(", "));
    for number in 0..600 {
        sql += &format!("create table t{number} like b;alter table t{number} add z int;\n");
    }
    write(dir.path().join("like.sql"), sql).unwrap();
    let parts = "create table b (a int, c int) partition by range (a) subpartition by hash (c) subpartitions 4000000000 \
                 (partition p values less than (1), partition q values less than (2));";
    write(dir.path().join("parts.sql"), parts).unwrap();
    for file in ["like.sql", "parts.sql"] {
        // In kilobytes; the program itself maps a good part of it.
        let limited = format!("ulimit -v 400000; exec timeout 120 {} lint {file}", env!("CARGO_BIN_EXE_schema"));
        let output = crate::deadline::command("sh").args(["-c", &limited]).current_dir(dir.path()).output().unwrap();
        assert!(matches!(output.status.code(), Some(0 | 1)), "{file}: {:?} {}", output.status, said(&output));
    }
}

#[test]
fn deep_sql_overflows_no_stack() {
    const LONG: usize = 20_000;
    let chain = |term: &str, operator: &str| vec![term; LONG].join(operator);
    let nested =
        |open: &str, core: &str, close: &str, depth| [&open.repeat(depth), core, &close.repeat(depth)].concat();
    let ors = chain("n = 1", " OR ");
    let mut all = vec![
        format!("DELETE FROM t WHERE {ors}"),
        format!("DELETE FROM t WHERE {ors} OR OR"),
        format!("UPDATE t SET n = ({}) DIV 2 MOD 3", chain("n", " || ")),
        format!("UPDATE t SET n = {}", chain("n", " - ")),
        format!("INSERT INTO t (n) ({})", chain("SELECT 1", " UNION ")),
        format!("DELETE t FROM t JOIN {}", chain("t", " JOIN ")),
        format!("CREATE VIEW v AS SELECT n FROM t WHERE {ors}; ALTER TABLE t DROP n"),
    ];
    // The first depth is read, and the second is not.
    for depth in [90, LONG] {
        all.extend([
            format!("DELETE FROM t WHERE {}", nested("(", "n = 1", ")", depth)),
            format!("UPDATE t SET n = {}", nested("CASE WHEN n THEN ", "1", " END", depth)),
            format!("UPDATE t SET n = {}", nested("(SELECT ", "1", ")", depth)),
        ]);
    }
    let dir = tempfile::tempdir().unwrap();
    write(dir.path().join("tables.sql"), "CREATE TABLE t (id INT PRIMARY KEY, n INT);").unwrap();
    let plan = ["plan", "--server-version", "10.11", "--database", "app", "--schema", "tables.sql", "deep.sql"];
    for sql in all {
        write(dir.path().join("deep.sql"), format!("ALTER TABLE t ADD m INT; {sql};")).unwrap();
        for arguments in [&plan[..], &["lint", "deep.sql"]] {
            let status = schema(dir.path(), arguments).status;
            assert!(matches!(status.code(), Some(0 | 1)), "{}: {status}: {sql:.60}", arguments[0]);
        }
    }
}

#[test]
fn a_long_chain_is_read_in_its_order() {
    let dialect = galera_schema::sql::Dialect::new("10.11.19".parse().unwrap());
    for length in 1..70 {
        let condition = Vec::from_iter((0..length).map(|at| format!("a{at} AND b{at}"))).join(" OR ");
        let read = galera_schema::dml::bracketed(&condition, dialect).unwrap();
        assert_eq!(read.replace(['(', ')'], ""), condition);
        assert!((0..length).all(|at| read.contains(&format!("((a{at}) AND (b{at}))"))), "{read}");
    }
}

#[test]
fn names_and_comments_steer_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let name = "a\n::error::forged.sql";
    write(
        dir.path().join(name),
        "/*\u{1b}[2J\u{1b}[H\n::warning::forged*/ drop table `t\n::error::x ##[error]y\u{9b}2J`;",
    )
    .unwrap();
    let plan = ["plan", "--server-version", "10.11", "--database", "app"];
    for arguments in [
        &["lint"][..],
        &["lint", "--format", "json"],
        &["lint", "--format", "github"],
        &["lint", "--format", "junit"],
        &["lint", "--format", "sarif"],
        &[&plan[..], &[name]].concat(),
        &[&plan[..], &["--format", "json", name]].concat(),
        &["lint", "nobody\n::error::forged"],
        &["--\u{1b}[2J\n::error::forged"],
    ] {
        let output = schema(dir.path(), arguments);
        let text = said(&output);
        assert!(!text.chars().any(|char| char.is_control() && char != '\n'), "{arguments:?}: {text:?}");
        let commands: Vec<&str> = text.lines().filter(|line| line.trim_start().starts_with("::")).collect();
        assert!(
            commands.iter().all(|line| line.starts_with("::error file=")
                || line.starts_with("::warning file=")
                || line.starts_with("::notice file=")),
            "{arguments:?}: {commands:?}"
        );
        assert!(arguments.contains(&"github") || commands.is_empty(), "{arguments:?}: {commands:?}");
        assert!(arguments.contains(&"github") || !text.contains("##["), "{arguments:?}: {text}");
    }
}
