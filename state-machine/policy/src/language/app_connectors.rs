//! Parses the values of `tailscale.com/app-connectors` (`appctype.AppConnectorAttr`), and warns about apps that cannot
//! work.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use ipnet::IpNet;

use super::{
    alias::{Alias, DefinedNames},
    conditions::shortened,
    document::{Document, Rule},
    fields::{entries, list},
    read::PolicyReader,
    tree::LocatedValue,
};
use crate::{
    app_connector::ConnectorApp,
    attribute_effects::APP_CONNECTORS,
    compile::connectors::DNS_PORT,
    edition::PolicyEdition,
    error::ReadError,
    subjects::{fits_port, fits_protocol},
    tailnet::is_exit_route,
};

/// Every node gets all apps, and every client of an app gets its domains.
const APPS_MAX: usize = 1_000;
const DOMAINS_AND_ROUTES_MAX: usize = 10_000;
/// As many as a node can advertise.
pub const CONNECTOR_ROUTES_MAX: usize = 1_024;
const NAME_BYTES_MAX: usize = 255;
/// Each tag costs one pass over all rules; further tags are not checked.
const CHECKED_TAGS_MAX: usize = 64;

/// Adds the apps in the `app` of an entry of `nodeAttrs`.
pub(crate) fn read(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    (capabilities, targets): (&LocatedValue, &Arc<[Alias]>),
    apps: &mut Vec<ConnectorApp>,
) -> Result<(), ReadError> {
    let given = entries(capabilities, "app")?.iter().rfind(|(key, _)| key.name == APP_CONNECTORS);
    let Some((_, values)) = given.filter(|(_, values)| !values.is_null()) else { return Ok(()) };
    for value in list(values, APP_CONNECTORS)? {
        match app(reader, names, value, targets).and_then(|app| within_limits(apps, app)) {
            Ok(app) => apps.push(app),
            Err(error) if reader.edition >= PolicyEdition::Third => {
                return Err(ReadError { message: format!("{APP_CONNECTORS}: {}", error.message), ..error });
            }
            // Older editions accepted any value. `Policy::outdated` says what is wrong with it.
            Err(_) => {}
        }
    }
    Ok(())
}

/// Advice for a policy that lists the prefixes of a whole country.
pub(crate) fn fewer_routes() -> String {
    format!(
        "an app connector serves at most {CONNECTOR_ROUTES_MAX} routes: list domains or wider prefixes instead, or use an \
         exit node and put the prefixes in the routing table of its host"
    )
}

fn within_limits(apps: &[ConnectorApp], app: ConnectorApp) -> Result<ConnectorApp, ReadError> {
    let entries: usize = apps.iter().chain([&app]).map(|app| app.domains.len() + app.routes.len()).sum();
    if apps.len() >= APPS_MAX || entries > DOMAINS_AND_ROUTES_MAX {
        let limits = format!("at most {APPS_MAX} apps with {DOMAINS_AND_ROUTES_MAX} domains and routes are allowed");
        let routes: usize = apps.iter().chain([&app]).map(|app| app.routes.len()).sum();
        let hint = match routes > DOMAINS_AND_ROUTES_MAX / 2 {
            true => fewer_routes(),
            false => "combine domains with *.example.com".into(),
        };
        return Err(ReadError::new(app.at, limits).hint(hint));
    }
    Ok(app)
}

/// One value that a client cannot read makes it ignore all apps (`ipnlocal/local.go`, `reconfigAppConnectorLocked`).
fn app(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    value: &LocatedValue,
    targets: &Arc<[Alias]>,
) -> Result<ConnectorApp, ReadError> {
    let mut fields = reader.fields(value, "an app")?;
    let mut app = ConnectorApp { targets: targets.clone(), at: value.at, ..ConnectorApp::default() };
    let (name, at) = fields.text("name")?.unwrap_or_default();
    if name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(ReadError::new(
            at,
            format!("a name has at most {NAME_BYTES_MAX} bytes, and no control characters"),
        ));
    }
    for (word, at) in fields.texts("connectors")? {
        if word != "*" && !names.tag_owners.contains_key(word) {
            let message = format!("connector {:?} must be a tag that tagOwners defines", shortened(word));
            return Err(ReadError::new(at, message));
        }
        app.connectors.push(word.to_owned());
    }
    for (word, at) in fields.texts("domains")? {
        app.domains.push(domain(word).ok_or_else(|| {
            ReadError::new(at, format!("invalid domain {:?}", shortened(word)))
                .hint("write example.com or *.example.com, in ASCII and without a final dot")
        })?);
    }
    for (word, at) in fields.texts("routes")? {
        let route = word.parse::<IpNet>().ok().filter(|route| *route == route.trunc() && !is_exit_route(route));
        app.routes.push(route.ok_or_else(|| {
            ReadError::new(at, format!("invalid route {:?}", shortened(word))).hint(
                "write a prefix without host bits, such as 192.0.2.0/24 or 192.0.2.1/32; exit routes are not allowed",
            )
        })?);
    }
    let preset = fields.take("presetAppID")?;
    fields.finish()?;
    let first = app.domains.first().cloned().or_else(|| app.routes.first().map(ToString::to_string));
    if let Some(preset) = preset {
        reader.warn(preset.at, "presetAppID has no effect in hsraft: list the app's domains and routes".into());
    } else if first.is_none() {
        reader.warn(value.at, "this app has no effect: it has neither domains nor routes".into());
    }
    app.name = if name.is_empty() { first.unwrap_or_default() } else { name.to_owned() };
    Ok(app)
}

