use super::*;
use crate::failure::Failure;
use crate::sql::{Dialect, ServerVersion};

fn read(texts: &[&str]) -> Result<Schema, Failure> {
    let files = texts.iter().enumerate().map(|(at, text)| (format!("{at}.sql"), text.as_bytes().to_vec()));
    read_files(&Vec::from_iter(files), Some("shop"), Dialect::new(ServerVersion::new(11, 8, 99)))
}

fn statements(text: &str) -> Vec<String> {
    read(&[text]).unwrap().values().map(Declared::statement).collect()
}

#[test]
fn a_dump_is_read_as_its_objects() {
    let dump = "/*M!999999\\- enable the sandbox mode */\n/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;
        CREATE DATABASE /*!32312 IF NOT EXISTS*/ `prod`; USE `prod`; DROP TABLE IF EXISTS `t`; CREATE TABLE `t` (a INT);
        /*!50001 DROP VIEW IF EXISTS `v`*/; /*!50001 CREATE VIEW `v` AS SELECT 1 AS `a` */;
        /*!50001 DROP VIEW IF EXISTS `v`*/;
        /*!50001 CREATE ALGORITHM=MERGE */ /*!50013 DEFINER=`app`@`%` SQL SECURITY DEFINER */ /*!50001 VIEW `v` AS select `a` from `prod`.`t` */;";
    let view = "CREATE ALGORITHM=MERGE DEFINER=`app`@`%` SQL SECURITY DEFINER VIEW `v` AS select `a` from `t`";
    assert_eq!(statements(dump), ["CREATE TABLE `t` (a INT)", view]);
}

#[test]
fn what_says_nothing_about_the_object_is_left_out() {
    for (written, read) in [
        ("create or replace table shop.t (a int)", "CREATE TABLE `t` (a int)"),
        ("\u{feff}CREATE TABLE IF NOT EXISTS `a``b` (a int);\r\n", "CREATE TABLE `a``b` (a int)"),
        ("CREATE DEFINER = CURRENT_USER PROCEDURE p() DO 1", "CREATE PROCEDURE `p`() DO 1"),
        ("CREATE DEFINER = 'a'@'%' PROCEDURE p() DO 1", "CREATE DEFINER=`a`@`%` PROCEDURE `p`() DO 1"),
        (
            "CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE ON SLAVE DO DO 1",
            "CREATE EVENT `e` ON SCHEDULE EVERY 1 DAY DO DO 1",
        ),
    ] {
        assert_eq!(statements(written), [read]);
    }
}

#[test]
fn bad_input_is_named_with_file_and_line() {
    for (second, words) in [
        ("\nCREATE VIEW t AS SELECT 1", "1.sql:2: `t` is defined a second time. The first is at 0.sql:1"),
        ("\n\nALTER TABLE t ADD b INT", "1.sql:3: `ALTER TABLE"),
        ("ALTER TABLE t ADD KEY (a, b), DROP a", "1.sql:1: `ALTER TABLE"),
        ("\n/* Orders\nCREATE TABLE u (a INT);", "1.sql:2: This comment does not end"),
        ("CREATE TABLE u (a INT) /* Orders;\nCREATE TABLE v (a INT);", "does not end"),
        ("-- @renamed from=x\nCREATE TABLE u (a INT)", "1.sql:1: `@renamed` belongs"),
        ("CREATE TABLE u (\na INT, -- @renamed from=b\nb INT -- @renamed from=a\n)", "exchange their names"),
        ("-- Orders\rCREATE TABLE u (a INT);\r", "1.sql:1: This comment is followed by a lone CR"),
        ("CREATE TABLE u (\na INT, # key\rb INT,\nc INT)", "1.sql:2: This comment is followed by a lone CR"),
        ("INSERT INTO t VALUES (1)", "1.sql:1: `INSERT"),
        ("CREATE TABLE other.u (a INT)", "another database, `other`"),
        ("CREATE TABLE u AS SELECT 1", "does not say what the table is"),
        ("CREATE INDEX i ON u (a)", "No file creates the table `u`"),
        ("DROP TABLE IF EXISTS t", "followed by no CREATE"),
        ("CREATE TEMPORARY TABLE u (a INT)", "creates no table"),
    ] {
        let message = read(&["CREATE TABLE t (a INT)", second]).unwrap_err().message;
        assert!(message.contains(words), "{message}");
    }
}

#[test]
fn a_name_never_leaves_the_folder() {
    let schema = read(&["CREATE TABLE `../a b` (a INT); CREATE PROCEDURE `é`() DO 1"]).unwrap();
    assert_eq!(Vec::from_iter(schema.values().map(file_name)), ["%2E%2E%2Fa%20b.sql", "é.procedure.sql"]);
}

#[test]
fn a_folder_of_other_tables_would_drop_everything() {
    let present = read(&["CREATE TABLE a (i INT); CREATE TABLE b (i INT)"]).unwrap();
    for (wanted, drops) in [
        ("", true),
        ("CREATE TABLE c (i INT)", true),
        ("CREATE TABLE a (j INT)", false),
        ("CREATE TABLE c ( -- @renamed from=a\ni INT)", false),
    ] {
        assert_eq!(drops_everything(&present, &read(&[wanted]).unwrap()), drops, "{wanted}");
    }
}

#[test]
fn a_file_that_lost_its_text_drops_nothing() {
    let present = read(&["CREATE TABLE a (i INT); CREATE TABLE b (i INT)"]).unwrap();
    let wanted = read(&["CREATE TABLE a (i INT)"]).unwrap();
    for (name, text, is_refused) in [
        ("db/b.sql", "", true),
        ("db/tables.sql", " \n;", true),
        ("db/tables.sql", "-- CREATE TABLE b (i INT)", true),
        ("db/b.sql", "/*!40101 SET NAMES utf8 */;", true),
        ("db/head.sql", "SET NAMES utf8;", false),
    ] {
        let files = [(name.to_owned(), text.into())];
        assert_eq!(refuse_drop_by_empty_file(&files, &present, &wanted).is_err(), is_refused, "{name}: {text}");
        assert!(refuse_drop_by_empty_file(&files, &present, &present).is_ok());
    }
}
