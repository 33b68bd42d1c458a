//! Tables that fit the terminal. A cell breaks between words only, so names and dates stay whole.

use super::fold::{columns, fold, wrap};
use super::style::Style;

/// The indent of a column that has moved below its row.
const BELOW: usize = 5;

/// A table. Cells may hold colours.
pub(crate) struct Grid {
    /// The header is the first.
    rows: Vec<Vec<String>>,
    /// The column that moves below its row where the page is too narrow.
    prose: Option<usize>,
    /// The column that does so only where breaking the other cells is not enough.
    long_names: Option<usize>,
}

impl Grid {
    pub(crate) fn new<'a>(header: impl IntoIterator<Item = &'a str>) -> Self {
        Self { rows: vec![header.into_iter().map(ToOwned::to_owned).collect()], prose: None, long_names: None }
    }

    /// This column holds long texts that need no heading.
    pub(crate) fn with_prose(self, column: usize) -> Self {
        Self { prose: Some(column), ..self }
    }

    /// This column holds names, which cannot be broken.
    pub(crate) fn with_long_names(self, column: usize) -> Self {
        Self { long_names: Some(column), ..self }
    }

    pub(crate) fn add_row(&mut self, row: impl IntoIterator<Item = String>) {
        let mut row: Vec<String> = row.into_iter().map(|cell| cell.replace('\n', " ")).collect();
        row.resize(self.rows[0].len(), String::new());
        self.rows.push(row);
    }

    /// The table's lines, each with a line break.
    pub(crate) fn render(mut self, style: Style) -> String {
        let page = usize::from(style.width);
        let fits = |widths: &[usize], gap: usize| widths.iter().sum::<usize>() + gap * (widths.len() - 1) < page;
        let mut below = Vec::new();
        let longest_part = |cell: &str| parts(cell).into_iter().map(columns).max().unwrap_or(0);
        let needed = if self.prose.is_some() { self.widths(columns) } else { self.widths(longest_part) };
        if let Some(column) = self.prose.or(self.long_names)
            && !fits(&needed, 2)
        {
            below = self.rows.iter_mut().map(|row| row.remove(column)).collect();
        }
        let mut widths = self.widths(columns);
        let least = self.widths(longest_part);
        let gap = if fits(&widths, 3) { 3 } else { 2 };
        while !fits(&widths, gap) {
            let Some(widest) = (0..widths.len()).filter(|at| widths[*at] > least[*at]).max_by_key(|at| widths[*at])
            else {
                break;
            };
            widths[widest] -= 1;
        }
        let mut text = String::new();
        for (number, row) in self.rows.iter().enumerate() {
            let cells: Vec<_> = row.iter().zip(&widths).map(|(cell, width)| wrap(parts(cell), *width)).collect();
            for line in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
                let padded = cells.iter().zip(&widths).map(|(cell, width)| {
                    let part = cell.get(line).map_or("", String::as_str);
                    format!("{part}{}", " ".repeat(width + gap - columns(part)))
                });
                text += &format!(" {}\n", padded.collect::<String>().trim_end());
            }
            if number == 0 {
                let length = widths.iter().sum::<usize>() + gap * (widths.len() - 1) + 2;
                text += &format!("{}\n", "─".repeat(length.min(page)));
            } else if let Some(prose) = below.get(number) {
                text += &fold(&format!("{:BELOW$}{prose}\n", ""), style.width, BELOW);
            }
        }
        text
    }

    fn widths(&self, width: impl Fn(&str) -> usize) -> Vec<usize> {
        (0..self.rows[0].len()).map(|at| self.rows.iter().map(|row| width(&row[at])).max().unwrap_or(0)).collect()
    }
}

/// The pieces between which a cell may break. A number stays with its unit, a dash with its item, and a colour within its line.
fn parts(cell: &str) -> Vec<&str> {
    let is_break = |at: &usize| {
        !cell.contains('\u{1b}')
            && cell[..*at]
                .rsplit(' ')
                .next()
                .is_some_and(|word| word != "-" && word.replace(',', "").parse::<f64>().is_err())
    };
    let (mut parts, mut from) = (Vec::new(), 0);
    for at in cell.match_indices(' ').map(|(at, _)| at).filter(is_break) {
        parts.push(&cell[from..at]);
        from = at + 1;
    }
    parts.push(&cell[from..]);
    parts
}
