//! Output of results: data to standard output, messages to standard error.
//!
//! Text for people loses its control characters here, because nodes and users choose parts of it. Data stays exact.

use std::{
    io::{self, BufRead, Write},
    sync::{Arc, Mutex},
};

use api::{
    problem::Problem,
    terminal::{clean_line, clean_text},
};
use serde::Serialize;

use state_machine::codes;

use super::{
    go_format::{GoJson, GoValue, GoYaml, ToGoValue, snake_keys},
    language::Language,
    table::{self, Layout, Table},
};

/// How results are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Tables and sentences.
    #[default]
    Human,
    /// Indented with tabs.
    Json,
    /// On one line.
    JsonLine,
    Yaml,
    /// For reports alone.
    Markdown,
    /// For reports alone: a page of its own.
    Html,
}

impl std::str::FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Format, String> {
        match text {
            "" | "table" => Ok(Format::Human),
            "json" => Ok(Format::Json),
            "json-line" => Ok(Format::JsonLine),
            "yaml" => Ok(Format::Yaml),
            "md" | "markdown" => Ok(Format::Markdown),
            "html" => Ok(Format::Html),
            _ => Err("expected json, json-line or yaml; omit the flag to print tables".into()),
        }
    }
}

/// Whose shape JSON and YAML have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum JsonDialect {
    /// Headscale 0.29: Go structs.
    #[default]
    Structs,
    /// Headscale 0.30: REST objects.
    Rest,
}

/// Standard output and standard error.
#[derive(Clone, Default)]
pub struct Output {
    pub format: Format,
    pub shape: JsonDialect,
    /// Of errors and their explanations, where people read them.
    pub language: Language,
    /// In tests both channels end here.
    captured: Option<Arc<Mutex<String>>>,
}

impl Output {
    /// Writes to the process's own channels.
    pub fn new(format: Format, shape: JsonDialect) -> Output {
        table::fit_to_terminal();
        Output { format, shape, language: Language::from_environment(), captured: None }
    }

    /// Writes into a text, for tests.
    pub fn captured(format: Format) -> (Output, Arc<Mutex<String>>) {
        let text = Arc::<Mutex<String>>::default();
        (Output { format, captured: Some(text.clone()), ..Output::default() }, text)
    }

    /// Prints a value that Headscale has too; `human` is called only for text output.
    pub fn show<T: ToGoValue + Serialize>(&self, value: &T, human: impl FnOnce() -> String) -> Result<(), Problem> {
        match (self.format, self.shape) {
            (Format::Human, _) => self.write(&human()),
            (_, JsonDialect::Rest) => self.machine(value),
            (Format::Yaml, _) => self.machine(&GoYaml(&value.doc())),
            _ => self.machine(&GoJson(&value.doc())),
        }
    }

    /// Prints a warning about a finished command to standard error.
    pub fn warn(&self, warnings: &[String]) {
        warnings.iter().for_each(|warning| self.notice(&format!("warning: {}", clean_line(warning))));
    }

