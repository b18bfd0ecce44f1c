//! A few rounds of torture; `make torture` runs hundreds, failpoints, and the report on the goals.
//!
//! Real members are killed, frozen and all killed at once, in an order that the seed decides, while test clients write,
//! read and register. Then every acknowledged write must be there, at every member, and no one-use key used twice.
//! Other tests share the machine, so the times are not judged.

use chaos_tests::{
    programs,
    torture::{
        failpoints::{self, FailpointAction},
        kills::{self, KillRequest},
        report::{Report, Verdict},
    },
};
use test_support::{first_seed, skip};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_acknowledged_is_lost() {
    let seed = first_seed();
    let mut report = Report::begin(&world::real::world(), seed, "hsraft".into(), "debug");
    let options = KillRequest { rounds: 5, seed, program: None, enough: 1 };
    kills::run(&options, &mut report).await.unwrap();
    report_skips("nothing_acknowledged_is_lost", &report);
    assert!(report.holds(), "{}", report.to_text());
}

/// A dozen of the hundred and more visits that `make torture` makes; which ones the seed decides.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_come_back_from_failpoints() {
    let seed = first_seed();
    let mut report = Report::begin(&world::real::world(), seed, "hsraft".into(), "debug");
    let program = programs::hsraft().unwrap();
    let actions = &[FailpointAction::Abort, FailpointAction::Return];
    let options = failpoints::FailpointRequest { seed, program: &program, actions, filter: "", visits: 12 };
    failpoints::run(&options, &mut report).await.unwrap();
    report_skips("members_come_back_from_failpoints", &report);
    assert!(report.holds(), "{}", report.to_text());
}

/// A report also holds when measurements were not possible.
fn report_skips(test: &str, report: &Report) {
    for figure in report.figures.iter().filter(|figure| figure.verdict == Verdict::Skip) {
        skip(test, &figure.because.join("; "));
    }
}
