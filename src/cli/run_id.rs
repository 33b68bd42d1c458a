//! A run by as much of its id as a person cares to type.

use crate::cluster::journal::Journal;
use crate::failure::Failure;

/// The whole id of the run that is meant.
///
/// # Errors
/// When there is none, or more than one (exit 2).
pub(super) async fn whole_id(journal: &mut Journal, typed: &str) -> Result<String, Failure> {
    let ids = journal.ids_like(typed).await?;
    resolve_partial_id(&Vec::from_iter(ids.iter().map(String::as_str)), typed).map(ToOwned::to_owned)
}

/// The one of `ids` that begins or ends with what was typed.
fn resolve_partial_id<'a>(ids: &[&'a str], typed: &str) -> Result<&'a str, Failure> {
    let fits = |id: &&&str| !typed.is_empty() && (id.starts_with(typed) || id.ends_with(typed));
    let found: Vec<&str> = ids.iter().filter(fits).copied().collect();
    match found[..] {
        [only] => Ok(only),
        [] => Err(Failure::usage(format!("There is no run `{typed}` in the journal.")).next("schema history")),
        _ => Err(Failure::usage(format!("`{typed}` is ambiguous: {} runs begin with it.", found.len()))
            .hint(found.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_much_as_makes_it_clear() {
        let ids = ["20261121-024552-358ed9", "20261121-031000-0a58e1", "20261122-010203-358e00"];
        assert_eq!(resolve_partial_id(&ids, "358ed9").unwrap(), ids[0]);
        assert_eq!(resolve_partial_id(&ids, "20261122").unwrap(), ids[2]);
        assert_eq!(resolve_partial_id(&ids, ids[1]).unwrap(), ids[1]);
        for wrong in ["20261121", "", "ffff"] {
            assert!(resolve_partial_id(&ids, wrong).is_err(), "{wrong}");
        }
    }
}
