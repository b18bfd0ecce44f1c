//! `diagnose`: checks a connection with its clients.

use std::time::Duration;

use api::{
    diagnosis::{ConnectionCheck, ConnectionDiagnosis, ConnectionFinding, FindingStatus},
    problem::{Problem, exit},
};
use clap::Args;
use serde_json::json;

use crate::{
    context::CommandContext,
    policy::why_text,
    table::{Table, lines},
};

#[derive(Args, Debug)]
pub struct DiagnoseArgs {
    /// Node that opens the connection
    #[arg(value_name = "SRC")]
    source: String,
    /// Node, address, service, or domain of an app connector; optionally with :PORT
    #[arg(value_name = "DST[:PORT]")]
    destination: String,
    /// Protocol: tcp, udp, icmp or a number [default: tcp or udp]
    #[arg(long)]
    proto: Option<String>,
}

/// Returns the exit code.
pub async fn run(args: DiagnoseArgs, ctx: &CommandContext) -> Result<i32, Problem> {
    let client = ctx.client.allowing(Duration::from_secs(20));
    let call = client
        .post("/api/v1/cluster/diagnose", json!({ "src": args.source, "dst": args.destination, "proto": args.proto }));
    let diagnosis: ConnectionDiagnosis = ctx.with_progress("Waiting for the nodes, up to 15 s...", call).await?;
    ctx.output.show_native(&diagnosis, || text(&diagnosis))?;
    Ok(match diagnosis.findings.get(diagnosis.conclusion).map(|it| it.status) {
        Some(FindingStatus::Ok | FindingStatus::Warning) => exit::OK,
        _ => exit::FAILED,
    })
}

fn text(diagnosis: &ConnectionDiagnosis) -> String {
    let (mut table, mut end) = (Table::new(["Check", "Result", "Finding"]), String::new());
    for (index, finding) in diagnosis.findings.iter().enumerate() {
        let (result, title) = match finding.status {
            FindingStatus::Ok => ("ok", "No problem found"),
            FindingStatus::Warning => ("warning", "Warning"),
            FindingStatus::Failed => ("FAILED", "Cause"),
            FindingStatus::NotChecked => ("not checked", "No conclusion"),
        };
        let mut cell = vec![finding.text.clone()];
        if index == diagnosis.conclusion {
            let has_rules =
                finding.check == ConnectionCheck::Policy || ["noRoute", "notServed"].contains(&&*finding.code);
            end.extend(diagnosis.policy.iter().filter(|_| has_rules).map(|rules| format!("\n{}", why_text(rules))));
            end += &format!("\n{title}: {}\n", finding.text);
            end.extend(remedy(finding).map(|remedy| format!("Remedy: {remedy}\n")));
        } else {
            cell.extend(remedy(finding));
        }
        table.row([format!("{:?}", finding.check), result.to_owned(), lines(&cell)]);
    }
    table.render() + &end
}

fn remedy(ConnectionFinding { remedy, command, .. }: &ConnectionFinding) -> Option<String> {
    (!remedy.is_empty()).then(|| if command.is_empty() { remedy.clone() } else { format!("{remedy}: {command}") })
}
