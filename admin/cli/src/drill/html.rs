//! The report as one HTML page without scripts or external resources, with light and dark colours.

use resilience::Statistic;

use super::{
    criteria::Verdict,
    report::{Report, Section, figure_label, headline, quantity, sections, subtitle},
};

const STYLE: &str = "
:root{--bg:#fbfbfa;--fg:#1d1f21;--soft:#63686e;--line:#dcdee0;--card:#fff;--good:#14713d;--bad:#b3261e;--odd:#8a5a00;--bar:#3b6fb6;--fault:#b3261e;--heal:#14713d;--lead:#8a5a00}
@media(prefers-color-scheme:dark){:root{--bg:#15171a;--fg:#e7e9ea;--soft:#9aa1a8;--line:#30353b;--card:#1d2024;--good:#5ecb8b;--bad:#ff8a80;--odd:#f0b84d;--bar:#7aa7e8;--fault:#ff8a80;--heal:#5ecb8b;--lead:#f0b84d}}
*{box-sizing:border-box}
body{margin:0;background:var(--bg);color:var(--fg);font:16px/1.5 system-ui,-apple-system,'Segoe UI',Roboto,sans-serif}
main{max-width:60rem;margin:0 auto;padding:1.5rem 1rem 3rem}
h1{font-size:1.15rem;font-weight:600;margin:0;color:var(--soft)}
h2{font-size:1.05rem;margin:2.2rem 0 .6rem}
.verdict{font-size:1.6rem;font-weight:700;line-height:1.25;margin:.3rem 0 .4rem;overflow-wrap:anywhere}
.good{color:var(--good)}.bad{color:var(--bad)}.odd{color:var(--odd)}
.soft{color:var(--soft)}
.cards{display:grid;grid-template-columns:repeat(auto-fit,minmax(11rem,1fr));gap:.8rem;margin:1.2rem 0}
.card{background:var(--card);border:1px solid var(--line);border-radius:.5rem;padding:.8rem 1rem}
.card b{display:block;font-size:1.7rem;line-height:1.2;font-variant-numeric:tabular-nums}
.card span{color:var(--soft);font-size:.85rem}
.wide{overflow-x:auto;background:var(--card);border:1px solid var(--line);border-radius:.5rem}
table{border-collapse:collapse;width:100%;font-size:.92rem}
td,th{padding:.45rem .8rem;text-align:left;border-top:1px solid var(--line);vertical-align:top}
tr:first-child>*{border-top:0}
th{color:var(--soft);font-weight:500}
td.n{text-align:right;font-variant-numeric:tabular-nums;white-space:nowrap}
th.n{text-align:right}
.n{width:1%}
@media(max-width:32rem){td,th{padding:.4rem .5rem}table{font-size:.84rem}}
svg{display:block;width:100%;min-width:30rem;height:auto}
svg text{fill:var(--soft);font-size:11px;font-family:inherit}
blockquote{margin:1rem 0;padding:.2rem 0 .2rem 1rem;border-left:3px solid var(--line);color:var(--soft)}
.key{display:flex;flex-wrap:wrap;gap:.3rem 1.2rem;font-size:.85rem;color:var(--soft);margin:.5rem 0 0}
.key i{display:inline-block;width:.75rem;height:.75rem;border-radius:2px;margin-right:.35rem;vertical-align:-1px}
";

/// Makes text safe inside the page.
fn safe(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// The whole page.
pub fn page(report: &Report) -> String {
    let class = match report.verdict {
        Verdict::Pass => "good",
        Verdict::Fail => "bad",
        Verdict::Aborted | Verdict::Void => "odd",
    };
    let mut page = format!(
        "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width,initial-scale=1\">\
         <meta name=\"color-scheme\" content=\"light dark\"><title>Drill {name}: {verdict}</title>\
         <style>{STYLE}</style></head><body><main><h1>Drill {name}</h1>\
         <p class=\"verdict\"><span class=\"{class}\">{verdict}</span>: {headline}</p>\
         <p class=\"soft\">{subtitle}</p>",
        name = safe(&report.name),
        verdict = report.verdict,
        headline = safe(&headline(report)),
        subtitle = safe(&subtitle(report)),
    );
    page += &cards(report);
    page += &format!("<blockquote>{}</blockquote>", safe(&report.hypothesis));
    page += "<h2>Timeline</h2>";
    page += &chart(report);
    page += &sections(report).iter().map(table).collect::<String>();
    page + "</main></body></html>\n"
}

fn cards(report: &Report) -> String {
    let rpo = &report.measured.rpo;
    let (acked, missing) = (rpo.acked, rpo.missing);
    let mut cards = String::from("<div class=\"cards\">");
    let mut card = |value: String, what: String, met: bool| {
        let class = if met { "good" } else { "bad" };
        cards +=
            &format!("<div class=\"card\"><b class=\"{class}\">{}</b><span>{}</span></div>", safe(&value), safe(&what));
    };
    // The most telling goal is the p99 where there is one, else the first; then one more.
    let goals = &report.measured.goals;
    let telling = goals.iter().find(|check| check.stat == Statistic::P99).or(goals.first());
    for check in telling.into_iter().chain(goals.iter().filter(|check| Some(*check) != telling).take(1)) {
        let value = check.value.map_or_else(|| "–".to_owned(), |value| quantity(value, &check.unit));
        let goal = quantity(check.goal, &check.unit);
        card(value, format!("{} {}, goal {goal}", figure_label(&check.figure), check.stat.name()), check.met);
    }
    card(missing.to_string(), format!("of {acked} acknowledged writes lost, goal 0"), rpo.kept());
    let rate = &report.measured.canary;
    let enough = report.verdict != Verdict::Void;
    card(format!("{:.0}/s", rate.writes_per_s), format!("canary writes, minimum {:.0}/s", rate.floor_per_s), enough);
    cards + "</div>"
}

const WIDTH: f64 = 720.0;
const LEFT: f64 = 44.0;
const TOP: f64 = 26.0;
const HEIGHT: f64 = 150.0;

/// Acknowledged writes over time, with what was done and what happened.
fn chart(report: &Report) -> String {
    let counts = &report.measured.writes_each_half_second;
    // The last half second is not a whole one.
    let rates: Vec<f64> = counts[..counts.len().saturating_sub(1)].iter().map(|count| *count as f64 * 2.0).collect();
    let last = report.timeline.iter().map(|event| event.t).fold(0.0, f64::max);
    let span = (rates.len() as f64 / 2.0).max(last).max(1.0);
    let top = rates.iter().copied().fold(10.0, f64::max) * 1.1;
    let x = |t: f64| LEFT + t / span * (WIDTH - LEFT - 8.0);
    let y = |rate: f64| TOP + HEIGHT - rate / top * HEIGHT;
    let mut svg = format!(
        "<div class=\"wide\"><svg viewBox=\"0 0 {WIDTH} {}\" role=\"img\" aria-label=\"Acknowledged writes a second over time\">",
        TOP + HEIGHT + 26.0
    );
    for share in [0.0, 0.5, 1.0] {
        let rate = (top / 1.1 * share).round();
        svg += &format!(
            "<line x1=\"{LEFT}\" x2=\"{:.0}\" y1=\"{y:.1}\" y2=\"{y:.1}\" stroke=\"var(--line)\"/><text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{rate:.0}</text>",
            WIDTH - 8.0,
            LEFT - 6.0,
            y(rate) + 4.0,
            y = y(rate),
        );
    }
    svg += &format!("<text x=\"{LEFT}\" y=\"14\">acknowledged writes per second</text>");
    for (from, to) in broken(report, span) {
        svg += &format!(
            "<rect x=\"{:.1}\" y=\"{TOP}\" width=\"{:.1}\" height=\"{HEIGHT}\" fill=\"var(--fault)\" opacity=\".12\"/>",
            x(from),
            (x(to) - x(from)).max(1.0)
        );
    }
    let points: String = rates
        .iter()
        .enumerate()
        .map(|(index, rate)| format!("{:.1},{:.1} ", x(index as f64 / 2.0 + 0.25), y(*rate)))
        .collect();
    svg += &format!(
        "<polyline points=\"{points}\" fill=\"none\" stroke=\"var(--bar)\" stroke-width=\"1.6\" stroke-linejoin=\"round\"/>"
    );
    for event in &report.timeline {
        let colour = match event.kind.as_str() {
            "injected" => "fault",
            "leader" => "lead",
            "recovered" => "heal",
            "aborted" => "fault",
            _ => continue,
        };
        svg += &format!(
            "<line x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"{TOP}\" y2=\"{:.0}\" stroke=\"var(--{colour})\"><title>{:.3} s: {}</title></line>",
            TOP + HEIGHT,
            event.t,
            safe(&event.ev),
            x = x(event.t),
        );
    }
    let step =
        [1.0, 2.0, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0].into_iter().find(|step| span / step <= 10.0).unwrap_or(600.0);
    let mut at = 0.0;
    while at <= span {
        svg += &format!(
            "<text x=\"{:.1}\" y=\"{:.0}\" text-anchor=\"middle\">{at:.0} s</text>",
            x(at),
            TOP + HEIGHT + 17.0
        );
        at += step;
    }
    svg + "</svg></div><p class=\"key\"><span><i style=\"background:var(--fault);opacity:.35\"></i>fault active</span>\
           <span><i style=\"background:var(--fault)\"></i>fault injected</span><span><i style=\"background:var(--lead)\"></i>new leader</span>\
           <span><i style=\"background:var(--heal)\"></i>writes recovered</span></p>"
}

/// From each fault to its healing.
fn broken(report: &Report, end: f64) -> Vec<(f64, f64)> {
    let mut spans: Vec<(f64, f64)> = Vec::new();
    let mut open: Option<f64> = None;
    for event in &report.timeline {
        match event.kind.as_str() {
            "injected" => open = open.or(Some(event.t)),
            "healed" | "well" => spans.extend(open.take().map(|from| (from, event.t))),
            _ => {}
        }
    }
    // What has no healing of its own ends with its recovery.
    match report.timeline.iter().any(|event| event.kind == "healed" || event.kind == "well") {
        true => spans.extend(open.map(|from| (from, end))),
        false => spans.clear(),
    }
    spans
}

fn table(Section { title, head, rows, remark }: &Section) -> String {
    let cell = |text: &String| {
        let class = match text.as_str() {
            "met" => " class=\"good\"",
            "MISSED" => " class=\"bad\"",
            text if text.starts_with(|first: char| first.is_ascii_digit() || "+-".contains(first)) => " class=\"n\"",
            _ => "",
        };
        format!("<td{class}>{}</td>", safe(text))
    };
    let line = |cells: String| format!("<tr>{cells}</tr>");
    let head = line(head.iter().map(|name| format!("<th>{name}</th>")).collect());
    let body: String = rows.iter().map(|row| line(row.iter().map(cell).collect())).collect();
    let table = format!("<div class=\"wide\"><table>{head}{body}</table></div>");
    let table = match rows.len() {
        0..=12 => table,
        many => format!("<details><summary>{many} rows</summary>{table}</details>"),
    };
    format!("<h2>{}</h2>{table}<p class=\"soft\">{}</p>", safe(title), safe(remark))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::report::sample;

    #[test]
    fn a_page_stands_alone_and_escapes() {
        let mut report = sample();
        report.operator = "<script>alert(1)</script>".into();
        let page = page(&report);
        assert!(!page.contains("<script") && page.contains("&lt;script&gt;"));
        for outside in ["http://", "https://", "src=", "href=", "url(", "@import"] {
            assert!(!page.contains(outside), "{outside}");
        }
        assert!(page.contains("prefers-color-scheme:dark") && page.contains("width=device-width"));
        assert!(page.contains("<svg") && page.contains("PASS") && page.contains("<polyline"));
    }
}
