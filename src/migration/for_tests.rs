//! Which folders hold files that only tests run.

/// Names of such folders, in lower case, without what stands between their words and without a plural's `s`. A folder that is only
/// called `test` may be that of a database or of an environment.
const NAMES: &[&str] = &[
    "acceptancetest",
    "e2e",
    "fixture",
    "functionaltest",
    "integrationtest",
    "migrationtest",
    "mock",
    "regressiontest",
    "stub",
    "systemtest",
    "testdata",
    "testfixture",
    "testhelper",
    "testresource",
    "testsuite",
    "testutil",
    "unittest",
];

/// Whether a file is for tests, by the folders between `above`, which somebody named, and its own name. `below` leads from there to
/// the file; both have `/` between their parts.
pub(crate) fn for_tests(above: &str, below: &str) -> bool {
    let folders = below.rsplit_once('/').map_or("", |(folders, _)| folders);
    let mut parent = above.rsplit('/').next().unwrap_or_default();
    folders.split('/').any(|folder| {
        let name = folder.to_ascii_lowercase().replace(['-', '_', '.'], "");
        let above = std::mem::replace(&mut parent, folder);
        // Maven and Gradle build `src/test` for tests alone.
        let begins = |known: &&str| known.ends_with("test") && name.starts_with(known);
        name == "tests"
            || name == "test" && above == "src"
            || NAMES.contains(&name.strip_suffix('s').unwrap_or(&name))
            || NAMES.iter().any(begins)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_below_the_named_one_tell() {
        for (above, below, expected) in [
            ("/home/me/shop", "src/test/resources/db/migration/V1__a.sql", true),
            ("/home/me/shop/src", "test/a.sql", true),
            ("/home/me/shop", "tests/a.sql", true),
            ("/home/me/shop", "db/test-data/a.sql", true),
            ("/home/me/shop", "store/Fixtures/1/a.sql", true),
            ("/home/me/shop", "integration-test-common/init/a.sql", true),
            ("/home/me/shop/src/test", "resources/a.sql", false),
            ("/home/me/tests", "a.sql", false),
            ("/home/me/shop", "databases/test/1_a.sql", false),
            ("/home/me/shop", "db/latest/1_tests.sql", false),
        ] {
            assert_eq!(for_tests(above, below), expected, "{above} {below}");
        }
    }
}
