//! `services`: names with their own addresses, which approved nodes serve.

use std::net::{Ipv4Addr, Ipv6Addr};

use api::{
    Empty,
    client::escape,
    problem::Problem,
    services::{OneService, ServiceApproval, ServiceDefinition, ServiceDetails, ServiceOffer, ServiceOverview, label},
    terminal::clean_line,
    types::WithWarnings,
};
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::json;
use state_machine::{HostStatus, Service, codes, counted};

use super::{
    context::CommandContext,
    go_format::snake_keys,
    output::{Format, Output},
    table::{Table, lines, moment},
    users::declined,
};

/// What can be done with services.
#[derive(Debug, Subcommand)]
pub enum ServiceCommand {
    /// List services, and services that nodes offer but that are not defined
    #[command(alias = "ls", after_help = "Example:\n  hsraft services list -o json | jq -r '.services[].dns_name'")]
    List,
    /// Show a service and the status of each host
    #[command(after_help = "Example:\n  hsraft services show svc:web")]
    Show(ServiceName),
    /// Define a service and assign its addresses
    #[command(after_help = "Example:\n  hsraft services create svc:web --port tcp:443 --tag tag:frontend")]
    Create {
        #[command(flatten)]
        service: ServiceName,
        #[command(flatten)]
        fields: ServiceFields,
    },
    /// Change a service; each flag replaces one field, and an empty value clears it
    #[command(
        after_help = "Example:\n  hsraft services update svc:web --port tcp:80,tcp:443 --tag ''",
        mut_group("ServiceFields", |group| group.required(true))
    )]
    Update {
        #[command(flatten)]
        service: ServiceName,
        #[command(flatten)]
        fields: ServiceFields,
    },
    /// Delete a service and release its addresses
    #[command(alias = "del", after_help = "Example:\n  hsraft services delete svc:web --force")]
    Delete(ServiceName),
    /// Approve a node as a host of a service
    #[command(after_help = "Example:\n  hsraft services approve svc:web web1")]
    Approve(HostArgs),
    /// Withdraw the manual approval of a host
    #[command(after_help = "Example:\n  hsraft services unapprove svc:web web1")]
    Unapprove(HostArgs),
    /// Spread connected clients over all serving hosts; clients that move lose their open connections
    #[command(after_help = "Example:\n  hsraft services rebalance svc:web")]
    Rebalance(ServiceName),
}

/// Which service.
#[derive(Args, Debug)]
pub struct ServiceName {
    /// Name of the service, with or without svc:
    #[arg(value_parser = full_name)]
    name: String,
}

/// Which host of which service.
#[derive(Args, Debug)]
pub struct HostArgs {
    #[command(flatten)]
    service: ServiceName,
    /// Id or name of the node
    node: String,
}

/// The fields of a definition.
#[derive(Args, Clone, Debug)]
pub struct ServiceFields {
    /// Port that every host must serve, such as tcp:443; a number means TCP; can be repeated
    #[arg(long = "port", alias = "ports", value_name = "PORT", value_delimiter = ',')]
    ports: Option<Vec<String>>,
    /// Tag by which the policy can refer to the service; can be repeated
    #[arg(long = "tag", alias = "tags", value_name = "TAG", value_delimiter = ',')]
    tags: Option<Vec<String>>,
    /// Name that clients show for the service
    #[arg(long, value_name = "TEXT")]
    display_name: Option<String>,
    /// Comment for administrators
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,
    /// IPv4 address of the service, instead of an allocated one
    #[arg(long, value_name = "ADDRESS")]
    ipv4: Option<Ipv4Addr>,
    /// IPv6 address of the service, instead of an allocated one
    #[arg(long, value_name = "ADDRESS")]
    ipv6: Option<Ipv6Addr>,
}

/// Hints below a table; more would hide it.
const HINTS_MAX: usize = 20;

