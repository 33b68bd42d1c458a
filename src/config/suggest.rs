//! "Did you mean ...?"

/// The one of `known` that `typed` was probably meant to be.
pub(super) fn closest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = typed.to_lowercase().replace('-', "_");
    known
        .into_iter()
        .map(|name| (strsim::levenshtein(&typed, name), name))
        .min()
        .filter(|(distance, name)| *distance <= 1 + name.len() / 4)
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_near_miss_and_nothing_else() {
        let known = ["max_stall", "settle", "nodes"];
        for (typed, expected) in [
            ("max_stal", Some("max_stall")),
            ("max-stall", Some("max_stall")),
            ("node", Some("nodes")),
            ("zebra", None),
        ] {
            assert_eq!(closest(typed, known), expected, "{typed}");
        }
    }
}
