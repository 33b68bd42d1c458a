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
