//! The reference implementation: computes what a viewer should see directly from the State, without any reuse.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use ipnet::IpNet;
use serde_json::{Map, Value, json};
use state_machine::*;

use super::{naive_cluster, policy_naive::Naive};

/// In the form of [`netmap::ClientMap::picture`].
pub fn picture(state: &State, viewer: NodeId) -> Value {
    let tailnet = tailnet(state);
    let text = state.policy().map(|version| serde_json::from_str::<Value>(&version.text).expect("plain JSON"));
    let naive = Naive { policy: text.as_ref(), tailnet: &tailnet };
    let eye = tailnet.nodes.get(&viewer.0);

    let own = state.node(viewer).unwrap();
    assert_eq!(own.unapproved || is_suspended(state, own), eye.is_none());
    let offered = eye.map(|eye| eye.routes.clone()).unwrap_or_default();
    let hides_ipv4 = |node: &policy::PolicyNode| naive.attributes(node).into_iter().any(|name| name == "disable-ipv4");
    let only_ipv6 = eye.is_some_and(|eye| hides_ipv4(eye));
    let mut node = node(state, own, only_ipv6, &offered, &primaries(state, viewer));
    if own.is_expired(state.now()) {
        node["KeyExpiry"] = json!(Timestamp(own.expiry.unwrap().0 - 24 * 3600 * 1000).to_string());
    }
    let object = node.as_object_mut().unwrap();
    for own in ["Cap", "DiscoKey", "Endpoints", "HomeDERP", "Hostinfo", "LastSeen", "Online"] {
        object.remove(own);
    }
    let mut caps = json!({
        "https://tailscale.com/cap/ssh": [], "ssh-env-vars": [],
        "https://tailscale.com/cap/tailnet-lock": [],
    });
    let user = own.user.filter(|_| own.tags.is_empty()).map(|user| state.user(user).unwrap());
    if user.is_some_and(|user| matches!(user.role, Role::Owner | Role::Admin)) {
        caps["https://tailscale.com/cap/is-admin"] = json!([]);
    }
    if let Some(update) = state.settings().auto_update {
        caps["default-auto-update"] = json!([update]);
    }
    if state.settings().taildrop {
        caps["https://tailscale.com/cap/file-sharing"] = json!([]);
    }
    if state.settings().node_certificates != NodeCertificateMode::Off {
        caps["https"] = json!([]);
    }
    if state.settings().randomize_client_port {
        caps["randomize-client-port"] = json!([]);
    }
    eye.map(|eye| naive.attributes(eye)).into_iter().flatten().for_each(|attribute| caps[attribute] = json!([]));
    let app_entries = text.iter().flat_map(|policy| policy["nodeAttrs"].as_array()).flatten();
    let app_entries = app_entries.filter(|entry| eye.is_some_and(|eye| is_target(entry, eye)));
    let apps: Vec<&Value> = app_entries.flat_map(|entry| entry["app"][APPS].as_array()).flatten().collect();
    if !apps.is_empty() {
        caps[APPS] = json!(apps);
    }
    if eye.is_some_and(|eye| eye.app_connector) {
        caps["store-appc-routes"] = json!([]);
    }
    let hosted = eye.iter().flat_map(|eye| &eye.hosts).map(|name| &**state.service(name).unwrap());
    let hosted: Vec<&Service> = hosted.collect();
    for service in &hosted {
        caps["service-host"] = json!([caps["service-host"][0]]);
        caps["service-host"][0][&service.name] = json!(addresses(service, only_ipv6));
    }
    // A node with an expired key learns nothing.
    let registered = eye;
    let eye = eye.filter(|_| !own.is_expired(state.now()));
    let accessible = eye.map(|eye| naive.services(eye)).unwrap_or_default();
    let accessible: Vec<&Service> = accessible.iter().map(|name| &**state.service(name).unwrap()).collect();
    for service in &accessible {
        let mut details = json!({"Name": service.name, "Addrs": addresses(service, only_ipv6)});
        if service.ports != ["do-not-validate"] {
            details["Ports"] = json!(service.ports);
        }
        if !service.display_name.is_empty() {
            details["DisplayName"] = json!(service.display_name);
        }
        caps[service.name.replace("svc:", "services/")] = json!([details]);
    }
    object.insert("CapMap".into(), caps);
    // A tagged node sees a user id of its own.
    let mut profiles: BTreeMap<u64, Value> = BTreeMap::new();
    if own.tags.is_empty() {
        profiles.insert(owner(own), profile(state, owner(own)));
    } else {
        let (id, name) = ((1u64 << 40) + own.id.0, object["Name"].as_str().unwrap().trim_end_matches('.').to_owned());
        object.insert("User".into(), json!(id));
        profiles.insert(id, json!({"ID": id, "LoginName": name, "DisplayName": own.given_name}));
    }

    // A node that waits for approval sees no peers, and no peer sees it.
    let sees = |other: &&Arc<Node>| match (eye, tailnet.nodes.get(&other.id.0)) {
        (Some(eye), Some(other)) => naive.sees(eye, other),
        _ => false,
    };
    let others = state.nodes().values().filter(sees);
    let mut peers = Map::new();
    for peer in others {
        let mut routes = naive.routes(eye.unwrap(), state.affinity(viewer).region, &tailnet.nodes[&peer.id.0]);
        let only_ipv6 = only_ipv6 || hides_ipv4(&tailnet.nodes[&peer.id.0]);
        let served = accessible.iter().filter(|service| state.host_for(&service.name, viewer) == Some(peer.id));
        routes.extend(served.flat_map(|service| addresses(service, only_ipv6)).map(IpNet::from));
        routes.sort();
        let subnets: Vec<IpNet> = routes.iter().filter(|route| route.prefix_len() > 0).copied().collect();
        let mut node = self::node(state, peer, only_ipv6, &routes, &subnets);
        node.as_object_mut().unwrap().remove("Machine");
        if subnets.len() < routes.len() {
            node["CapMap"] = json!({"suggest-exit-node": []});
        }
        peers.insert(peer.id.to_string(), node);
        profiles.insert(owner(peer), profile(state, owner(peer)));
    }
    let attributes: Vec<&String> = node["CapMap"].as_object().unwrap().keys().collect();
    let mut dns = dns(state, own, &attributes, &peers, &accessible);
    let host_names =
        hosted.iter().map(|service| json!(format!("{}.{}", service.label(), state.settings().base_domain)));
    dns.get_mut("CertDomains")
        .and_then(Value::as_array_mut)
        .into_iter()
        .for_each(|names| names.extend(host_names.clone()));
    let mut titles = messages(state, own);
    for (name, connectors) in eye.map(|eye| naive.apps(eye)).unwrap_or_default() {
        let usable: Vec<&Node> = connectors.iter().map(|id| &**state.node(NodeId(*id)).unwrap()).collect();
        let is_ipv6 = |connector: &Node| only_ipv6 || hides_ipv4(&tailnet.nodes[&connector.id.0]);
        add_app(&mut dns, domains_of(text.as_ref().unwrap(), &name), resolvers(state, &usable, is_ipv6));
        let is_available = usable.iter().any(|node| !node.locked_out && state.is_online(node.id));
        titles.extend((!is_available).then_some("App connector is unavailable"));
    }
    if registered.is_some_and(|node| node.app_connector && !naive.is_connector(node)) {
        titles.insert("This machine is not a connector of any app");
    }
    if let Some(eye) = eye.filter(|_| !own.locked_out) {
        titles
            .extend((!naive.posture_failures(eye).is_empty()).then_some("This machine does not meet a device posture"));
        titles.extend(offer_messages(own, &hosted, &accessible));
    }
    json!({
        "Node": node,
        "Peers": peers,
        "UserProfiles": profiles.into_values().collect::<Vec<_>>(),
        "Messages": titles,
        "PacketFilters": {"base": eye.map(|eye| naive.filter(eye)).unwrap_or_default()},
        "Pages": pages(state, viewer, dns, eye.map(|eye| naive.ssh(eye)).unwrap_or_default()),
    })
}

