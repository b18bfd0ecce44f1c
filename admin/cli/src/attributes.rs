//! `nodes attributes`: the posture attributes of a node.

use std::time::Duration;

use api::{Empty, client::escape, posture::NodePosture, problem::Problem};
use clap::{Args, Subcommand};
use policy::AttributeValue;
use serde_json::json;

use super::{
    context::CommandContext,
    duration,
    table::{Table, lines, moment},
};

/// What can be done with attributes.
#[derive(Debug, Subcommand)]
pub enum AttributeCommand {
    /// List the attributes of a node, and the postures that it meets
    #[command(aliases = ["ls", "show"], after_help = "Example:\n  hsraft nodes attributes list laptop")]
    List {
        /// Id or name of the node
        node: String,
    },
    /// Set a custom attribute of a node
    #[command(
        after_help = "Examples:\n  hsraft nodes attributes set laptop custom:managed true\n  hsraft nodes attributes set laptop custom:oncall true --expiration 1h --comment 'incident 42'\n  hsraft nodes attributes set laptop custom:building 7 --text"
    )]
    Set {
        #[command(flatten)]
        attribute: AttributeName,
        /// Value of the attribute: true, false, a whole number or text
        #[arg(allow_negative_numbers = true)]
        value: String,
        /// Store the value as text, even if it looks like a number, true or false
        #[arg(long)]
        text: bool,
        /// Remove the attribute after this time, such as 1h or 30d [default: never]
        #[arg(short, long, alias = "expiry", value_parser = duration::parse, value_name = "DURATION")]
        expiration: Option<Duration>,
        /// Reason for the change, for the audit log
        #[arg(long, value_name = "TEXT")]
        comment: Option<String>,
    },
    /// Delete a custom attribute of a node
    #[command(alias = "del", after_help = "Example:\n  hsraft nodes attributes delete laptop custom:oncall")]
    Delete(AttributeName),
}

/// Which attribute of which node.
#[derive(Args, Debug)]
pub struct AttributeName {
    /// Id or name of the node
    node: String,
    /// Name of the attribute, such as custom:managed
    name: String,
}

impl AttributeName {
    fn path(&self) -> String {
        format!("/api/v2/device/{}/attributes/{}", escape(&self.node), escape(&self.name))
    }
}

pub async fn run(command: AttributeCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match command {
        AttributeCommand::List { node } => {
            let posture: NodePosture = ctx.client.get(&format!("/api/v1/node/{}/posture", escape(&node))).await?;
            ctx.output.show_native(&posture, || tables(&posture))
        }
        AttributeCommand::Set { attribute, value, text, expiration, comment } => {
            let value = if text { AttributeValue::Text(value) } else { parse_value(value) };
            let expiry = expiration.map(|span| ctx.now.after(span));
            let request = json!({ "value": value, "expiry": expiry.map(|at| at.to_string()), "comment": comment });
            ctx.client.post::<Empty>(&attribute.path(), request).await?;
            let until = moment(expiry).map(|at| format!(" until {at} UTC")).unwrap_or_default();
            ctx.output.done(&format!("{} is {}{until}", attribute.name, literal(&value)))
        }
        AttributeCommand::Delete(attribute) => {
            ctx.client.delete::<Empty>(&attribute.path()).await?;
            ctx.output.done("Attribute deleted")
        }
    }
}

/// Only what is printed the same way again is a number, so that a serial number such as `007` keeps its zeros.
fn parse_value(text: String) -> AttributeValue {
    match (text.parse::<bool>(), text.parse::<i64>()) {
        (Ok(flag), _) => AttributeValue::Bool(flag),
        (_, Ok(number)) if number.to_string() == text => AttributeValue::Number(number),
        _ => AttributeValue::Text(text),
    }
}

/// As a condition of a posture writes it: a policy tells `7` from `'7'`.
fn literal(value: &AttributeValue) -> String {
    match value {
        AttributeValue::Bool(flag) => flag.to_string(),
        AttributeValue::Number(number) => number.to_string(),
        AttributeValue::Text(text) => format!("'{text}'"),
    }
}

fn tables(NodePosture { attributes, postures }: &NodePosture) -> String {
    let mut table = Table::new(["Attribute", "Value", "Expiration", "Comment"]);
    for it in attributes {
        table.row([it.name.clone(), literal(&it.value), moment(it.expiry).unwrap_or_default(), it.comment.clone()]);
    }
    if postures.is_empty() {
        return table.render();
    }
    let mut results = Table::new(["Posture", "Met", "Failed conditions"]);
    for it in postures {
        results.row([it.name.clone(), if it.met { "yes" } else { "no" }.into(), lines(&it.failed_conditions)]);
    }
    format!("{}\n{}", table.render(), results.render())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_text_unless_it_is_exactly_a_boolean_or_a_number() {
        for text in ["true", "false", "7", "-7", "0"] {
            assert_eq!(literal(&parse_value(text.into())), text);
        }
        for text in ["True", "007", "+7", "-0", "1.5", "", "gold", "99999999999999999999"] {
            assert_eq!(parse_value(text.into()), AttributeValue::Text(text.into()));
        }
    }
}
