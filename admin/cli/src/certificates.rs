//! `cert`, `key`: certificates of members and client ports, and the keys that encrypt secrets.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    certificates::{
        CertificateStatus, DataKeyRotationReply, RenewReply, SealingKeyRotationReply, SetClientCertificateReply,
    },
    files,
    problem::Problem,
};
use clap::{Args, Subcommand};
use serde_json::json;
use state_machine::codes;

use super::{
    context::CommandContext,
    duration,
    table::{Table, moment},
};

/// What can be done with certificates.
#[derive(Debug, Subcommand)]
pub enum CertCommand {
    /// Show the member, CA and server certificates and when they expire
    #[command(alias = "list", after_help = "Example:\n  hsraft cluster cert status -o json | jq '.members[].daysLeft'")]
    Status,
    /// Renew a member's certificate now; members renew automatically after two-thirds of the lifetime
    #[command(after_help = "Example:\n  hsraft cluster cert renew hs2")]
    Renew {
        /// Name or id of the member [default: the member that responds]
        member: Option<String>,
    },
    /// Set the certificate that all members serve to clients
    #[command(after_help = "Example:\n  hsraft cluster cert set --cert fullchain.pem --key privkey.pem")]
    Set {
        /// Certificate chain file (PEM)
        #[arg(long, value_name = "FILE")]
        cert: PathBuf,
        /// Private key file (PEM)
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
    },
    /// Rotate the cluster CA without downtime; run the command again to keep waiting
    #[command(after_help = "Example:\n  hsraft cluster cert rotate-ca --wait 5m")]
    RotateCa(RotateArgs),
}

/// `cert rotate-ca`.
#[derive(Args, Debug)]
pub struct RotateArgs {
    /// How long to wait for all members; the rotation continues after the timeout
    #[arg(long, default_value = "1m", value_parser = duration::parse)]
    wait: Duration,
}

/// What can be done with data keys.
#[derive(Debug, Subcommand)]
pub enum DataKeyCommand {
    /// Rotate the data key and re-encrypt all cluster secrets without downtime
    #[command(after_help = "Example:\n  hsraft key rotate\n  hsraft key rotate --sealing-key")]
    Rotate {
        /// Also rotate the sealing key on every member and the recovery key, which is shown only once
        #[arg(long)]
        sealing_key: bool,
    },
    /// Copy the sealing key to its configured path so that the local member can start
    #[command(
        after_help = "Example:\n  hsraft key unlock /mnt/usb/sealing.key --config /etc/hsraft/config.yaml && systemctl start hsraft"
    )]
    Unlock {
        /// A member's `sealing.key` file, or a copy of it
        file: PathBuf,
        /// Destination path [default: cluster.sealing_key_path in the configuration]
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
    },
}

/// Polling interval of `cert rotate-ca --wait`.
const LOOKS: Duration = Duration::from_millis(300);

/// `cert …`.
pub async fn cert(word: CertCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        CertCommand::Status => {
            let status = look(ctx).await?;
            ctx.output.show_native(&status, || page(&status))
        }
        CertCommand::Renew { member } => {
            let request = json!({ "member": member.unwrap_or_default() });
            let renewed: RenewReply = ctx.client.post("/api/v1/cluster/certificates/renew", request).await?;
            let until = moment(renewed.not_after).unwrap_or_default();
            ctx.output.done(&format!("{} now uses certificate {}, valid until {until}", renewed.member, renewed.serial))
        }
        CertCommand::Set { cert, key } => {
            let (chain, key) = (pem(&cert)?, pem(&key)?);
            let taken = give(&chain, &key, ctx).await?;
            let until = moment(taken.not_after).unwrap_or_default();
            ctx.output.done(&format!("All members now serve the certificate for {}, valid until {until}", taken.name))
        }
        CertCommand::RotateCa(args) => rotate(args, ctx).await,
    }
}

/// Reads a file that the user named.
pub fn pem(path: &Path) -> Result<String, Problem> {
    let shown = path.display();
    match files::read(path) {
        Ok(Some(text)) => Ok(text),
        Ok(None) => Err(Problem::of(&codes::FILE_MISSING, format!("the file {shown} does not exist; check the path"))),
        Err(error) => Err(Problem::of(&codes::FILE_UNREADABLE, format!("cannot read {shown}: {error}"))),
    }
}

/// Sets the certificate of the client ports for all members.
pub async fn give(chain: &str, key: &str, ctx: &CommandContext) -> Result<SetClientCertificateReply, Problem> {
    ctx.client.post("/api/v1/cluster/certificates/client", json!({ "chain": chain, "key": key })).await
}

