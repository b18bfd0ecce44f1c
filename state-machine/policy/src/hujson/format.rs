//! The layout that Tailscale's tools give a HuJSON text. They compare policies by the hash of it, so every byte counts.
//!
//! * A list or object stands on one line, or has one item a line, indented by tabs. It has the second form if the text
//!   breaks a line between its items, or if it would be wider than [`WIDTH_MAX`].
//! * The second form ends with a comma, unless the whole text is plain JSON.
//! * Values of consecutive one-line members begin in the same column.
//! * Comments stay where they are; several empty lines become one.

use std::iter::repeat_n;

/// In bytes, without indentation.
const WIDTH_MAX: usize = 80;

/// Indentation and alignment can make the result many times as long as the text.
const RESULT_BYTES_MAX: usize = 8 * super::BYTES_MAX;

const BLANKS: [char; 4] = [' ', '\t', '\r', '\n'];

/// The text in that layout. `None` if it is not HuJSON, or if the result would be longer than 8 MiB.
pub fn format(text: &str) -> Option<String> {
    // This also bounds the length, and the depth of the recursion.
    let is_json = super::standardize(text).ok()? == text;
    let mut reader = TreeReader { rest: text };
    let (before, root, after) = (reader.gap(), reader.node()?, reader.gap());
    let mut writer = TreeWriter { text: String::new(), adds_commas: !is_json };
    writer.push(before.layout(0, GapPlace::Outside)?.trim_start_matches(BLANKS))?;
    writer.node(&root, 0)?;
    writer.push(after.layout(0, GapPlace::Outside)?.trim_end())?;
    writer.push("\n")?;
    Some(writer.text)
}

enum Node<'a> {
    Scalar(String),
    Container(Box<Container<'a>>),
}

/// A list or an object.
struct Container<'a> {
    brackets: [&'static str; 2],
    items: Vec<Item<'a>>,
    /// Before the closing bracket.
    end: Gap<'a>,
    /// One item a line.
    is_expanded: bool,
    /// A line ends between its first bracket and the end of its last item.
    spans_lines: bool,
    width: Width,
}

struct Item<'a> {
    before: Gap<'a>,
    name: Option<MemberName<'a>>,
    value: Node<'a>,
    before_comma: Gap<'a>,
}

struct MemberName<'a> {
    text: String,
    before_colon: Gap<'a>,
    after_colon: Gap<'a>,
}

impl<'a> Container<'a> {
    fn new(brackets: [&'static str; 2], items: Vec<Item<'a>>, end: Gap<'a>) -> Container<'a> {
        let end = if items.is_empty() { end.if_commented() } else { end };
        let mut width = Width::of(1);
        let mut widest = 0;
        for part in items.iter().flat_map(Item::widths).chain([Width::of(1)]) {
            widest = widest.max(width.last_line() + part.first);
            width = width.followed_by(part);
        }
        let is_expanded = widest > WIDTH_MAX
            || end.has_newline()
            || items.iter().any(|item| item.before.has_newline())
            || items.last().is_some_and(|item| item.before_comma.has_newline());
        if is_expanded {
            width = Width { first: 1 + items.first().map_or(end, |item| item.before).width().first, last: Some(1) };
        }
        let spans_lines = items.iter().any(|item| is_expanded || item.spans_lines());
        Container { brackets, items, end, is_expanded, spans_lines, width }
    }
}

impl Item<'_> {
    /// Its parts in order. The last item of a container is counted with a comma and a space too.
    fn widths(&self) -> impl Iterator<Item = Width> {
        let name = self.name.iter().flat_map(|name| {
            [Width::of(name.text.len()), name.before_colon.width(), Width::of(": ".len()), name.after_colon.width()]
        });
        let value = match &self.value {
            Node::Scalar(text) => Width::of(text.len()),
            Node::Container(container) => container.width,
        };
        [self.before.width()].into_iter().chain(name).chain([value, self.before_comma.width(), Width::of(", ".len())])
    }

    fn spans_lines(&self) -> bool {
        self.name.as_ref().is_some_and(MemberName::spans_lines)
            || matches!(&self.value, Node::Container(container) if container.spans_lines)
            || self.before_comma.has_newline()
    }
}

impl MemberName<'_> {
    fn spans_lines(&self) -> bool {
        self.before_colon.has_newline() || self.after_colon.has_newline()
    }

