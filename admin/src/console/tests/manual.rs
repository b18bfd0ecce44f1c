//! The manual that members serve.

#[test]
fn the_links_of_findings_and_within_the_served_manual_resolve() {
    let text = |name: &str| {
        let file = console_files::FILES.iter().find(|(path, _)| *path == name);
        file.map(|(_, content)| String::from_utf8_lossy(content))
    };
    let resolves = |from: &str, link: &str| {
        let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
        let mut path = Vec::from_iter(from.split('/'));
        if !file.is_empty() {
            path.pop();
            for part in file.split('/') {
                if part == ".." {
                    path.pop();
                } else {
                    path.push(part);
                }
            }
        }
        let anchor = url::form_urlencoded::parse(anchor.as_bytes()).next().unwrap_or_default().0;
        text(&path.join("/")).is_some_and(|page| anchor.is_empty() || page.contains(&format!(" id=\"{anchor}\"")))
    };
    for kind in state_machine::findings::FindingKind::all() {
        let link = kind.section().replace(".md", ".html");
        assert!(resolves("manual/", &link), "{link}");
        assert!(link.starts_with("reference/") || resolves("manual/zh-CN/", &link), "{link} in Chinese");
    }
    let mut checked = 0;
    for (name, _) in
        console_files::FILES.iter().filter(|(name, _)| name.starts_with("manual/") && name.ends_with(".html"))
    {
        let page = text(name).unwrap();
        let links = [" href=\"", " src=\""].into_iter().flat_map(|attribute| page.split(attribute).skip(1));
        for link in links.map(|rest| rest.split('"').next().unwrap()).filter(|link| !link.contains("://")) {
            assert!(resolves(name, link), "{name}: {link}");
            checked += 1;
        }
    }
    assert!(checked > 1_000, "{checked}");
}
