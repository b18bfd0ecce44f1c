//! Cuts one member off. The faults are injected at the others, so the member itself knows of no drill.

use anyhow::Result;
use http::Method;
use serde_json::json;

use super::ProcessCluster;

const DRILL: &str = "/api/v1/cluster/drill";

impl ProcessCluster {
    pub async fn cut_off(&self, victim: usize) -> Result<()> {
        let fault = json!({ "kind": "cut", "forMs": 59_000, "members": [self.members[victim].name] });
        for (path, body) in
            [(DRILL.to_owned(), json!({ "id": "cut", "forSecs": 60 })), (format!("{DRILL}/cut/faults"), fault)]
        {
            for other in (0..self.members.len()).filter(|member| *member != victim) {
                self.ask_only(other, Method::POST, &path, Some(&body)).await?;
            }
        }
        Ok(())
    }

    pub async fn reconnect(&self, victim: usize) -> Result<()> {
        for other in (0..self.members.len()).filter(|member| *member != victim) {
            self.ask_only(other, Method::DELETE, DRILL, None).await?;
        }
        Ok(())
    }
}
