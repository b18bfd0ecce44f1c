//! For random layouts, an edit has its meaning and changes only its own lines.

use std::ops::Range;

use policy::hujson::{self, edit::Text};
use reachability::testing::generator::Generator;
use serde_json::{Value, json};
use test_support::seeds;

use super::sections;
use crate::access::sample::Sample;

fn edited(text: &str, edit: &Value) -> Result<String, String> {
    let mut text = Text::parse(text.into())?;
    sections::apply(&mut text, serde_json::from_value(edit.clone()).unwrap())?;
    Ok(sections::read(&text)?.policy)
}

/// Writes a value as people do, and remembers the lines of each part by its JSON pointer.
struct Writer {
    random: Generator,
    text: String,
    newline: &'static str,
    indent: &'static str,
    lines: Vec<(String, Range<usize>)>,
}

impl Writer {
    fn line(&self) -> usize {
        self.text.matches('\n').count()
    }

    fn break_line(&mut self, depth: usize) {
        let (indent, newline) = (self.indent.repeat(depth), self.newline);
        for before in [" // 行尾".to_owned(), format!("{newline}{newline}{indent}// own line")] {
            if self.random.one_in(4) {
                self.text += &format!("{before} \"[{},", self.text.len());
            }
        }
        self.text += &format!("{newline}{indent}");
    }

    fn write(&mut self, value: &Value, path: String, depth: usize, is_inline: bool) {
        let (first, is_inline) = (self.line(), is_inline || self.random.below(5) < depth);
        let scalar = value.to_string();
        let (items, brackets): (Vec<(String, &Value)>, _) = match value {
            Value::Array(all) => (all.iter().enumerate().map(|(at, it)| (at.to_string(), it)).collect(), ["[", "]"]),
            Value::Object(all) => (all.iter().map(|(key, it)| (key.clone(), it)).collect(), ["{", "}"]),
            _ => (Vec::new(), [&*scalar, ""]),
        };
        self.text += brackets[0];
        for (at, (key, item)) in items.iter().enumerate() {
            if !is_inline {
                self.break_line(depth + 1);
            }
            if value.is_object() {
                self.text += &format!("{key:?}:{}", self.random.one(&[" ", "    ", " /* why */ "]));
            }
            self.write(item, format!("{path}/{key}"), depth + 1, is_inline);
            if at + 1 < items.len() || self.random.one_in(2) {
                self.text += if is_inline { ", " } else { "," };
            }
        }
        if !is_inline && !brackets[1].is_empty() {
            self.break_line(depth);
        }
        self.text += brackets[1];
        self.lines.push((path, first..self.line() + 1));
    }
}

/// An edit, the part that it removes or changes, and the list or object that it adds to. Changes the value to match.
fn random_edit(random: &mut Generator, policy: &mut Value) -> (Value, String, String) {
    let (section, key, prefix) = random.one(&[("groups", "groups", "group"), ("tagOwners", "TagOwners", "tag")]);
    let (name, index) = (format!("{prefix}:{}", random.one(&["a", "b"])), random.below(2));
    let edit = |section, action, name: &str, field: &str, value| json!({"section": section, "action": action, "name": name, field: value});
    let (entry, grant, none) = (format!("/{key}/{name}"), format!("/grants/{index}"), "none".to_owned());
    let (members, number) = (policy[key][&name].as_array_mut().unwrap(), index.to_string());
    match random.below(8) {
        0 if !members.is_empty() => {
            let at = random.below(members.len());
            let member = members.remove(at).as_str().unwrap().to_uppercase();
            (edit(section, "update", &name, "remove", json!([member])), format!("{entry}/{at}"), none)
        }
        0 | 1 => {
            members.extend([json!("new@"), json!("oidc:研发 \"\\\n//")]);
            (edit(section, "update", &name, "add", json!(["new", "NEW@", "oidc:研发 \"\\\n//"])), none, entry)
        }
        2 => {
            policy[key][format!("{prefix}:n\"\\")] = json!(["x@"]);
            (edit(section, "create", "n\"\\", "add", json!(["x"])), none, format!("/{key}"))
        }
        3 => {
            policy[key].as_object_mut().unwrap().remove(&name);
            (edit(section, "delete", &name, "add", json!([])), entry, none)
        }
        4 => {
            let new = json!({"src": ["*"], "dst": ["tag:a", "tag:b"], "ip": ["22"]});
            policy["grants"].as_array_mut().unwrap().push(new.clone());
            (edit("grants", "create", "", "grant", new), none, "/grants".into())
        }
        5 => {
            policy["grants"].as_array_mut().unwrap().remove(index);
            (edit("grants", "delete", &number, "add", json!([])), grant, none)
        }
        6 => {
            policy["grants"][index]["ip"] = json!(["443", "8080"]);
            let lists = json!({"src": ["*"], "ip": ["443", "8080"], "via": []});
            (edit("grants", "update", &number, "grant", lists), format!("{grant}/ip/0"), format!("{grant}/ip"))
        }
        _ => {
            policy["grants"][index]["via"] = json!(["tag:a"]);
            policy["grants"][index].as_object_mut().unwrap().remove("ip");
            (
                edit("grants", "update", &number, "grant", json!({"via": ["tag:a"], "ip": []})),
                format!("{grant}/ip"),
                grant,
            )
        }
    }
}

