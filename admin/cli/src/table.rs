//! Tables for people, in the look Headscale's users grep and awk: ` | ` between columns, one header row, no frame.
//!
//! Only on a terminal are they fitted to a width: by leaving out optional columns, and then by wrapping the widest.

use std::sync::OnceLock;

use api::terminal::clean_line;
use comfy_table::{CellAlignment, ColumnConstraint, Table as Frame, TableComponent, Width, presets};
use state_machine::{Timestamp, counted};

/// Marks an intended line break; host names cannot contain it.
const NEXT_LINE: char = '\0';

/// Between two columns.
const SEPARATOR_WIDTH: usize = 3;

static TERMINAL_WIDTH: OnceLock<Option<usize>> = OnceLock::new();

/// From now on, tables fit standard output if that is a terminal of a known width.
pub fn fit_to_terminal() {
    let size = rustix::termios::tcgetwinsize(std::io::stdout());
    TERMINAL_WIDTH.get_or_init(|| size.ok().map(|size| size.ws_col.into()).filter(|width| *width > 0));
}

/// Several values in one cell, a line each, as Headscale shows them.
pub fn lines(values: &[String]) -> String {
    values.iter().map(|value| value.replace(NEXT_LINE, "")).collect::<Vec<_>>().join("\0")
}

/// A header and rows.
pub struct Table {
    header: Vec<&'static str>,
    rows: Vec<Vec<String>>,
    optional: &'static [&'static str],
}

/// What the pages of one table have in common.
pub struct Layout {
    width_max: Option<usize>,
    /// Of the content so far; empty before the first page.
    widths: Vec<u16>,
    hidden: Vec<&'static str>,
}

impl Default for Layout {
    fn default() -> Layout {
        Layout { width_max: TERMINAL_WIDTH.get().copied().flatten(), widths: Vec::new(), hidden: Vec::new() }
    }
}

impl Table {
    /// A table without rows.
    pub fn new(header: impl IntoIterator<Item = &'static str>) -> Table {
        Table { header: Vec::from_iter(header), rows: Vec::new(), optional: &[] }
    }

    /// The columns that a narrow terminal does without, beginning with the least useful.
    pub fn optional(self, optional: &'static [&'static str]) -> Table {
        assert!(optional.iter().all(|name| self.header.contains(name)), "an optional column exists");
        Table { optional, ..self }
    }

    /// Adds a row; as many cells as the header has.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        let cells = Vec::from_iter(cells);
        assert_eq!(cells.len(), self.header.len(), "every row fills every column");
        // A line break from a host name must not look like another row.
        let clean = |cell: String| cell.split(NEXT_LINE).map(clean_line).collect::<Vec<_>>().join("\n");
        self.rows.push(cells.into_iter().map(clean).collect());
    }

    /// The text, with a line break at its end.
    pub fn render(&self) -> String {
        self.page(&mut Layout::default())
    }

    /// The text of one page. The first has the header, and decides which columns are shown.
    pub fn page(&self, layout: &mut Layout) -> String {
        let (mut frame, is_first) = (Frame::new(), layout.widths.is_empty());
        frame.load_preset(presets::NOTHING).set_style(TableComponent::VerticalLines, '|');
        if is_first {
            frame.set_header(&self.header);
        } else if self.rows.is_empty() {
            return String::new();
        }
        frame.add_rows(&self.rows);
        layout.widths.resize(self.header.len(), 0);
        for (width, wide) in layout.widths.iter_mut().zip(frame.column_max_content_widths()) {
            *width = wide.max(*width);
        }
        for name in self.optional {
            if is_first && layout.is_exceeded_by(&self.shown_widths(layout)) {
                layout.hidden.push(name);
            }
        }
        for (index, (column, width)) in frame.column_iter_mut().zip(self.fitted_widths(layout)).enumerate() {
            let padding = (u16::from(index > 0), 1);
            column.set_padding(padding).set_cell_alignment(CellAlignment::Left);
            column.set_constraint(match width {
                Some(width) => ColumnConstraint::Absolute(Width::Fixed(width.saturating_add(padding.0 + padding.1))),
                None => ColumnConstraint::Hidden,
            });
        }
        let note = (is_first && !layout.hidden.is_empty())
            .then(|| format!("({} hidden; to see all, append: | less -S)", counted(layout.hidden.len(), "column")));
        let lines = Vec::from_iter(note.into_iter().chain(frame.lines().map(|line| line.trim_end().to_owned())));
        lines.join("\n") + "\n"
    }

    fn shown_widths(&self, layout: &Layout) -> Vec<Option<u16>> {
        let columns = self.header.iter().zip(&layout.widths);
        columns.map(|(name, width)| (!layout.hidden.contains(name)).then_some(*width)).collect()
    }

    fn fitted_widths(&self, layout: &Layout) -> Vec<Option<u16>> {
        let mut widths = self.shown_widths(layout);
        // A Chinese character needs two cells.
        while layout.is_exceeded_by(&widths)
            && let Some(widest) = widths.iter_mut().flatten().max().filter(|width| **width > 2)
        {
            *widest -= 1;
        }
        widths
    }
}

