//! Makes a migration with a difference smaller, for as long as the same sort of difference stays.

use super::judge::{Judge, Outcome, Verdict};
use super::recipe::Recipe;

/// One way to make a recipe smaller.
enum Cut {
    Shape(String),
    Clients,
    Migrate,
    Mixing,
    Rows(usize),
    Line(String, (String, String)),
}

/// Those that take most away come first.
fn cuts(recipe: &Recipe) -> Vec<Cut> {
    let shapes = || recipe.shapes[1..].iter().rev();
    let mut cuts: Vec<Cut> = shapes().map(|shape| Cut::Shape(shape.name.clone())).collect();
    cuts.extend([Cut::Clients, Cut::Migrate, Cut::Mixing, Cut::Rows(20), Cut::Rows(1200)]);
    for shape in shapes() {
        let parts = ["sql", "alter", "and", "setup", "clause", "option", "column", "client"];
        let lines = shape.lines.iter().rev().filter(|(key, _)| parts.contains(&key.as_str()));
        cuts.extend(lines.map(|line| Cut::Line(shape.name.clone(), line.clone())));
    }
    cuts
}

fn without(recipe: &Recipe, cut: &Cut) -> Recipe {
    let mut less = recipe.clone();
    match cut {
        Cut::Shape(name) => less.shapes.retain(|shape| shape.name != *name),
        Cut::Clients => less.clients = false,
        Cut::Migrate => less.migrate = false,
        Cut::Mixing => (less.merged, less.order) = (false, Vec::new()),
        Cut::Rows(rows) => less.rows = less.rows.min(*rows),
        // A client's statements are valid for the whole change, and perhaps not for a part of it.
        Cut::Line(_, (key, _)) if less.clients && key != "client" => {}
        Cut::Line(name, line) => {
            for shape in less.shapes.iter_mut().filter(|shape| shape.name == *name) {
                shape.lines.retain(|other| other != line);
            }
        }
    }
    less
}

/// The smallest recipe that `runs` more runs of the program find, and its verdict.
pub async fn shrink(judge: &mut Judge, mut recipe: Recipe, mut verdict: Verdict, mut runs: u64) -> (Recipe, Verdict) {
    let valid = judge.is_valid(&recipe.case()).await;
    for cut in cuts(&recipe) {
        if runs == 0 {
            break;
        }
        let less = without(&recipe, &cut);
        let case = less.case();
        // The plain server is asked first: that is cheap, and most cuts leave nonsense.
        if case == recipe.case() || case.migration.is_empty() || judge.is_valid(&case).await != valid {
            continue;
        }
        runs -= 1;
        let next = judge.judge(&case).await;
        if next.outcome == Outcome::Different && next.symptom() == verdict.symptom() {
            (recipe, verdict) = (less, next);
        }
    }
    (recipe, verdict)
}