    /// A list that comes in pages and shall read as one.
    pub fn pages(&self) -> Pages<'_> {
        Pages { output: self, begun: false, layout: Layout::default() }
    }

    /// Prints a value that only hsraft has.
    pub fn show_native<T: Serialize>(&self, value: &T, human: impl FnOnce() -> String) -> Result<(), Problem> {
        match self.format {
            Format::Human => self.write(&human()),
            _ => self.machine(&snake_keys(serde_json::to_value(value).map_err(unwritable)?)),
        }
    }

    /// A sentence, or `{}` where programs read.
    pub fn done(&self, human: &str) -> Result<(), Problem> {
        match self.format {
            Format::Human => self.line(human),
            _ => self.machine(&serde_json::json!({})),
        }
    }

    /// A text of its own, whatever the format: JSON strings for programs, the bare text for people.
    pub fn text(&self, text: &str) -> Result<(), Problem> {
        match self.format {
            Format::Human => self.line(text),
            _ => self.machine(&text),
        }
    }

    /// One line on standard output.
    pub fn line(&self, text: &str) -> Result<(), Problem> {
        self.write(&format!("{text}\n"))
    }

    /// Text for people on standard output.
    pub fn write(&self, text: &str) -> Result<(), Problem> {
        self.write_exact(&clean_text(text))
    }

    /// Data, or escape sequences of our own, on standard output.
    pub fn write_exact(&self, text: &str) -> Result<(), Problem> {
        if let Some(captured) = &self.captured {
            captured.lock().expect("tests do not panic here").push_str(text);
            return Ok(());
        }
        let mut out = io::stdout().lock();
        match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
            // The reader has seen enough (`| head`).
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            result => result
                .map_err(|error| Problem::of(&codes::OUTPUT_BROKEN, format!("could not write the result: {error}"))),
        }
    }

    /// A line for people on standard error; never part of the data.
    pub fn notice(&self, text: &str) {
        self.notice_exact(&clean_text(text));
    }

    /// Whether a person reads standard output. Scripts take the last line of both channels for the result.
    pub fn shows_hints(&self) -> bool {
        self.format == Format::Human && (self.captured.is_some() || io::IsTerminal::is_terminal(&io::stdout()))
    }

    /// A next step. It may contain a secret, so it goes only to a terminal, and never to standard error.
    pub fn hint(&self, text: &str) {
        if self.shows_hints() {
            drop(self.line(text));
        }
    }

    fn notice_exact(&self, text: &str) {
        match &self.captured {
            Some(captured) => captured.lock().expect("tests do not panic here").push_str(&format!("{text}\n")),
            // A failure to print is ignored.
            None => drop(writeln!(io::stderr().lock(), "{text}")),
        }
    }

    /// Prints an error in the selected format to standard error.
    pub fn problem(&self, problem: &Problem) {
        let text = problem.to_string();
        match self.format {
            Format::Human => {
                self.notice(&format!("{}{}", self.language.error_prefix(), self.language.describe(problem)))
            }
            format => {
                let code = problem.code();
                let facts =
                    serde_json::json!({ "error": text, "code": code.to_string(), "why": code.why, "next": code.next });
                self.notice_exact(render(&facts, format).unwrap_or(text).trim_end());
            }
        }
    }

    /// Whether a person says yes. Only `y`, `yes` and `sure` do.
    pub fn ask(&self, question: &str) -> bool {
        self.answer(question) == Some(true)
    }

    /// The same; `None` if standard input is closed.
    pub fn answer(&self, question: &str) -> Option<bool> {
        self.notice(&format!("{question} [y/n] "));
        if self.captured.is_some() {
            return Some(false);
        }
        let mut answer = String::new();
        let read = io::stdin().lock().read_line(&mut answer).ok().filter(|length| *length > 0);
        read.map(|_| matches!(answer.trim().to_lowercase().as_str(), "y" | "yes" | "sure"))
    }

    /// A value under the names it has, for programs.
    pub fn as_is<T: Serialize>(&self, value: &T) -> Result<(), Problem> {
        self.machine(value)
    }

    fn machine<T: Serialize>(&self, value: &T) -> Result<(), Problem> {
        self.write_exact(&render(value, self.format)?)
    }
}

/// A list of which each page is written as soon as it is there.
pub struct Pages<'a> {
    output: &'a Output,
    /// Something of the list was written.
    begun: bool,
    layout: Layout,
}

