//! Renders a page of the manual for the console's links. A member's own copy matches its version and needs no internet.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};

const CHINESE: &str = "zh-CN/";

/// `name` is a path below `docs/`, and `read` returns the file at such a path.
pub fn render(name: &str, read: &dyn Fn(&str) -> Option<String>) -> String {
    let text = read(name).expect("a page is UTF-8");
    let original = name.strip_prefix(CHINESE);
    let titles = headings(&text);
    // A translation has the same sections, and answers to the English anchors too.
    let mut english = anchors(&headings(&original.and_then(read).unwrap_or_default())).into_iter();
    let mut own = anchors(&titles).into_iter();
    let up = "../".repeat(name.matches('/').count());

    let mut events = Vec::new();
    let mut is_left_out = false;
    for mut event in Parser::new_ext(&text, Options::ENABLE_TABLES) {
        match &mut event {
            Event::Start(Tag::Heading { id, .. }) => {
                let anchor = own.next().unwrap_or_default();
                let alias = english.next().filter(|alias| *alias != anchor);
                events.extend(alias.map(|alias| Event::Html(format!("<div id=\"{alias}\"></div>").into())));
                *id = Some(anchor.into());
            }
            // The repository's other files are not served, so only the text of such a link stays.
            Event::Start(Tag::Link { dest_url, .. }) if dest_url.starts_with(&format!("{up}../")) => {
                is_left_out = true;
                continue;
            }
            Event::End(TagEnd::Link) if std::mem::take(&mut is_left_out) => continue,
            Event::Start(Tag::Link { dest_url, .. }) if !dest_url.contains("://") => {
                *dest_url = dest_url.replacen(".md", ".html", 1).into();
            }
            _ => {}
        }
        events.push(event);
    }

    let (language, folder, index) =
        if original.is_some() { ("zh-CN", CHINESE, "hsraft 用户手册") } else { ("en", "", "hsraft manual") };
    let mut page = format!("<!doctype html>\n<html lang=\"{language}\">\n<meta charset=\"utf-8\">\n<title>");
    html::push_html(&mut page, titles.into_iter().take(1).map(|title| Event::Text(title.into())));
    page += &format!(
        " · hsraft</title>\n<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <link rel=\"stylesheet\" href=\"{up}../manual.css\">\n\
         <nav><a href=\"{up}{folder}README.html\">{index}</a></nav>\n<main>\n"
    );
    html::push_html(&mut page, events.into_iter());
    page + "</main>\n</html>\n"
}

fn headings(text: &str) -> Vec<String> {
    let (mut all, mut current) = (Vec::new(), String::new());
    for event in Parser::new_ext(text, Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Heading { .. }) => current.clear(),
            Event::Text(part) | Event::Code(part) => current += &part,
            Event::End(TagEnd::Heading(_)) => all.push(current.clone()),
            _ => {}
        }
    }
    all
}

/// As GitHub makes them: a repeated one is numbered.
fn anchors(headings: &[String]) -> Vec<String> {
    let kept = |letter: &char| letter.is_alphanumeric() || " -_".contains(*letter);
    let plain = |heading: &String| heading.to_lowercase().chars().filter(kept).collect::<String>().replace(' ', "-");
    let plain = Vec::from_iter(headings.iter().map(plain));
    let numbered = |(at, anchor): (usize, &String)| match plain[..at].iter().filter(|it| *it == anchor).count() {
        0 => anchor.clone(),
        earlier => format!("{anchor}-{earlier}"),
    };
    plain.iter().enumerate().map(numbered).collect()
}
