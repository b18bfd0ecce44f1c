//! The test writes of drills. They are replicated and backed up like any row, but are no part of the tailnet.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{changed, check_text, invalid};
use crate::{
    model::Timestamp,
    outcome::{CommandResult, ObjectKind},
    reason,
    state::State,
};

const TEXT_BYTES_MAX: usize = 64;
const WRITERS_MAX: usize = 8_192;
/// Each outage of a run can leave a gap.
const RANGES_MAX: usize = 8_192;
/// The next drill deletes what one that was killed has left.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

/// One test client of a drill.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillWriter {
    drill: String,
    number: u32,
    /// What it has written, as sorted inclusive ranges.
    serials: Vec<(u32, u32)>,
    written_at: Timestamp,
}

impl DrillWriter {
    /// Stands for the id of a drill.
    pub fn tag(drill: &str) -> u32 {
        u32::from_be_bytes(*Sha256::digest(drill).first_chunk().expect("32 bytes have a first 4"))
    }
}

impl State {
    /// All test writes: the drill's tag, the writer, and the first and last of consecutive serials.
    pub fn drill_writes(&self) -> impl Iterator<Item = [u32; 4]> {
        self.tables.drill_writers.values().flat_map(|row| {
            let tag = DrillWriter::tag(&row.drill);
            row.serials.iter().map(move |&(first, last)| [tag, row.number, first, last])
        })
    }

    pub(super) fn drill_write(&mut self, drill: String, number: u32, serial: u32) -> CommandResult {
        check_text(ObjectKind::Drill, "id", &drill, TEXT_BYTES_MAX)?;
        let (key, table) = (format!("{drill}/{number}"), &self.tables.drill_writers);
        let mut serials = table.get(&key).map(|row| row.serials.clone()).unwrap_or_default();
        if serials.len() >= RANGES_MAX || (serials.is_empty() && table.len() >= WRITERS_MAX) {
            return Err(invalid(ObjectKind::Drill, reason::too_many_test_writes()));
        }
        serials.push((serial, serial));
        serials.sort_unstable();
        serials.dedup_by(|next, earlier| {
            let touches = next.0 <= earlier.1.saturating_add(1);
            if touches {
                earlier.1 = earlier.1.max(next.1);
            }
            touches
        });
        let row = DrillWriter { drill, number, serials, written_at: self.now() };
        self.tables.drill_writers.insert(key, Arc::new(row));
        changed(1)
    }

    pub(super) fn record_drill(&mut self, drill: &str, verdict: &str) -> CommandResult {
        check_text(ObjectKind::Drill, "id", drill, TEXT_BYTES_MAX)?;
        check_text(ObjectKind::Drill, "verdict", verdict, TEXT_BYTES_MAX)?;
        for (key, row) in self.tables.drill_writers.clone() {
            if row.drill == drill || self.now().since(row.written_at) > ABANDONED_AFTER {
                self.tables.drill_writers.remove(&key);
            }
        }
        changed(1)
    }
}