impl Layout {
    fn is_exceeded_by(&self, widths: &[Option<u16>]) -> bool {
        let total: usize = widths.iter().flatten().map(|width| usize::from(*width) + SEPARATOR_WIDTH).sum();
        self.width_max.is_some_and(|max| total > max + SEPARATOR_WIDTH)
    }
}

/// A moment as tables show it: UTC without saying so, to the second.
pub fn moment(moment: Option<Timestamp>) -> Option<String> {
    let moment = moment?;
    let text = Timestamp(moment.0 / 1000 * 1000).to_string();
    Some(text.trim_end_matches('Z').replace('T', " "))
}

/// A span as people say it: `41ms`, `12s`, `3d04h`.
pub fn span(milliseconds: u64) -> String {
    let seconds = milliseconds / 1000;
    match seconds {
        0 => format!("{milliseconds}ms"),
        1..60 => format!("{seconds}s"),
        60..3600 if seconds.is_multiple_of(60) => format!("{}m", seconds / 60),
        60..3600 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{}h{:02}m", seconds / 3600, seconds / 60 % 60),
        _ => format!("{}d{:02}h", seconds / 86_400, seconds / 3600 % 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_loses_optional_columns_before_cells_are_wrapped() {
        let mut table = Table::new(["ID", "Key", "Note"]).optional(&["Key"]);
        table.row(["1", "abcdef", "北京 rack 7"].map(String::from));
        let at = |width_max| table.page(&mut Layout { width_max, ..Layout::default() });
        assert_eq!([at(None), at(Some(25))], ["ID | Key    | Note\n1  | abcdef | 北京 rack 7\n"; 2]);
        assert_eq!(at(Some(24)), "(1 column hidden; to see all, append: | less -S)\nID | Note\n1  | 北京 rack 7\n");
        assert!(at(Some(11)).ends_with("\n1  | 北京\n   | rack 7\n"));
        assert!(at(Some(1)).contains("| 京\n"));
    }

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let mut table = Table::new(["ID", "Name", "Email"]);
        table.row(["1".into(), "alice".into(), String::new()]);
        table.row(["12".into(), "a\nb".into(), "b@example.com".into()]);
        assert_eq!(
            table.render(),
            "ID | Name  | Email\n\
             1  | alice |\n\
             12 | a b   | b@example.com\n"
        );
        let mut table = Table::new(["ID", "Addresses"]);
        table.row(["1".into(), lines(&["10.0.0.1".into(), "::1".into()])]);
        assert_eq!(table.render(), "ID | Addresses\n1  | 10.0.0.1\n   | ::1\n");
        assert_eq!(Table::new(["ID", "Name"]).render(), "ID | Name\n");
    }

    #[test]
    fn pages_stand_below_each_other() {
        let mut widths = Layout::default();
        let page = |names: &[&str], widths: &mut Layout| {
            let mut table = Table::new(["ID", "Name", "Email"]);
            names.iter().for_each(|name| table.row(["1".into(), (*name).into(), "x".into()]));
            table.page(widths)
        };
        assert_eq!(page(&["alice"], &mut widths), "ID | Name  | Email\n1  | alice | x\n");
        assert_eq!(page(&["bo", "sybil"], &mut widths), "1  | bo    | x\n1  | sybil | x\n");
        assert_eq!(page(&["charlie"], &mut widths), "1  | charlie | x\n");
        assert_eq!(page(&["bo"], &mut widths), "1  | bo      | x\n");
        assert_eq!(page(&[], &mut widths), "");
    }

    #[test]
    fn times() {
        assert_eq!(moment(Some(Timestamp(1_700_000_000_123))).unwrap(), "2023-11-14 22:13:20");
        assert_eq!(moment(None), None);
        for (ms, text) in [
            (41, "41ms"),
            (12_345, "12s"),
            (61_000, "1m01s"),
            (900_000, "15m"),
            (7_260_000, "2h01m"),
            (270_000_000, "3d03h"),
        ] {
            assert_eq!(span(ms), text);
        }
    }
}