fn domain(word: &str) -> Option<String> {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len()) && label.bytes().all(|c| c.is_ascii_alphanumeric() || b"-_".contains(&c))
    };
    let name = word.strip_prefix("*.").unwrap_or(word);
    (name.len() <= 253 && name.split('.').all(is_label)).then(|| word.to_ascii_lowercase())
}

/// Warns about what an app lacks, as far as the text alone tells.
pub(crate) fn warn(reader: &mut PolicyReader, document: &Document) {
    let mut checked = BTreeSet::new();
    let mut learning = BTreeSet::new();
    let mut routes = BTreeMap::<_, BTreeSet<&IpNet>>::new();
    for app in &document.apps {
        if !reader.has_room_for_warnings() {
            return;
        }
        let mut warn = |what: String| reader.warn(app.at, format!("app {:?}: {what}", app.name));
        if app.connectors.is_empty() {
            warn("it has no connectors: add \"connectors\": [\"tag:…\"]".into());
        }
        let mut seen = BTreeSet::new();
        for tag in app.connectors.iter().filter(|tag| seen.insert(*tag)) {
            if tag == "*" {
                warn("connectors \"*\" means every tagged node that advertises a connector: use a tag".into());
                continue;
            }
            if !app.targets.iter().any(|alias| matches!(alias, Alias::Nets(_)) || means_tag(alias, tag)) {
                warn(format!("the target of this entry does not include {tag}: use \"target\": [\"*\"]"));
            }
            let is_new = checked.len() < CHECKED_TAGS_MAX && checked.insert(tag);
            if is_new && document.restricts && !document.rules.iter().any(|rule| opens(rule, tag)) {
                warn(format!("no rule lets nodes use {tag}: add a grant with \"dst\": [\"autogroup:internet\"]"));
            }
            let served = routes.entry(tag).or_default();
            if checked.contains(tag) && served.len() <= CONNECTOR_ROUTES_MAX {
                served.extend(&app.routes);
                if served.len() > CONNECTOR_ROUTES_MAX {
                    warn(format!("{tag} would have {} routes, but {}", served.len(), fewer_routes()));
                }
            }
            let is_new = !app.domains.is_empty() && checked.contains(tag) && learning.insert(tag);
            let mut approvers = document.approvers.iter().flat_map(|(_, approvers)| approvers);
            if is_new && !approvers.any(|alias| means_tag(alias, tag)) {
                warn(format!(
                    "each address that {tag} learns would wait for approval: add \"0.0.0.0/0\": [\"{tag}\"] and \
                     \"::/0\": [\"{tag}\"] to autoApprovers.routes"
                ));
            }
        }
    }
}

fn means_tag(alias: &Alias, tag: &str) -> bool {
    matches!(alias, Alias::Wildcard | Alias::Tagged) || matches!(alias, Alias::Tag(own) if own == tag)
}

/// Whether a rule may let its sources use the connectors with this tag.
fn opens(rule: &Rule, tag: &str) -> bool {
    let is_via = rule.via.is_empty() || rule.via.iter().any(|via| via == tag);
    let traffic = || rule.traffic.iter().filter(|traffic| fits_protocol(traffic, &[6, 17]));
    rule.targets.iter().any(|target| match &target.alias {
        Alias::Wildcard | Alias::Internet => is_via && traffic().next().is_some(),
        alias => {
            rule.via.is_empty()
                && means_tag(alias, tag)
                && traffic().any(|traffic| fits_port(traffic, target, Some(DNS_PORT)))
        }
    })
}