const APPS: &str = "tailscale.com/app-connectors";

/// Entries with apps have one target here.
fn is_target(entry: &Value, node: &policy::PolicyNode) -> bool {
    let target = &entry["target"][0];
    target == "*" || node.tags.iter().any(|tag| target == "autogroup:tagged" || target == tag)
}

fn addresses(service: &Service, only_ipv6: bool) -> Vec<IpAddr> {
    [service.ipv4.unwrap().into(), service.ipv6.unwrap().into()][usize::from(only_ipv6)..].to_vec()
}

fn offer_messages(own: &Node, hosted: &[&Service], accessible: &[&Service]) -> Vec<&'static str> {
    let message = |(name, offer): (&String, &OfferedService)| match hosted.iter().find(|one| one.name == *name) {
        _ if !offer.active => None,
        _ if own.tags.is_empty() => Some("Only tagged machines can host services"),
        Some(service) => (service.ports == ["tcp:80"]).then_some("This machine does not serve all ports of a service"),
        None if accessible.iter().any(|one| one.name == *name) => {
            Some("This machine is waiting for approval as a service host")
        }
        None => Some("A service is not defined, or this machine is not approved to host it"),
    };
    own.offered.services.iter().filter_map(message).collect()
}

fn domains_of<'a>(policy: &'a Value, app: &'a str) -> impl Iterator<Item = &'a str> {
    let entries = policy["nodeAttrs"].as_array().unwrap().iter();
    let apps = entries.flat_map(|entry| entry["app"][APPS].as_array()).flatten().filter(move |one| one["name"] == app);
    apps.flat_map(|app| app["domains"].as_array())
        .flatten()
        .map(|domain| domain.as_str().unwrap().trim_start_matches("*."))
}