    /// Everything up to the value.
    fn layout(&self, depth: usize) -> Option<String> {
        let before = self.before_colon.layout(depth, GapPlace::InItem)?;
        let after = self.after_colon.layout(depth, GapPlace::InItem)?;
        Some(format!("{}{before}:{}", self.text, if after.is_empty() { " " } else { &after }))
    }
}

/// What a piece of text adds to the line on which it begins, and to the one on which it ends if that is another.
#[derive(Clone, Copy)]
struct Width {
    first: usize,
    last: Option<usize>,
}

impl Width {
    fn of(bytes: usize) -> Width {
        Width { first: bytes, last: None }
    }

    fn last_line(self) -> usize {
        self.last.unwrap_or(self.first)
    }

    fn followed_by(self, next: Width) -> Width {
        match self.last {
            None => Width { first: self.first + next.first, last: next.last },
            Some(last) => Width { first: self.first, last: next.last.or(Some(last + next.first)) },
        }
    }
}

/// Blanks and comments between two tokens.
#[derive(Clone, Copy, Default)]
struct Gap<'a>(&'a str);

/// Decides which line ends a gap gains, and which empty lines it keeps.
#[derive(Clone, Copy)]
enum GapPlace {
    Outside,
    BeforeItem { is_first: bool, is_expanded: bool },
    InItem,
    BeforeBracket { is_empty: bool, is_expanded: bool },
}

impl<'a> Gap<'a> {
    fn has_newline(self) -> bool {
        self.0.contains('\n')
    }

    fn if_commented(self) -> Gap<'a> {
        if self.0.contains('/') { self } else { Gap::default() }
    }

    fn width(self) -> Width {
        let mut lines = self.0.split('\n').map(comments_width);
        Width { first: lines.next().unwrap_or(0), last: lines.next_back() }
    }

    fn layout(self, depth: usize, place: GapPlace) -> Option<String> {
        let source = self.0.replace("\r\n", "\n").replace("\n\r", "\n").replace('\r', " ");
        // Each comment with the number of line ends before it; `breaks` is left with those after the last one.
        let (mut comments, mut rest) = (Vec::new(), source.as_str());
        let mut breaks = loop {
            let (blanks, next) = split_blanks(rest);
            let breaks = blanks.matches('\n').count().min(2);
            let Some((comment, next)) = split_comment(next) else { break breaks };
            comments.push((breaks, comment));
            rest = next;
        };
        let leading = comments.first_mut().map_or(&mut breaks, |(breaks, _)| breaks);
        match place {
            GapPlace::BeforeItem { is_expanded: true, .. } if !self.has_newline() => *leading = 1,
            GapPlace::BeforeItem { is_first: true, .. }
            | GapPlace::BeforeBracket { is_empty: true, .. }
            | GapPlace::InItem => *leading = (*leading).min(1),
            _ => {}
        }
        let (breaks, last_depth) = match place {
            GapPlace::BeforeBracket { is_expanded, .. } => (usize::from(is_expanded), depth.saturating_sub(1)),
            GapPlace::InItem => (breaks.min(1), depth),
            GapPlace::Outside | GapPlace::BeforeItem { .. } => (breaks, depth),
        };
        let mut text = String::new();
        for (breaks, comment) in &comments {
            separate(&mut text, *breaks, depth);
            write_comment(&mut text, comment, depth)?;
        }
        if breaks > 0 || !comments.is_empty() || matches!(place, GapPlace::BeforeItem { is_first: false, .. }) {
            separate(&mut text, breaks, last_depth);
        }
        Some(text)
    }
}

/// Line ends and indentation, or a space if there are none.
fn separate(text: &mut String, breaks: usize, depth: usize) {
    match breaks {
        0 => text.push(' '),
        _ => text.extend(repeat_n('\n', breaks).chain(repeat_n('\t', depth))),
    }
}

/// The further lines of a block comment move as a whole. A column of stars stands below the star of `/*`.
fn write_comment(text: &mut String, comment: &str, depth: usize) -> Option<()> {
    let mut lines = comment.split('\n').map(str::trim_end);
    text.push_str(lines.next()?);
    let lines: Vec<&str> = lines.collect();
    let is_bare_end = |line: &str| split_blanks(line).1 == "*/";
    let body = || lines.iter().filter(|line| !line.is_empty() && !is_bare_end(line));
    let margin = body().map(|line| split_blanks(line).0).reduce(common_start).unwrap_or_default();
    let has_stars = !lines.contains(&"") && body().all(|line| line.as_bytes().get(margin.len()) == Some(&b'*'));
    for line in &lines {
        separate(text, 1, if line.is_empty() { 0 } else { depth });
        if has_stars {
            text.push(' ');
        }
        text.push_str(if is_bare_end(line) { "*/" } else { line.strip_prefix(margin).unwrap_or(line) });
        if text.len() > RESULT_BYTES_MAX {
            return None;
        }
    }
    Some(())
}