impl Pages<'_> {
    /// Prints one page; `table` is called only for text output.
    pub fn page<T: ToGoValue + Serialize>(
        &mut self,
        values: &[T],
        table: impl FnOnce() -> Table,
    ) -> Result<(), Problem> {
        let (output, doc) = (self.output, || GoValue::List(values.iter().map(ToGoValue::doc).collect()));
        let text = match (output.format, output.shape) {
            (Format::Human, _) => return output.write(&table().page(&mut self.layout)),
            _ if values.is_empty() => return Ok(()),
            (format, JsonDialect::Rest) => render(&values, format)?,
            (Format::Yaml, _) => render(&GoYaml(&doc()), Format::Yaml)?,
            (format, _) => render(&GoJson(&doc()), format)?,
        };
        let text = match output.format {
            Format::Yaml => text,
            // `[…]` without its end, and from the second page on with a comma for its beginning.
            _ => {
                let items = text.trim_end();
                let items = items.strip_suffix(']').unwrap_or(items).trim_end();
                if self.begun { format!(",{}", &items[1..]) } else { items.to_owned() }
            }
        };
        self.begun = true;
        output.write_exact(&text)
    }

    /// The list is whole.
    pub fn end(self) -> Result<(), Problem> {
        self.output.write(match (self.output.format, self.begun) {
            (Format::Human, _) | (Format::Yaml, true) => "",
            (_, false) => "[]\n",
            (Format::JsonLine, true) => "]\n",
            (_, true) => "\n]\n",
        })
    }
}

fn render<T: Serialize>(value: &T, format: Format) -> Result<String, Problem> {
    match format {
        Format::Yaml => yaml_serde::to_string(value).map_err(unwritable),
        Format::JsonLine => serde_json::to_string(value).map_err(unwritable).map(|text| text + "\n"),
        Format::Json | Format::Human | Format::Markdown | Format::Html => {
            let mut bytes = Vec::new();
            let tabs = serde_json::ser::PrettyFormatter::with_indent(b"\t");
            value.serialize(&mut serde_json::Serializer::with_formatter(&mut bytes, tabs)).map_err(unwritable)?;
            bytes.push(b'\n');
            Ok(String::from_utf8(bytes).expect("JSON is UTF-8"))
        }
    }
}

fn unwritable(error: impl std::fmt::Display) -> Problem {
    Problem::of(&codes::OUTPUT_BROKEN, format!("could not write the result: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::types::User;

    #[test]
    fn pages_read_as_one_list() {
        let users: Vec<User> = (1..=5).map(|id| User { id, name: format!("[u{id}]"), ..User::default() }).collect();
        for format in [Format::Json, Format::JsonLine, Format::Yaml] {
            for shape in [JsonDialect::Structs, JsonDialect::Rest] {
                for count in [0, 1, 5] {
                    let (mut whole, expected) = Output::captured(format);
                    whole.shape = shape;
                    whole.show(&users[..count].to_vec(), String::new).unwrap();
                    let (mut output, actual) = Output::captured(format);
                    output.shape = shape;
                    let mut pages = output.pages();
                    for page in users[..count].chunks(2) {
                        pages.page(page, || Table::new(["ID"])).unwrap();
                    }
                    pages.end().unwrap();
                    assert_eq!(*actual.lock().unwrap(), *expected.lock().unwrap(), "{format:?} {shape:?} {count}");
                }
            }
        }
    }

    #[test]
    fn control_characters_reach_programs_but_not_people() {
        let name = "a\x1b[2J\u{9b}\u{202e}\nb";
        let users = vec![User { name: name.into(), ..User::default() }];
        let table = || {
            let mut table = Table::new(["Name"]);
            table.row([name.into()]);
            table
        };
        let (output, text) = Output::captured(Format::Human);
        output.pages().page(&users, table).unwrap();
        output.warn(&[name.into()]);
        output.show(&users, || format!("{name}\n")).unwrap();
        output.notice(name);
        assert_eq!(*text.lock().unwrap(), "Name\na?[2J?? b\nwarning: a?[2J?? b\na?[2J??\nb\na?[2J??\nb\n");
        for format in [Format::Json, Format::JsonLine, Format::Yaml] {
            let (output, text) = Output::captured(format);
            output.show_native(&name, String::new).unwrap();
            let text = text.lock().unwrap();
            let read: String = match format {
                Format::Yaml => api::yaml::parse(&text).unwrap(),
                _ => serde_json::from_str(&text).unwrap(),
            };
            assert_eq!(read, name);
        }
    }
}