fn resolvers(state: &State, connectors: &[&Node], is_ipv6: impl Fn(&Node) -> bool) -> Vec<String> {
    let port = |node: &Node, at: usize| {
        serde_json::from_str::<Value>(&node.hostinfo.raw).unwrap()["Services"][at]["Port"].as_u64()
    };
    let tests: [&dyn Fn(&Node) -> bool; 3] = [
        &|node| !node.locked_out && state.responds(node.id) && port(node, 0).is_some(),
        &|node| !node.locked_out && state.is_online(node.id),
        &|_| true,
    ];
    let is_listed = tests.into_iter().find(|test| connectors.iter().any(|node| test(node))).unwrap();
    let url = |node: &&Node| match is_ipv6(node) {
        true => format!("http://[{}]:{}/dns-query", node.ipv6.unwrap(), port(node, 1).unwrap_or(9)),
        false => format!("http://{}:{}/dns-query", node.ipv4.unwrap(), port(node, 0).unwrap_or(9)),
    };
    connectors.iter().filter(|node| is_listed(node)).map(url).collect()
}

fn add_app<'a>(dns: &mut Value, domains: impl Iterator<Item = &'a str>, urls: Vec<String>) {
    for domain in domains {
        let listed = dns["Routes"][domain].as_array().into_iter().flatten().map(|one| one["Addr"].as_str().unwrap());
        let all: BTreeSet<&str> = listed.chain(urls.iter().map(String::as_str)).collect();
        dns["Routes"][domain] = all.into_iter().map(|url| json!({"Addr": url, "UseWithExitNode": true})).collect();
    }
}

/// The rules of all named filters, with the pieces of each long rule joined again.
fn joined_rules(filters: &Value) -> Vec<Value> {
    let mut long: BTreeMap<usize, Value> = BTreeMap::new();
    for (name, piece) in filters.as_object().unwrap().iter().filter(|(name, _)| *name != "base") {
        let [piece] = &piece.as_array().unwrap()[..] else { panic!("{name} has not one rule") };
        let rule = long.entry(name.split_once('/').unwrap().0.parse().unwrap()).or_insert(piece.clone());
        assert!(["DstPorts", "IPProto", "CapGrant"].iter().all(|field| rule.get(field) == piece.get(field)), "{name}");
        rule["SrcIPs"].as_array_mut().unwrap().extend(piece["SrcIPs"].as_array().unwrap().clone());
    }
    let mut rules = filters["base"].as_array().cloned().unwrap_or_default();
    long.into_iter().for_each(|(number, rule)| rules.insert(number, rule));
    rules
}