pub async fn run(command: ServiceCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match command {
        ServiceCommand::List => {
            let WithWarnings { reply, warnings }: WithWarnings<ServiceOverview> =
                ctx.client.get("/api/v1/service").await?;
            ctx.output.warn(&warnings);
            show(&ctx.output, &reply, || table(&reply.services).render())?;
            let hints = reply.services.iter().flat_map(hints).chain(reply.offers.iter().map(offer_hint));
            show_hints(&ctx.output, hints.collect());
            Ok(())
        }
        ServiceCommand::Show(service) => report(ctx, &service.details(ctx).await?, page),
        ServiceCommand::Create { service, fields } => create(ctx, &service, fields).await,
        ServiceCommand::Update { service, fields } => {
            ctx.client.update(&service.definition_path(), |current| Ok(fields.clone().applied_to(current))).await?;
            report(ctx, &service.details(ctx).await?, |_| "Service updated\n".into())
        }
        ServiceCommand::Delete(service) => {
            let clients: u64 = service.details(ctx).await?.hosts.iter().map(|host| host.viewers).sum();
            let (name, clients) = (&service.name, counted(clients, "client"));
            if !ctx
                .require_confirmation(&format!("Do you want to remove the service {name}, with {clients} online?"))?
            {
                return declined(ctx, "Service not deleted");
            }
            let reply: WithWarnings<Empty> = ctx.client.delete(&service.definition_path()).await?;
            ctx.output.warn(&reply.warnings);
            ctx.output.done("Service deleted")
        }
        ServiceCommand::Approve(host) => {
            host.set_approval(ctx, true).await?;
            report(ctx, &host.service.details(ctx).await?, |_| "Host approved\n".into())
        }
        ServiceCommand::Unapprove(host) => {
            if host.withdraw_approval(ctx).await?.approved {
                let why =
                    "autoApprovers.services in the policy still approves this node; change the policy or its tags";
                ctx.output.warn(&[why.into()]);
            }
            show(&ctx.output, &host.service.details(ctx).await?, || "Manual approval withdrawn\n".into())
        }
        ServiceCommand::Rebalance(service) => {
            let reply: OneService = ctx.client.post(&format!("{}/rebalance", service.path()), json!({})).await?;
            report(ctx, &reply.service, |service| format!("Service rebalanced\n{}", hosts_table(service).render()))
        }
    }
}

async fn create(ctx: &CommandContext, service: &ServiceName, fields: ServiceFields) -> Result<(), Problem> {
    // The API has only PUT, which would replace a service that exists.
    match ctx.client.get::<Empty>(&service.definition_path()).await {
        Err(problem) if problem.code().number == codes::NOT_FOUND.number => {}
        Err(problem) => return Err(problem),
        Ok(Empty {}) => {
            let name = &service.name;
            let why = format!("the service {name} already exists; to change it, run: hsraft services update {name}");
            return Err(Problem::of(&codes::TAKEN, why));
        }
    }
    ctx.client.put_new::<Empty>(&service.definition_path(), fields.applied_to(ServiceDefinition::default())).await?;
    report(ctx, &service.details(ctx).await?, |service| {
        let places: Vec<&str> = [&service.dns_name].into_iter().chain(&service.addresses).map(String::as_str).collect();
        format!("Service {} created: {}\n", service.name, places.join(", ").trim_start_matches(", "))
    })
}

fn full_name(text: &str) -> Result<String, String> {
    let name = format!("{}{}", Service::PREFIX, label(text));
    policy::check_service_name(&name).map(|()| name)
}

impl ServiceName {
    fn path(&self) -> String {
        format!("/api/v1/service/{}", escape(&self.name))
    }

    fn definition_path(&self) -> String {
        format!("/api/v2/tailnet/-/services/{}", escape(&self.name))
    }

    async fn details(&self, ctx: &CommandContext) -> Result<ServiceDetails, Problem> {
        Ok(ctx.client.get::<OneService>(&self.path()).await?.service)
    }
}

impl HostArgs {
    fn approval_path(&self) -> String {
        format!("{}/device/{}/approved", self.service.definition_path(), escape(&self.node))
    }

    async fn set_approval(&self, ctx: &CommandContext, approved: bool) -> Result<ServiceApproval, Problem> {
        ctx.client.post(&self.approval_path(), json!({ "approved": approved })).await
    }

    /// The command is about the manual approval, so it succeeds if only that of the policy remains.
    async fn withdraw_approval(&self, ctx: &CommandContext) -> Result<ServiceApproval, Problem> {
        match self.set_approval(ctx, false).await {
            Err(problem) if problem.code().number == state_machine::codes::INVALID.number => {
                let approval: ServiceApproval = ctx.client.get(&self.approval_path()).await?;
                if approval.auto_approved { Ok(approval) } else { Err(problem) }
            }
            answer => answer,
        }
    }
}

impl ServiceFields {
    fn applied_to(self, current: ServiceDefinition) -> ServiceDefinition {
        let given = |values: Vec<String>| values.into_iter().filter(|value| !value.is_empty());
        let with_protocol = |port: String| match port.starts_with(|first: char| first.is_ascii_digit()) {
            true if !port.contains(':') => format!("tcp:{port}"),
            _ => port,
        };
        let (ipv4, ipv6) = (self.ipv4.map(|ip| ip.to_string()), self.ipv6.map(|ip| ip.to_string()));
        ServiceDefinition {
            // The server keeps an address that is left out.
            addrs: ipv4.into_iter().chain(ipv6).collect(),
            ports: self.ports.map_or(current.ports, |ports| given(ports).map(with_protocol).collect()),
            tags: self.tags.map_or(current.tags, |tags| given(tags).collect()),
            display_name: self.display_name.unwrap_or(current.display_name),
            comment: self.comment.unwrap_or(current.comment),
            ..current
        }
    }
}