/// Of two runs of blanks.
fn common_start<'a>(one: &'a str, other: &'a str) -> &'a str {
    &one[..one.bytes().zip(other.bytes()).take_while(|(one, other)| one == other).count()]
}

/// The comments with which a line begins, each after a space; a space follows if the last of them is closed.
fn comments_width(mut line: &str) -> usize {
    let mut width = 0;
    while let Some((comment, rest)) = split_comment(split_blanks(line).1) {
        width += 1 + comment.len();
        if !comment.strip_prefix("/*").is_some_and(|inside| inside.ends_with("*/")) {
            return width;
        }
        line = rest;
    }
    width + usize::from(width > 0)
}

fn split_blanks(text: &str) -> (&str, &str) {
    text.split_at(text.len() - text.trim_start_matches(BLANKS).len())
}

/// The comment with which a text begins, without its line end, and the rest.
fn split_comment(text: &str) -> Option<(&str, &str)> {
    let end = match text.split_at_checked(2)? {
        ("//", _) => text.find('\n'),
        ("/*", inside) => inside.find("*/").map(|at| at + "/**/".len()),
        _ => return None,
    };
    Some(text.split_at(end.unwrap_or(text.len())))
}

/// Reads a text that is known to be valid.
struct TreeReader<'a> {
    rest: &'a str,
}

impl<'a> TreeReader<'a> {
    fn take(&mut self, token: &str) -> bool {
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    fn gap(&mut self) -> Gap<'a> {
        let start = self.rest;
        loop {
            self.rest = split_blanks(self.rest).1;
            match split_comment(self.rest) {
                Some((_, rest)) => self.rest = rest,
                None => return Gap(&start[..start.len() - self.rest.len()]),
            }
        }
    }

    fn node(&mut self) -> Option<Node<'a>> {
        let Some(brackets) = [["[", "]"], ["{", "}"]].into_iter().find(|[open, _]| self.take(open)) else {
            return self.scalar().map(Node::Scalar);
        };
        let mut items = Vec::new();
        let mut before = self.gap();
        while !self.take(brackets[1]) {
            let name = if brackets[0] == "{" { Some(self.name()?) } else { None };
            let (value, after) = (self.node()?, self.gap());
            let (before_comma, next) =
                if self.take(",") { (after.if_commented(), self.gap()) } else { (Gap::default(), after) };
            items.push(Item { before, name, value, before_comma });
            before = next;
        }
        Some(Node::Container(Box::new(Container::new(brackets, items, before))))
    }

    fn name(&mut self) -> Option<MemberName<'a>> {
        let (text, before_colon) = (self.scalar()?, self.gap().if_commented());
        self.take(":").then(|| MemberName { text, before_colon, after_colon: self.gap() })
    }

    /// Strings keep only the escapes that JSON requires.
    fn scalar(&mut self) -> Option<String> {
        let (text, length) = if self.rest.starts_with('"') {
            let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
            (serde_json::to_string(&strings.next()?.ok()?).ok()?, strings.byte_offset())
        } else {
            let word = self.rest.split(|c: char| !c.is_ascii_alphanumeric() && !"+-.".contains(c)).next()?;
            (word.to_owned(), word.len())
        };
        self.rest = self.rest.get(length..)?;
        (length > 0).then_some(text)
    }
}

struct TreeWriter {
    text: String,
    adds_commas: bool,
}

/// What stands before the value of an item.
struct ItemHead {
    gap: String,
    name: String,
}

impl TreeWriter {
    fn push(&mut self, text: &str) -> Option<()> {
        (self.text.len() + text.len() <= RESULT_BYTES_MAX).then(|| self.text.push_str(text))
    }