/// The content of a client map, with filters and SSH rules in the form of the reference implementation.
pub fn translated(mut picture: Value) -> Value {
    let rules = joined_rules(&picture["PacketFilters"]);
    let strings = |list: &Value| -> BTreeSet<String> {
        list.as_array().into_iter().flatten().filter_map(|word| word.as_str().map(str::to_owned)).collect()
    };
    let filters = rules.into_iter().map(|rule| match rule.get("CapGrant") {
        Some(grants) => json!({
            "src": strings(&rule["SrcIPs"]), "dsts": strings(&grants[0]["Dsts"]), "caps": grants[0]["CapMap"],
        }),
        None => {
            let ports = |ports: &Value| match (ports["First"].as_u64(), ports["Last"].as_u64()) {
                (Some(0), Some(65535)) => "*".to_owned(),
                (first, last) if first == last => first.unwrap().to_string(),
                (first, last) => format!("{}-{}", first.unwrap(), last.unwrap()),
            };
            let spelled = |entry: &Value| match entry["IP"].as_str().unwrap() {
                word if word.starts_with("0.0.0.0-") => Some(format!("internet:{}", ports(&entry["Ports"]))),
                word if word.contains('-') => None,
                word => Some(format!("{word}:{}", ports(&entry["Ports"]))),
            };
            let mut dst: Vec<String> = rule["DstPorts"].as_array().unwrap().iter().filter_map(spelled).collect();
            dst.sort();
            json!({"src": strings(&rule["SrcIPs"]), "dst": dst, "proto": rule["IPProto"].get(0).unwrap_or(&Value::Null)})
        }
    });
    picture["PacketFilters"] = json!({"base": filters.collect::<Value>()});
    let ssh_policy = picture["Pages"]["SSHPolicy"]["rules"].as_array_mut().map(std::mem::take).unwrap_or_default();
    let ssh_policy = ssh_policy.into_iter().map(|rule| {
        let from: BTreeSet<&str> =
            rule["principals"].as_array().unwrap().iter().map(|one| one["nodeIP"].as_str().unwrap()).collect();
        json!({"from": from, "users": rule["sshUsers"], "check": rule["action"].get("holdAndDelegate").is_some()})
    });
    picture["Pages"]["SSHPolicy"] = ssh_policy.collect();
    let titles = picture["Messages"].as_array().unwrap().iter().map(|text| text.as_str().unwrap().split(". ").next());
    picture["Messages"] = json!(titles.collect::<BTreeSet<_>>());
    picture
}

/// The titles of the health messages; policies are valid here.
fn messages(state: &State, own: &Node) -> BTreeSet<&'static str> {
    if is_suspended(state, own) {
        return ["Your account is suspended"].into();
    }
    if own.unapproved {
        return ["This machine is waiting for approval"].into();
    }
    let routes_wait = own.hostinfo.routable_ips.difference(&own.approved_routes).next().is_some();
    let tags_lack = own.tags.is_empty() && !own.hostinfo.request_tags.is_empty();
    let actual = [
        (routes_wait, "Advertised routes are waiting for approval"),
        (tags_lack, "This machine did not receive the tags it requested"),
    ];
    actual.into_iter().filter(|(holds, _)| *holds).map(|(_, title)| title).collect()
}

fn is_suspended(state: &State, node: &Node) -> bool {
    node.tags.is_empty() && node.user.is_some_and(|user| state.user(user).unwrap().suspended)
}

