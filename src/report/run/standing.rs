//! Statements by nodes, as a small table.

use crate::report::grid::Grid;
use crate::report::{Style, one_line};
use crate::run::{Holds, Standing, StatementStanding};

/// Consecutive statements in the same state share one row when there are more than this many.
const MAX_UNMERGED_ROWS: usize = 3;

/// Which node holds which statement.
pub(crate) fn standing(standing: &Standing, style: Style) -> String {
    let mut grid = Grid::new(["statement"].into_iter().chain(standing.nodes.iter().map(String::as_str)));
    let mut add = |name: String, statement: &StatementStanding| {
        let copy = standing.copy.as_ref().filter(|copy| copy.statements.contains(&statement.index));
        let cell = |holds: &Holds| match (holds, copy) {
            (Holds::Yes, _) => style.good("yes"),
            (Holds::No, Some(copy)) => style.warn(&copy.words()),
            (Holds::No, None) => "no".to_owned(),
            (Holds::Begun, _) => style.warn("begun"),
        };
        grid.add_row([name].into_iter().chain(statement.on.iter().map(cell)));
    };
    for group in standing.groups() {
        match group {
            [first, .., last] if group.len() > MAX_UNMERGED_ROWS => {
                add(format!("{} to {}", first.index, last.index), first)
            }
            few => few.iter().for_each(|one| add(format!("{}. {}", one.index, one_line(&one.name)), one)),
        }
    }
    grid.render(style)
}