    fn node(&mut self, node: &Node<'_>, depth: usize) -> Option<()> {
        let container = match node {
            Node::Scalar(text) => return self.push(text),
            Node::Container(container) => container,
        };
        let Container { brackets: [open, close], items, end, is_expanded, .. } = &**container;
        let is_expanded = *is_expanded;
        let end = end.layout(depth + 1, GapPlace::BeforeBracket { is_empty: items.is_empty(), is_expanded })?;
        self.push(open)?;
        let mut next = 0;
        while next < items.len() {
            let heads = aligned_heads(container, next, depth)?;
            let column = heads.iter().map(|head| head.name.len()).max().unwrap_or(0);
            for (head, item) in heads.iter().zip(&items[next..]) {
                self.push(&head.gap)?;
                self.push(&head.name)?;
                self.push(&" ".repeat(column - head.name.len()))?;
                let is_continued = item.name.as_ref().is_some_and(MemberName::spans_lines);
                self.node(&item.value, depth + usize::from(is_expanded) + usize::from(is_continued))?;
                let before_comma = item.before_comma.layout(depth + 2, GapPlace::InItem)?;
                self.push(&before_comma)?;
                next += 1;
                let is_between_comments = !before_comma.is_empty() && !end.is_empty();
                if next < items.len() || is_between_comments || (is_expanded && self.adds_commas) {
                    self.push(",")?;
                }
            }
        }
        self.push(&end)?;
        self.push(close)
    }
}

/// The heads of the item at `from` and of those that are aligned with it: members on consecutive single lines.
fn aligned_heads(container: &Container<'_>, from: usize, depth: usize) -> Option<Vec<ItemHead>> {
    let is_expanded = container.is_expanded;
    let mut heads = Vec::new();
    for (index, item) in container.items.iter().enumerate().skip(from) {
        let gap = item.before.layout(depth + 1, GapPlace::BeforeItem { is_first: index == 0, is_expanded })?;
        let is_row = is_expanded && item.name.is_some() && !item.spans_lines();
        if index > from && !(is_row && gap.matches('\n').count() == 1) {
            break;
        }
        let name = item.name.as_ref().map_or(Some(String::new()), |name| name.layout(depth + 2))?;
        heads.push(ItemHead { gap, name });
        if !is_row {
            break;
        }
    }
    Some(heads)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hashes of these results are those that `gitops-pusher checksum` of Tailscale 1.102 prints for the texts.
    #[test]
    fn the_layout_is_that_of_tailscales_tools() {
        for (text, expected) in [
            (" { \"a\" :[ 1 ,2, ] ,\"b\":{\n} } ", "{\"a\": [1, 2], \"b\": {}}\n"),
            ("{\r\n  \"a\": 1,\r\n  \"long\": 2\r\n}", "{\n\t\"a\":    1,\n\t\"long\": 2\n}\n"),
            (
                "\n// top \n{\n\n  \"a\": 1, // one\n  \"bb\": 2,\n\n\n  \"ccc\": 3\n\n}\n\n",
                "// top\n{\n\t\"a\":  1, // one\n\t\"bb\": 2,\n\n\t\"ccc\": 3,\n}\n",
            ),
            ("{\"a\": [{\n\"b\": 1}]}", "{\"a\": [{\n\t\"b\": 1\n}]}\n"),
            ("{\"a\":\n[\n1]}", "{\"a\":\n\t\t[\n\t\t1\n\t]}\n"),
            (r#"["\u00e9\/\u000A\u001F"]"#, "[\"é/\\n\\u001f\"]\n"),
            ("[/*a*/1/*b*/,/*c*/]", "[ /*a*/ 1 /*b*/ , /*c*/ ]\n"),
            ("[\n    /*\n    * a\n        */\n1]", "[\n\t/*\n\t * a\n\t */\n\t1,\n]\n"),
            ("[\n/* a\n    b\n\n      c */\n1]", "[\n\t/* a\n\tb\n\n\t  c */\n\t1,\n]\n"),
        ] {
            assert_eq!(format(text).as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_wide_list_gets_one_item_a_line() {
        let (fits, wide) = ("x".repeat(74), "x".repeat(75));
        assert_eq!(format(&format!("[\"{fits}\"]")), Some(format!("[\"{fits}\"]\n")));
        assert_eq!(format(&format!("[\"{wide}\"]")), Some(format!("[\n\t\"{wide}\"\n]\n")));
    }

    #[test]
    fn invalid_texts_and_huge_results_have_no_layout() {
        for text in ["", "{", "[1 2]", "[1] /*", &"[".repeat(100_000)] {
            assert_eq!(format(text), None);
        }
        let rows: String = (0..1_000).map(|row| format!("\"{row}\":0,")).collect();
        assert_eq!(format(&format!("{{{rows}\"{}\":0}}", "x".repeat(100_000))), None);
        let comment = format!("/*{}*/", "\nx".repeat(200_000));
        assert_eq!(format(&format!("{}{comment}{}", "[\n".repeat(60), "]".repeat(60))), None);
    }
}
