//! `history`: what happened to the cluster, and the flags that select a range of time.

use api::{client::escape, cluster::History, problem::Problem};
use clap::Args;
use state_machine::{MessageLanguage, Severity, Timestamp, codes};

use super::{
    context::CommandContext,
    duration,
    table::{Table, moment, span},
};

/// `--since` and `--until`.
#[derive(Args, Debug, Default)]
pub struct TimeRange {
    /// Start of the range: a duration before now such as 12h, or a time such as 2027-01-05T02:00:00+08:00
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// End of the range, in the same form
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
}

impl TimeRange {
    /// Parameters to append to a query.
    pub fn query(&self, now: Timestamp) -> Result<String, Problem> {
        let parameter = |(name, text): (&str, &Option<String>)| {
            let Some(text) = text else { return Ok(String::new()) };
            let ago = || duration::parse(text).ok().map(|ago| Timestamp(now.0.saturating_sub(ago.as_millis() as u64)));
            let wrong = || {
                format!("--{name} is {text:?}; use a duration such as 12h, or a time such as 2027-01-05T02:00:00+08:00")
            };
            let time = Timestamp::parse(text).or_else(ago).ok_or_else(|| Problem::of(&codes::SPAN_WRONG, wrong()))?;
            Ok(format!("&{name}={}", escape(&time.to_string())))
        };
        [("since", &self.since), ("until", &self.until)].into_iter().map(parameter).collect()
    }
}

/// `history`.
#[derive(Args, Debug)]
pub struct HistoryArgs {
    #[command(flatten)]
    time: TimeRange,
    /// Show only this member, node or other object, by name
    #[arg(long, value_name = "NAME")]
    subject: Option<String>,
    /// Show only findings with this code, such as member_unreachable or node_offline
    #[arg(long)]
    code: Option<String>,
    /// Lowest severity to show
    #[arg(long, value_parser = Severity::ALL.map(Severity::name))]
    severity: Option<String>,
    /// Number of entries to show; the latest are shown
    #[arg(short = 'n', long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    lines: u64,
}

pub async fn run(args: HistoryArgs, ctx: &CommandContext) -> Result<(), Problem> {
    let filters = [("subject", args.subject), ("code", args.code), ("severity", args.severity)].into_iter();
    let filters: String = filters.filter_map(|(name, value)| Some(format!("&{name}={}", escape(&value?)))).collect();
    let path = format!("/api/v1/cluster/history?limit={}{}{filters}", args.lines, args.time.query(ctx.now)?);
    let history: History = ctx.client.get(&path).await?;
    ctx.output.show_native(&history, || table(&history, ctx.output.language.into()).render())?;
    if history.omitted > 0 {
        ctx.output
            .notice(&format!("{} earlier entries are not shown; raise --lines, or pass --until", history.omitted));
    }
    Ok(())
}

fn table(history: &History, language: MessageLanguage) -> Table {
    let mut table = Table::new(["Began", "Ended", "Duration", "Leader", "Severity", "Code", "What"])
        .optional(&["Code", "Ended", "Severity"]);
    for entry in &history.entries {
        table.row([
            moment(entry.began).unwrap_or_default(),
            moment(entry.ended).unwrap_or_else(|| "-".into()),
            span(entry.seconds * 1000) + if entry.ended.is_none() { "+" } else { "" },
            if entry.leaders.is_empty() { "-".into() } else { entry.leaders.join(", ") },
            entry.finding.severity.name().to_owned(),
            entry.finding.code.clone(),
            entry.finding.summary_in(language).to_owned(),
        ]);
    }
    table
}