/// The tailnet of a State, computed again.
fn tailnet(state: &State) -> policy::Tailnet {
    let mut tailnet = policy::Tailnet::default();
    for (id, row) in state.users() {
        let user = policy::PolicyUser {
            id: id.0,
            name: row.name.clone(),
            email: row.email.clone(),
            provider_id: row.provider_id.clone(),
            groups: row.groups.clone(),
            role: state.role_in_policy(row),
            taken_names: BTreeSet::new(),
        };
        tailnet.users.insert(id.0, user.into());
    }
    tailnet.resolve_shared_names();
    for (id, row) in state.nodes().iter().filter(|(_, row)| !row.unapproved && !is_suspended(state, row)) {
        let routes: BTreeSet<IpNet> = row.hostinfo.routable_ips.intersection(&row.approved_routes).copied().collect();
        let node = policy::PolicyNode {
            id: id.0,
            user: row.user.filter(|_| row.tags.is_empty()).map(|user| user.0),
            tags: row.tags.iter().cloned().collect(),
            ipv4: row.ipv4,
            ipv6: row.ipv6,
            routes: routes.into_iter().filter(|_| !row.locked_out).collect(),
            online: state.presence(*id).is_some_and(|presence| presence.online) && !row.is_expired(state.now()),
            hosts: state.hosts().keys().filter(|(host, _)| host == id).map(|(_, name)| name.clone()).collect(),
            app_connector: row.hostinfo.raw.contains(r#""AppConnector":true"#),
            posture: state.posture_attributes(row),
        };
        tailnet.nodes.insert(id.0, node.into());
    }
    for Service { name, tags, ipv4, ipv6, .. } in state.services().values().map(|service| (**service).clone()) {
        tailnet.services.insert(name.clone(), policy::PolicyService { name, tags, ipv4, ipv6 }.into());
    }
    tailnet.primaries = state.primaries().iter().map(|(route, node)| (*route, node.0)).collect();
    tailnet.regional_routers = state.inventory_regional_routers();
    tailnet
}

fn primaries(state: &State, node: NodeId) -> Vec<IpNet> {
    let regional = state.inventory_regional_routers();
    let is_first_in_region = |route: &IpNet| regional.iter().any(|(key, all)| key.1 == *route && all[0] == node.0);
    let served = state.primaries().iter().filter(|(route, primary)| **primary == node || is_first_in_region(route));
    served.map(|(route, _)| *route).collect()
}

fn node(state: &State, row: &Node, only_ipv6: bool, routes: &[IpNet], primary: &[IpNet]) -> Value {
    let mut presence = state.presence(row.id).map(|presence| (**presence).clone()).unwrap_or_default();
    if presence.online && row.is_expired(state.now()) {
        presence = Presence { online: false, last_seen: presence.last_seen.max(row.expiry), ..presence };
    }
    let addresses = [format!("{}/32", row.ipv4.unwrap()), format!("{}/128", row.ipv6.unwrap())];
    let addresses = &addresses[usize::from(only_ipv6)..];
    let mut allowed: Vec<IpNet> = addresses.iter().map(|address| address.parse().unwrap()).collect();
    allowed.extend(routes);
    allowed.sort();
    let domain = &state.settings().base_domain;
    let mut shown: Map<String, Value> = serde_json::from_str(&row.hostinfo.raw).unwrap();
    shown.retain(|field, _| ["Hostname", "OS", "Services", "sshHostKeys", "AppConnector"].contains(&&**field));
    shown.retain(|_, value| value.as_array().is_none_or(|list| !list.is_empty()));
    if let Some(Value::String(name)) = shown.get_mut("Hostname") {
        name.retain(|c| !c.is_control() && c != '"' && c != '\\');
    }
    let mut node = json!({
        "ID": row.id.0,
        "StableID": row.id.0.to_string(),
        "Name": format!("{}.{domain}.", row.given_name),
        "User": owner(row),
        "Key": row.node_key.to_string(),
        "Machine": row.machine_key.to_string(),
        "Addresses": addresses,
        "AllowedIPs": allowed.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "Endpoints": row.endpoints.iter().map(|endpoint| endpoint.addr.to_string()).collect::<Vec<_>>(),
        "Hostinfo": shown,
        "Created": state_machine::Timestamp(row.created_at.0 - row.created_at.0 % 1000).to_string(),
        "Online": presence.online,
        "MachineAuthorized": !row.unapproved && !is_suspended(state, row),
    });
    let mut set = |name: &str, value: Value| _ = node.as_object_mut().unwrap().insert(name.into(), value);
    if let Some(expiry) = row.expiry {
        set("KeyExpiry", json!(expiry.to_string()));
        if expiry <= state.now() {
            set("Expired", json!(true));
        }
    }
    if !row.disco_key.is_zero() {
        set("DiscoKey", json!(row.disco_key.to_string()));
    }
    if state.lock().is_some() && !row.key_signature.is_empty() {
        set("KeySignature", json!(row.key_signature));
    }
    if row.home_derp != 0 {
        set("HomeDERP", json!(row.home_derp));
    }
    if row.capability_version != 0 {
        set("Cap", json!(row.capability_version));
    }
    if !row.tags.is_empty() {
        set("Tags", json!(row.tags));
    }
    if !primary.is_empty() {
        set("PrimaryRoutes", json!(primary.iter().map(ToString::to_string).collect::<Vec<_>>()));
    }
    if let Some(last_seen) = presence.last_seen.filter(|_| !presence.online) {
        set("LastSeen", json!(last_seen.to_string()));
    }
    node
}

fn owner(row: &Node) -> u64 {
    if row.tags.is_empty() { row.user.unwrap().0 } else { 2_147_455_555 }
}

fn profile(state: &State, owner: u64) -> Value {
    if owner == 2_147_455_555 {
        return json!({"ID": owner, "LoginName": "tagged-devices", "DisplayName": "Tagged Devices"});
    }
    let user = state.user(UserId(owner)).unwrap();
    let login = if user.email.is_empty() { &user.name } else { &user.email };
    let display = if user.display_name.is_empty() { login } else { &user.display_name };
    let mut profile = json!({"ID": owner, "LoginName": login, "DisplayName": display.replace(['"', '\\'], "")});
    if user.profile_pic_url.starts_with("https://") {
        profile["ProfilePicURL"] = json!(user.profile_pic_url);
    }
    profile
}

/// Aliases here name nodes and services directly.
fn dns(state: &State, row: &Node, attributes: &[&String], peers: &Map<String, Value>, services: &[&Service]) -> Value {
    let only_ipv6 = attributes.iter().any(|name| *name == "disable-ipv4");
    let settings = state.settings();
    let mut dns = json!({"Domains": [settings.base_domain]});
    let mut routes: BTreeMap<String, Value> = BTreeMap::new();
    if settings.magic_dns {
        dns["Proxied"] = json!(true);
        routes.insert(settings.base_domain.clone(), json!([]));
        routes.insert("0.e.1.a.c.5.1.1.a.7.d.f.ip6.arpa".into(), json!([]));
        routes.extend((64..128).map(|octet| (format!("{octet}.100.in-addr.arpa"), json!([]))));
        dns["Routes"] = json!(routes);
    }
    let forms = |name: &str| match name.contains('.') {
        true => vec![name.to_owned()],
        false => vec![name.to_owned(), format!("{name}.{}", settings.base_domain)],
    };
    let mut records = Vec::new();
    for record in &settings.extra_records {
        records.extend(forms(&record.name).iter().map(|name| json!({"Name": name, "Value": record.value})));
    }
    let mut hidden: Vec<String> =
        settings.magic_dns.then(|| format!(".{}", settings.base_domain)).into_iter().collect();
    let aliases_of = |label: &str| -> Vec<String> {
        settings.dns_aliases.iter().filter(|(_, target)| *target == label).flat_map(|(alias, _)| forms(alias)).collect()
    };
    let mut named: Vec<(Vec<String>, Vec<IpAddr>)> = Vec::new();
    for service in services {
        let name = format!("{}.{}", service.label(), settings.base_domain);
        named.push(([vec![name], aliases_of(service.label())].concat(), addresses(service, only_ipv6)));
    }
    for node in state.nodes().values() {
        let count = peers.get(&node.id.to_string()).map(|peer| peer["Addresses"].as_array().unwrap().len());
        let count = if node.id == row.id { 2 - usize::from(only_ipv6) } else { count.unwrap_or(0) };
        let both = [node.ipv4.unwrap().into(), node.ipv6.unwrap().into()];
        named.extend((count > 0).then(|| (aliases_of(&node.given_name), both[2 - count..].to_vec())));
    }
    for (names, addresses) in named {
        for name in names {
            let record = |address: &IpAddr| json!({"Name": name, "Value": address});
            records.extend(addresses.iter().rev().map(record));
            if !settings.magic_dns || !name.ends_with(&settings.base_domain) {
                hidden.push(name);
            }
        }
    }
    if !records.is_empty() {
        dns["ExtraRecords"] = json!(records);
    }
    if !hidden.is_empty() {
        dns["ExitNodeFilteredSet"] = json!(hidden);
    }
    if !settings.nameservers.is_empty() {
        let resolvers: Vec<_> =
            settings.nameservers.iter().map(|addr| json!({"Addr": resolver(addr, row, attributes)})).collect();
        dns["FallbackResolvers"] = json!(resolvers);
    }
    if settings.node_certificates != NodeCertificateMode::Off {
        dns["CertDomains"] = json!([format!("{}.{}", row.given_name, settings.base_domain)]);
    }
    dns
}

fn resolver(address: &str, row: &Node, attributes: &[&String]) -> String {
    let Some(usual) = address.strip_prefix("https://dns.nextdns.io/") else { return address.to_owned() };
    let has = |what: &str| attributes.contains(&&format!("nextdns:{what}"));
    let profile = ["aa11", "bb22"].into_iter().find(|profile| has(profile)).unwrap_or(usual);
    if has("no-device-info") {
        return format!("https://dns.nextdns.io/{profile}");
    }
    let escapes = [(" ", "+"), ("'", "%27"), ("\"", "%22"), ("\\", "%5C"), ("名", "%E5%90%8D")];
    let name = escapes.iter().fold(row.hostname.clone(), |name, (text, escape)| name.replace(text, escape));
    format!("https://dns.nextdns.io/{profile}?device_ip={}&device_model=linux&device_name={name}", row.ipv4.unwrap())
}

fn with_routes_of_records(mut dns: Value) -> Value {
    let routed: Vec<String> =
        dns["Routes"].as_object().into_iter().flat_map(Map::keys).map(|it| format!(".{it}")).collect();
    let records = dns["ExtraRecords"].as_array().cloned().unwrap_or_default();
    for name in records.iter().map(|record| record["Name"].as_str().unwrap()).filter(|name| name.contains('.')) {
        if !routed.iter().any(|suffix| format!(".{name}").ends_with(suffix)) {
            dns["Routes"][name] = json!([]);
        }
    }
    dns
}

fn pages(state: &State, viewer: NodeId, dns: Value, ssh_policy: Vec<Value>) -> Value {
    let settings = state.settings();
    let regions = naive_cluster::derp_regions(state);
    let url = &settings.server_url;
    let domain = if url.contains("[fd7a::1]") { "fd7a::1" } else { "hs.example.com" };
    let dns = with_routes_of_records(dns);
    let mut pages = json!({
        "CollectServices": false, "Domain": domain, "DNSConfig": dns,
        "DERPMap": {"HomeParams": {"RegionScore": {}}, "Regions": regions, "omitDefaultRegions": true}, "SSHPolicy": ssh_policy,
        "ControlDialPlan": {"Candidates": naive_cluster::dial_candidates(state, viewer)},
    });
    let must_leave = state.nodes()[&viewer].lock_head.is_some_and(|head| state.disablement_secret(&head).is_some());
    if let Some(chain) = state.lock().filter(|_| !must_leave) {
        pages["TKAInfo"] = json!({"Head": chain.head()});
    }
    // Clients here run 1.92 (`hostinfo`).
    if settings.latest_client == "9.1" {
        pages["ClientVersion"] = json!({"LatestVersion": "9.1.0"});
    }
    pages
}
