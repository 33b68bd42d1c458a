//! Tables that fit the terminal. A cell breaks between words only, so names and dates stay whole.

use anstream::adapter::strip_str;
use comfy_table::{ColumnConstraint, ContentArrangement, LineStyle, Table, TableStyle, Width};

use super::fold::{columns, fold};
use super::printable::page;
use super::style::Style;

/// The indent of a column that has moved below its row.
const MOVED_COLUMN_INDENT: usize = 5;
/// Replaces the spaces at which comfy-table may wrap a cell, until the table is drawn. No printable text contains NUL.
const BREAK: char = '\0';
/// comfy-table counts columns in 16 bits.
const LONGEST_CELL: usize = 1_000;
const RULE: char = '─';
/// Only the header's rule is printed. The others show where a row of several lines ends.
const RULED_STYLE: TableStyle =
    TableStyle::new().header_separator(LineStyle::none().fill(RULE)).row_separator(LineStyle::none().fill(RULE));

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
        Self { rows: vec![header.into_iter().map(page).collect()], prose: None, long_names: None }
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
        let mut row: Vec<String> = row.into_iter().map(|cell| page(&cell.replace(['\n', '\t'], " "))).collect();
        row.resize(self.rows[0].len(), String::new());
        self.rows.push(row);
    }

    /// The table's lines, each with a line break.
    pub(crate) fn render(mut self, style: Style) -> String {
        let needed = if self.prose.is_some() { columns } else { longest_part };
        let mut below = Vec::new();
        if let Some(column) = self.prose.or(self.long_names)
            && self.width(needed, 2) - 1 > usize::from(style.width)
        {
            below = self.rows.iter_mut().map(|row| row.remove(column)).collect();
        }
        let lines = Vec::from_iter(self.table(style.width).lines());
        let is_rule = |line: &String| line.starts_with(RULE);
        let mut text = String::new();
        for (number, (cells, drawn)) in self.rows.iter().zip(lines.split(is_rule)).enumerate() {
            let drawn = String::from_iter(drawn.iter().map(|line| format!("{}\n", line.trim_end())));
            text += &with_colours(&drawn, cells).replace(BREAK, " ");
            if number == 0 {
                text.extend(lines.iter().find(|line| is_rule(line)).map(|rule| format!("{rule}\n")));
            } else if let Some(prose) = below.get(number) {
                text += &fold(&format!("{:MOVED_COLUMN_INDENT$}{prose}\n", ""), style.width, MOVED_COLUMN_INDENT);
            }
        }
        text
    }

    fn table(&self, width: u16) -> Table {
        let mut table = Table::new();
        table.load_style(RULED_STYLE).set_delimiter(BREAK).set_width(width);
        table.set_header(self.rows[0].iter().map(|cell| breakable(cell)));
        table.add_rows(self.rows[1..].iter().map(|row| row.iter().map(|cell| breakable(cell))));
        if self.width(columns, 2) - 1 > usize::from(width) {
            table.set_content_arrangement(ContentArrangement::Dynamic);
        }
        let spare = u16::from(self.width(columns, 3) - 1 <= usize::from(width));
        for (at, column) in table.column_iter_mut().enumerate() {
            column.set_padding((1, spare + u16::from(at + 1 < self.rows[0].len())));
            let least = u16::try_from(self.widest(at, longest_part)).unwrap_or_default() + column.padding_width();
            column.set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(least)));
        }
        table
    }

    fn widest(&self, column: usize, measure: fn(&str) -> usize) -> usize {
        self.rows.iter().map(|row| measure(&row[column])).max().unwrap_or(0)
    }

    /// The width of all columns, each with its gap.
    fn width(&self, measure: fn(&str) -> usize, gap: usize) -> usize {
        (0..self.rows[0].len()).map(|column| self.widest(column, measure) + gap).sum()
    }
}

fn has_colour(cell: &str) -> bool {
    cell.contains('\u{1b}')
}

/// The cell without colours, and with [`BREAK`]s. A number stays with its unit, a dash with its item, and a colour within its line.
fn breakable(cell: &str) -> String {
    let plain = String::from_iter(strip_str(cell).flat_map(str::chars).take(LONGEST_CELL));
    let binds = |word: &str| has_colour(cell) || word == "-" || word.replace(',', "").parse::<f64>().is_ok();
    let mut text = String::new();
    for word in plain.split(' ') {
        text.push_str(word);
        text.push(if binds(word) { ' ' } else { BREAK });
    }
    text.pop();
    text
}

fn longest_part(cell: &str) -> usize {
    breakable(cell).split(BREAK).map(columns).max().unwrap_or(0)
}

/// Puts the colours back into a drawn row. comfy-table can measure them only with a terminal library of its own.
fn with_colours(mut drawn: &str, cells: &[String]) -> String {
    let mut text = String::new();
    for cell in cells {
        // Padding precedes each cell, and a BREAK each further word of one.
        let start = format!(" {}", breakable(cell).split(BREAK).next().unwrap_or_default());
        let Some((before, rest)) = drawn.split_once(&start) else { break };
        text.extend([before, " ", if has_colour(cell) { cell } else { &start[1..] }]);
        drawn = rest;
    }
    text + drawn
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(style: Style) -> String {
        let mut grid = Grid::new(["statement", "object", "n1", "took"]).with_long_names(1);
        grid.add_row(["add no index and 2 more".into(), "店.orders_of_2027".into(), style.bad("no"), "20 ms".into()]);
        grid.render(style)
    }

    #[test]
    fn a_table_fits_each_width_and_colours_move_nothing() {
        for width in 25..70 {
            let (plain, style) = (drawn(Style::plain(width)), Style { width, colour: true });
            assert!(plain.lines().all(|line| columns(line) <= usize::from(width)), "{width}:\n{plain}");
            assert!(plain.contains("店.orders_of_2027") && plain.contains("20 ms"), "{plain}");
            assert_eq!(strip_str(&drawn(style)).to_string(), plain);
            assert!(drawn(style).contains(&format!("  {}  ", style.bad("no"))), "{plain}");
        }
    }
}