#[test]
fn an_edit_changes_only_its_own_lines() {
    for seed in seeds(4000) {
        let mut random = Generator::new(seed);
        let mut users = || json!(["ann@", "bob@example.com", "cay@"][..random.below(4)]);
        let grant = json!({"src": ["*"], "dst": ["*"], "ip": ["80", "443"], "app": {"example.com/cap": [{"n": 1.5}]}});
        let mut policy = json!({
            "groups": {"group:a": users(), "group:b": users()}, "TagOwners": {"tag:a": users(), "tag:b": users()},
            "grants": [grant, grant], "acls": [],
        });
        let (newline, indent) = (random.one(&["\n", "\r\n"]), random.one(&["\t", "  ", "    "]));
        let text = random.one(&["", "\u{feff}", "/* head */ "]).to_owned();
        let mut writer = Writer { random, text, newline, indent, lines: Vec::new() };
        writer.write(&policy, String::new(), 0, false);
        let (edit, removed, extended) = random_edit(&mut writer.random, &mut policy);
        let (old, new) = (&writer.text, edited(&writer.text, &edit).unwrap());
        let story = format!("seed {seed}: {edit}\n{}", api::policy::lines::differences(old, &new));
        assert_eq!(hujson::parse(&new), Ok(policy), "{story}");
        assert_eq!(new.matches('\n').count(), new.matches(newline).count(), "{story}");

        let lines_of = |path: &str| writer.lines.iter().find(|it| it.0 == path).map_or(0..0, |it| it.1.clone());
        let is_own = |line: usize| lines_of(&removed).contains(&line) || lines_of(&extended) == (line..line + 1);
        // The item before may gain or lose the comma that separated them.
        let parent = lines_of(removed.rsplit_once('/').map_or("none", |it| it.0));
        let is_neighbour = |line: usize| parent.contains(&line) || lines_of(&extended).contains(&line);
        let mut rest = new.split('\n');
        for (number, line) in old.split('\n').enumerate().filter(|(number, _)| !is_own(*number)) {
            let is_kept =
                |it: &str| it == line || (is_neighbour(number) && it.replace(',', "") == line.replace(',', ""));
            assert!(rest.any(is_kept), "line {} has changed\n{story}", number + 1);
        }
        if removed == "none" {
            assert_eq!(old.matches("行尾").count(), new.matches("行尾").count(), "{story}");
        }
    }
}

#[test]
fn a_missing_section_is_added_and_a_malformed_one_is_refused() {
    let edit = json!({"section": "groups", "action": "create", "name": "qa", "add": ["ann"]});
    for text in ["{}", "{\"groups\": null}", "{ // none yet\n}", "{/**/}"] {
        assert_eq!(hujson::parse(&edited(text, &edit).unwrap()), Ok(json!({"groups": {"group:qa": ["ann@"]}})));
    }
    for text in
        ["", "[]", "{\"groups\": [1]}", "{\"groups\": {\"group:a\": 1}}", "{\"grants\": [1]}", &"[".repeat(99_999)]
    {
        assert!(edited(text, &edit).is_err(), "{text}");
    }
}

#[test]
fn lists_keep_their_separators() {
    for (old, remove, new) in [
        (r#"["a@", "b@", "c@"]"#, json!(["b", "c"]), r#"["a@"]"#),
        (r#"[ "a@", "b@", "c@" ]"#, json!(["a", "b"]), r#"[ "c@" ]"#),
        (r#"["a@" /*/,*/ , "b@", "A@"]"#, json!(["a"]), r#"[/*/,*/  "b@"]"#),
        ("[\n  \"a@\", // stays\n  \"b@\" // goes\n]", json!(["b"]), "[\n  \"a@\" // stays\n]"),
    ] {
        let policy = |list| format!(r#"{{"groups": {{"group:a": {list}}}}}"#);
        let edit = json!({"section": "groups", "action": "update", "name": "a", "remove": remove});
        assert_eq!(edited(&policy(old), &edit), Ok(policy(new)));
    }
}

#[tokio::test]
async fn of_two_simultaneous_edits_the_second_is_refused() {
    let (sample, mut requests) = (Sample::new().await, Vec::new());
    for name in ["one", "other"] {
        let edit = json!({"edit": {"section": "groups", "action": "create", "name": name}});
        let reply = sample.done("POST", "/api/v1/cluster/policy/edit", edit).await;
        requests.push(json!({"policy": reply["policy"], "etag": reply["etag"]}));
    }
    for (request, status) in requests.into_iter().zip([200, 412]) {
        assert_eq!(sample.ask("nina", "PUT", "/api/v1/policy", request).await.0, status);
    }
}