/// Prints a service, and for people what its hosts need.
fn report(
    ctx: &CommandContext,
    service: &ServiceDetails,
    human: impl FnOnce(&ServiceDetails) -> String,
) -> Result<(), Problem> {
    show(&ctx.output, service, || human(service))?;
    show_hints(&ctx.output, hints(service));
    Ok(())
}

/// As [`Output::show_native`], but the keys of annotations are data and stay as they are.
fn show(output: &Output, value: &impl Serialize, human: impl FnOnce() -> String) -> Result<(), Problem> {
    if output.format == Format::Human {
        return output.write(&human());
    }
    let original = json!(value);
    let mut converted = snake_keys(original.clone());
    let listed = (0..original["services"].as_array().map_or(0, Vec::len)).map(|index| format!("/services/{index}"));
    for place in listed.chain([String::new()]).map(|service| format!("{service}/annotations")) {
        if let Some((converted, original)) = converted.pointer_mut(&place).zip(original.pointer(&place)) {
            converted.clone_from(original);
        }
    }
    output.as_is(&converted)
}

fn hints(service: &ServiceDetails) -> Vec<String> {
    let name = &service.name;
    if service.hosts.is_empty() {
        return vec![format!(
            "{name}: no node offers it; on a tagged node, run: tailscale serve --service={name} TARGET"
        )];
    }
    let hosts = service.hosts.iter().filter(|host| !host.advice.is_empty());
    hosts.map(|host| format!("{name}: {} {}", host.name, host.advice)).collect()
}

fn offer_hint(ServiceOffer { name, nodes, ports }: &ServiceOffer) -> String {
    let by = match &nodes[..] {
        [first, others @ ..] if others.len() > 2 => format!("{first} and {}", counted(others.len(), "other node")),
        _ => nodes.join(", "),
    };
    // A host that forwards all ports reports `*`, which a shell would expand.
    let ports: String = ports.iter().filter(|port| !port.contains('*')).map(|port| format!(" --port {port}")).collect();
    format!("{name}: offered by {by}, but not defined; run: hsraft services create {name}{ports}")
}

/// Programs find the same in the data.
fn show_hints(output: &Output, hints: Vec<String>) {
    if output.format != Format::Human {
        return;
    }
    hints.iter().take(HINTS_MAX).for_each(|hint| output.notice(&clean_line(hint)));
    if hints.len() > HINTS_MAX {
        output.notice(&format!("{}: hsraft services list -o json", counted(hints.len() - HINTS_MAX, "more hint")));
    }
}

fn table(services: &[ServiceDetails]) -> Table {
    let mut table = Table::new(["Name", "IP addresses", "Ports", "Tags", "Hosts serving", "Clients", "Comment"]);
    for service in services {
        let serving = service.hosts.iter().filter(|host| host.status == HostStatus::Serving).count();
        table.row([
            service.name.clone(),
            lines(&service.addresses),
            lines(&service.ports),
            lines(&service.tags),
            format!("{serving} of {}", service.hosts.len()),
            service.hosts.iter().map(|host| host.viewers).sum::<u64>().to_string(),
            service.comment.clone(),
        ]);
    }
    table
}

fn page(service: &ServiceDetails) -> String {
    let fields = [
        ("Name", service.name.clone()),
        ("Display name", service.display_name.clone()),
        ("DNS name", service.dns_name.clone()),
        ("IP addresses", service.addresses.join(", ")),
        ("Ports", service.ports.join(", ")),
        ("Tags", service.tags.join(", ")),
        ("Comment", service.comment.clone()),
        ("Created", moment(service.created_at).unwrap_or_default()),
    ];
    let annotations = service.annotations.iter().map(|(key, value)| ("Annotation", format!("{key}={value}")));
    let fields = fields.into_iter().chain(annotations).filter(|(_, value)| !value.is_empty());
    let page: String =
        fields.map(|(name, value)| format!("{:14}{}\n", format!("{name}:"), clean_line(&value))).collect();
    if service.hosts.is_empty() { page } else { format!("{page}\n{}", hosts_table(service).render()) }
}

fn hosts_table(service: &ServiceDetails) -> Table {
    let word = |value: serde_json::Value| value.as_str().unwrap_or_default().replace('_', " ");
    let mut table = Table::new(["ID", "Host", "Status", "Approval", "Ports", "Region", "Clients"]);
    for host in &service.hosts {
        table.row([
            host.node.to_string(),
            host.name.clone(),
            word(json!(host.status)),
            word(json!(host.approval)),
            lines(&host.ports),
            host.region.clone(),
            host.viewers.to_string(),
        ]);
    }
    table
}
