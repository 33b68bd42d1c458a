//! Plans that earlier releases saved open, and run.

use galera_schema::sandbox::Error;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::Release;
use super::cases::Case;
use crate::folders::assert_says;
use crate::support::{schema_with, shared};

/// The plans that today's version would run in another way, with a word of the difference.
fn difference(release: Release, case: &Case) -> Option<&'static str> {
    match (release.0, case.name) {
        (..=9, "rsu-guards") => Some("Statement 1, triggers."),
        // An accepted condition no longer takes its guard away.
        (..=10, "rsu-conversion") => Some("Statement 1, triggers. Saved: none."),
        (..=9, "rows") => Some("Saved: none. Today: a watch on app.t."),
        (_, "pt-osc") => Some("Saved: PT-OSC. Today: SHADOW-TABLE."),
        _ => None,
    }
}

pub async fn runs(release: Release, case: &Case) -> Result<(), Error> {
    let sandbox = shared().await;
    case.set_up(&sandbox).await;
    let (config, file) = (case.config(&sandbox), sandbox.dir().join("plan.json"));
    let apply = |plan: &str, more: &[&str]| {
        std::fs::write(&file, plan).unwrap();
        // Earlier releases took `--method rsu` for the consent to a conversion window.
        let window: &[&str] = if case.name == "rsu-guards" { &["--accept", "conversion-window"] } else { &[] };
        schema_with(&config, &[&["apply", "--yes", "--plan", file.to_str().unwrap()], window, more].concat())
    };
    let saved = release.read(&format!("plans/{}.json", case.name));
    let edited = apply(&saved.replace("\"n3\"", "\"n4\""), &[]).expect_code(3).stderr;
    assert!(edited.contains("was edited"), "{edited}");
    // Its seal holds. But it was made for another cluster, and no consent changes that.
    let stale = apply(&saved, &["--accept", "replanned"]).expect_code(3).stderr;
    assert!(stale.contains("The saved plan is stale") && stale.contains("cluster was "), "{stale}");

    let node = &sandbox.nodes()[0];
    let mut plan: Value = serde_json::from_str(&saved).unwrap();
    plan["basis"]["parts"]["cluster"] = node.status("wsrep_cluster_state_uuid").await?.into();
    plan["basis"]["parts"]["server version"] = node.value("select version()").await?.into();
    let plan = sealed(plan);
    if case.has_no_method_today() {
        let said = apply(&plan, &["--accept", "replanned"]).expect_code(3);
        assert_says(&said, &["The policy forbids it"]);
        return Ok(());
    }
    match difference(release, case) {
        None => apply(&plan, &[]).expect_code(0),
        Some(difference) => {
            let said = apply(&plan, &[]).expect_code(3).stderr;
            for words in ["An earlier version", difference, "--accept replanned"] {
                assert!(said.contains(words), "{said}");
            }
            apply(&plan, &["--accept", "replanned"]).expect_code(0)
        }
    };
    case.assert_done(&sandbox).await;
    Ok(())
}

/// The file as every release seals it.
fn sealed(mut plan: Value) -> String {
    plan["basis"]["hash"] = "".into();
    let hash: String = Sha256::digest(plan.to_string()).iter().map(|byte| format!("{byte:02x}")).collect();
    plan["basis"]["hash"] = hash.into();
    plan.to_string()
}
