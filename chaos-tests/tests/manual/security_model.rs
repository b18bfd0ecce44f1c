//! Every paragraph, list item and table row of the security model is in `security_model.txt`, with the tests that show it.

use super::page::{read, repository_files};

/// A quotation from the page, and the names of tests or scripts.
fn promises() -> Vec<(&'static str, Vec<&'static str>)> {
    let mut promises: Vec<(&str, Vec<&str>)> = Vec::new();
    for line in include_str!("security_model.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.strip_prefix("    ") {
            Some(test) => promises.last_mut().unwrap().1.push(test),
            None => promises.push((line, Vec::new())),
        }
    }
    promises
}

fn statements() -> Vec<String> {
    let page = read("docs/concepts/security-model.md");
    let prose = String::from_iter(page.split("## Out of scope").next().unwrap().split("```").step_by(2));
    let prose = prose.replace("\n|---", "|---").replace("\n|", "\n\n|").replace("\n* ", "\n\n");
    let statements = prose.split("\n\n").map(|text| Vec::from_iter(text.split_whitespace()).join(" "));
    statements.filter(|text| !text.is_empty() && !text.starts_with('#') && !text.contains("|---")).collect()
}

#[test]
fn the_page_and_the_list_agree() {
    let (promises, statements) = (promises(), statements());
    for (quotation, _) in &promises {
        assert!(statements.iter().any(|text| text.contains(quotation)), "the page no longer says: {quotation}");
    }
    for text in &statements {
        assert!(promises.iter().any(|(quotation, _)| text.contains(quotation)), "name a test for: {text}");
    }
}

#[test]
fn each_promise_has_a_test_that_exists() {
    let files = repository_files();
    let source = String::from_iter(files.iter().filter(|file| file.extension() == Some("rs".as_ref())).map(read));
    let exists = |test: &str| source.contains(&format!("fn {test}(")) || files.iter().any(|file| file.ends_with(test));
    for (quotation, tests) in promises() {
        assert!(!tests.is_empty(), "no test for: {quotation}");
        tests.iter().for_each(|test| assert!(*test == "no promise" || exists(test), "there is no test {test}"));
    }
}
