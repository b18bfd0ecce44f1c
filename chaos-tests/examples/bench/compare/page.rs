//! Writes results into the manual, between `<!-- bench: NAME -->` and the next `<!-- end -->`.

use std::path::Path;

use anyhow::{Context, Result};
use plotters::prelude::{
    BLACK, ChartBuilder, Color, IntoDrawingArea, LineSeries, PathElement, RGBColor, SVGBackend, SeriesLabelPosition,
    WHITE,
};
use tokio::process::Command;

use crate::{table::ResultTable, usage::read_text};

const END: &str = "<!-- end -->";
const POINTS: usize = 100;

/// The sentence below each table.
pub async fn conditions(baseline: &Path) -> Result<String> {
    let output = Command::new(baseline).arg("--version").output().await;
    let version = String::from_utf8(output.with_context(|| format!("cannot run {}", baseline.display()))?.stdout)?;
    let processors = read_text(Path::new("/proc/cpuinfo")).unwrap_or_default();
    let field = |name: &str| processors.lines().find_map(|line| Some(line.strip_prefix(name)?.split_once(": ")?.1));
    let (model, family) = (field("model name").unwrap_or(std::env::consts::ARCH), field("cpu family"));
    let family = family.map(|it| format!(", family {it}")).unwrap_or_default();
    Ok(format!("In parentheses: {}. Processor: {model}{family}.", version.trim()))
}

pub fn with_table(page: &str, name: &str, table: &str) -> Result<String> {
    let mark = format!("<!-- bench: {name} -->\n");
    let (before, rest) = page.split_once(&mark).with_context(|| format!("the page lacks the line {mark}"))?;
    let (_, after) = rest.split_once(END).with_context(|| format!("the page lacks {END} after {mark}"))?;
    Ok(format!("{before}{mark}{table}{END}{after}"))
}

pub fn update(path: &Path, name: &str, table: &str, results: [&ResultTable; 2]) -> Result<()> {
    let disk = world::real::world().disk;
    let page = read_text(path).with_context(|| format!("cannot read {}", path.display()))?;
    disk.write(path, with_table(&page, name, table)?.as_bytes())?;
    if name == "failover" {
        disk.write(&path.with_file_name("../images/failover.svg"), plot(results)?.as_bytes())?;
    }
    Ok(())
}

/// Clients that have a map over time, in the last run.
fn plot([old, new]: [&ResultTable; 2]) -> Result<String> {
    let [old, new] = [old, new].map(|table| table.runs.last().cloned().unwrap_or_default());
    let secs = old.map_secs.iter().chain(&new.map_secs).fold(1.0, |most, secs| secs.max(most));
    // On an axis of integers, plotters overflows when it is asked for no light lines.
    let clients = old.map_secs.len().max(new.map_secs.len()) as f64;
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, (720, 340)).into_drawing_area();
        area.fill(&WHITE)?;
        let mut chart = ChartBuilder::on(&area);
        chart.caption(&new.name, ("sans-serif", 18)).margin(12).x_label_area_size(44).y_label_area_size(64);
        let mut chart = chart.build_cartesian_2d(0.0..secs, 0.0..clients)?;
        chart
            .configure_mesh()
            .max_light_lines(0)
            .label_style(("sans-serif", 15))
            .x_label_formatter(&|secs| format!("{secs:.0}"))
            .y_label_formatter(&|clients| format!("{clients:.0}"))
            .x_desc("Seconds after the leader's death")
            .y_desc("Clients that have a new map")
            .draw()?;
        for (run, label, color) in
            [(&old, "Baseline", RGBColor(140, 140, 140)), (&new, "This version", RGBColor(20, 90, 200))]
        {
            let points =
                run.map_secs.iter().copied().zip((1_u32..).map(f64::from)).step_by(run.map_secs.len() / POINTS + 1);
            let line = chart.draw_series(LineSeries::new(points, color.stroke_width(2)))?;
            line.label(label).legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], color.stroke_width(2)));
        }
        let mut legend = chart.configure_series_labels();
        legend.position(SeriesLabelPosition::LowerRight).label_font(("sans-serif", 15));
        legend.background_style(WHITE).border_style(BLACK).draw()?;
        area.present()?;
    }
    Ok(svg)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plot_has_both_programs_and_reaches_the_last_client() {
        let [old, new] = [0.04, 0.03].map(|secs_each| {
            let mut table = ResultTable::default();
            table.begin_run("10,000 nodes".into());
            table.runs[0].map_secs = (0..3_000).map(|client| f64::from(client) * secs_each).collect();
            table
        });
        let svg = plot([&old, &new]).unwrap();
        for label in ["10,000 nodes", "Baseline", "This version", "3000"] {
            assert!(svg.lines().any(|line| line == label), "{label}: {svg}");
        }
    }
}
