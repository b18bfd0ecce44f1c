//! Rules as an answer shows them: with their lines, and with the values by which a node fails their postures.

use api::policy::{FailedCondition, FailedPosture, MatchedRule};
use policy::{AttributeValue, Policy, PostureAttributes, PostureFailure, RuleExplanation};
use state_machine::{Node, State};

/// Where the lines of the policy end.
pub(super) struct Lines(Vec<usize>);

impl Lines {
    pub fn of(state: &State) -> Lines {
        Lines(state.policy_in_force().map_or("", Policy::text).match_indices('\n').map(|(at, _)| at).collect())
    }

    /// 0 for the rule that a policy without rules has.
    pub fn of_rule(&self, rule: &RuleExplanation) -> usize {
        if rule.rule.contains('[') { self.0.partition_point(|end| *end < rule.at as usize) + 1 } else { 0 }
    }
}

pub(super) fn located(state: &State, rules: Vec<RuleExplanation>, source: Option<&Node>) -> Vec<MatchedRule> {
    let lines = Lines::of(state);
    let attributes = source.map(|node| state.posture_attributes(node)).unwrap_or_default();
    let locate = |rule: RuleExplanation| MatchedRule {
        line: lines.of_rule(&rule),
        rule: rule.rule,
        shown: rule.shown,
        misses: rule.misses.into_iter().map(ToOwned::to_owned).collect(),
        postures: rule.posture_failures.into_iter().map(|failure| with_values(failure, &attributes)).collect(),
    };
    rules.into_iter().map(locate).collect()
}

fn with_values(failure: PostureFailure, attributes: &PostureAttributes) -> FailedPosture {
    let with_value = |condition: String| {
        let name = condition.trim_start().split(|c: char| c.is_whitespace() || "=!<>".contains(c)).next();
        let actual = name.and_then(|name| attributes.get(name)).map(|value| match value {
            AttributeValue::Text(text) => format!("'{text}'"),
            other => other.to_string(),
        });
        FailedCondition { condition, actual }
    };
    let conditions = failure.conditions.into_iter().map(with_value).collect();
    FailedPosture { posture: failure.posture, message: failure.message, conditions }
}