/// `key …`.
pub async fn key(word: DataKeyCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        DataKeyCommand::Rotate { sealing_key: true } => {
            let question = "Rotate the sealing key on all members? Copies of the old key will not decrypt new backups, \
                            and you must save the new recovery key.";
            if !ctx.require_confirmation(question)? {
                return super::users::declined(ctx, "Nothing was changed");
            }
            let done: SealingKeyRotationReply =
                ctx.client.post("/api/v1/cluster/secrets/sealing-key", json!({})).await?;
            ctx.output.text(&done.recovery_key)?;
            ctx.output.notice(&format!(
                "This is the new recovery key. Store it in a safe place, then run: hsraft key recovery confirm \
                 hsrk1-…\n{} secrets are encrypted with data key {} and a new sealing key, which every member has. \
                 The old sealing.key and the old recovery key decrypt only earlier backups. Wherever you keep a copy \
                 of an old key, store the new key as well.",
                done.secrets, done.data_key
            ));
            Ok(())
        }
        DataKeyCommand::Rotate { sealing_key: false } => {
            let done: DataKeyRotationReply = ctx.client.post("/api/v1/cluster/secrets/reseal", json!({})).await?;
            ctx.output.done(&format!("{} secrets are encrypted with data key {}", done.secrets, done.data_key))
        }
        DataKeyCommand::Unlock { .. } => Err(super::is_of_the_program()),
    }
}

async fn look(ctx: &CommandContext) -> Result<CertificateStatus, Problem> {
    ctx.client.get("/api/v1/cluster/certificates").await
}

async fn rotate(args: RotateArgs, ctx: &CommandContext) -> Result<(), Problem> {
    let before = look(ctx).await?;
    if before.rotation.is_none() {
        let question = "Rotate the cluster CA? Existing join tokens will become invalid.";
        if !ctx.require_confirmation(question)? {
            return super::users::declined(ctx, "Nothing was changed");
        }
        ctx.client.post::<CertificateStatus>("/api/v1/cluster/certificates/rotate", json!({})).await?;
    }
    let until = tokio::time::Instant::now() + args.wait;
    let mut message = String::new();
    loop {
        let Some(rotation) = look(ctx).await?.rotation else { break };
        let line = format!("waiting for {}", rotation.waiting_for.join(", "));
        if message != line {
            ctx.output.notice(&line);
            message = line;
        }
        if tokio::time::Instant::now() > until {
            let names = rotation.waiting_for.join(", ");
            let text = format!(
                "the rotation is not finished: the new CA signs certificates, but the old CA stays trusted until these \
                 members have a new certificate: {names}; start the members that are down or remove them with hsraft \
                 member remove, then run hsraft cluster cert rotate-ca again"
            );
            return Err(Problem::of(&codes::ROTATION_UNDER_WAY, text));
        }
        tokio::time::sleep(LOOKS).await;
    }
    ctx.output.done("Every member has a certificate from the new CA; the old CA is no longer trusted")
}

fn dash(text: &str) -> String {
    if text.is_empty() { "-".into() } else { text.into() }
}

/// Fingerprints are shortened for display.
fn short(fingerprint: &str) -> String {
    dash(fingerprint.get(..16).unwrap_or(fingerprint))
}

fn left(days: Option<u64>) -> String {
    days.map_or_else(|| "-".into(), |days| format!("{days}d"))
}

fn page(status: &CertificateStatus) -> String {
    let mut page = String::from("Member certificates\n");
    let mut table = Table::new(["Member", "Serial", "Issuer", "Expires", "Left", "Trusted CAs"]);
    for row in &status.members {
        let trusts: Vec<String> = row.trusts.iter().map(|authority| short(authority)).collect();
        table.row([
            row.name.clone(),
            dash(&row.serial),
            short(&row.issuer),
            moment(row.not_after).unwrap_or_else(|| "-".into()),
            left(row.days_left),
            dash(&trusts.join(" ")),
        ]);
    }
    page += &table.render();
    page += "\nCertificate authorities\n";
    let mut table = Table::new(["Generation", "Fingerprint", "Expires", "Left", "Signs"]);
    for row in &status.authorities {
        table.row([
            row.generation.to_string(),
            short(&row.fingerprint),
            moment(row.not_after).unwrap_or_default(),
            left(Some(row.days_left)),
            if row.signs { "yes".into() } else { "no, being replaced".to_owned() },
        ]);
    }
    page += &table.render();
    page += "\nServer certificates (for clients)\n";
    let mut table = Table::new(["Member", "From", "Names", "Issuer", "Expires", "Left"]);
    for row in &status.clients {
        table.row([
            row.member.clone(),
            if row.source == "none" { "plain HTTP".into() } else { row.source.clone() },
            dash(&row.names.join(" ")),
            dash(&row.issuer),
            moment(row.not_after).unwrap_or_else(|| "-".into()),
            left(row.days_left),
        ]);
    }
    page += &table.render();
    if !status.fetched.is_empty() {
        page += "\nManaged by the cluster\n";
        let mut table = Table::new(["Name", "State", "By", "Renewed at", "Requested by", "Failures", "Next attempt"]);
        for row in &status.fetched {
            table.row([
                row.name.clone(),
                row.state.clone(),
                if row.challenge.is_empty() { "hsraft cluster cert set".into() } else { row.challenge.clone() },
                moment(row.renew_at).unwrap_or_else(|| "-".into()),
                row.wanted_by.join(" "),
                row.failures.to_string(),
                moment(row.retry_at).unwrap_or_else(|| "-".into()),
            ]);
        }
        page += &table.render();
    }
    let language = crate::Language::from_environment().into();
    for (place, warning) in status.warnings.iter().enumerate() {
        let warning = status.findings.get(place).map_or(&**warning, |finding| finding.text_in(language));
        page += &format!("! {warning}\n");
    }
    page
}
