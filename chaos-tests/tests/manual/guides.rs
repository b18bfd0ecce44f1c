//! The guides stay short, and describe only the current version.

use super::page::{self, Page};

const FOLDERS: [&str; 5] = ["get-started", "concepts", "tailnet", "cluster", "incidents"];
/// As `wc -w` counts them, with code and tables.
const WORD_BUDGET: usize = 35_000;

fn guides() -> Vec<Page> {
    let files = FOLDERS.iter().flat_map(|folder| page::files_in(&page::root().join("docs").join(folder)));
    files.map(Page::read).collect()
}

#[test]
fn the_guides_are_within_their_budget() {
    let words: usize = guides().iter().map(|page| page.text.split_whitespace().count()).sum();
    assert!((10_000..=WORD_BUDGET).contains(&words), "the guides have {words} words");
}

#[test]
fn only_the_page_about_upgrades_names_earlier_versions() {
    let levels = (5..=state_machine::FEATURE_LEVEL).map(|level| format!("level {level}"));
    let names = Vec::from_iter(levels.chain(["0.1.0", "0.2.0", "0.3.0"].map(|version| format!(" {version}"))));
    for page in guides().iter().filter(|page| !page.path.ends_with("upgrades.md")) {
        let text = Vec::from_iter(page.text.split_whitespace()).join(" ");
        assert_eq!(names.iter().find(|name| text.contains(*name)), None, "{}", page.name());
    }
}
