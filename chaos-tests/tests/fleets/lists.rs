//! Every list that the API changes, as a set of four elements.

use chaos_tests::torture::process_cluster::ProcessCluster;
use http::Method;
use serde_json::{Map, Value, json};

/// One bit for each element.
pub type Set = u8;
pub const ELEMENTS: u8 = 4;

pub struct List {
    pub name: &'static str,
    /// An element, with `#` for its number; or all four, separated by spaces.
    pattern: &'static str,
    /// Where it is read.
    pub path: String,
    pub write: Write,
}

pub type Call = (Method, String, Value);

pub enum Write {
    /// Adds or removes one element.
    Edit(fn(&str, bool) -> Call, Shows),
    /// The same by reading the object, and writing it back with `If-Match`.
    Conditional(Method, fn(Vec<String>) -> Value),
    /// Replaces the list, by a `POST` to this path.
    Replace(&'static str, fn(Vec<String>) -> Value),
}

/// What a reply shows of the list.
#[derive(Clone, Copy)]
pub enum Shows {
    Nothing,
    BeforeIfChanged,
    After,
}

impl List {
    pub fn elements(&self, set: Set) -> Vec<String> {
        let element = |bit: u8| self.pattern.split(' ').cycle().nth(bit.into()).unwrap().replace('#', &bit.to_string());
        (0..ELEMENTS).filter(|bit| set & 1 << bit != 0).map(element).collect()
    }

    pub fn set_in(&self, reply: &Value) -> Set {
        let text = reply.to_string();
        (0..ELEMENTS).map(|bit| 1 << bit).filter(|set| text.contains(&format!("\"{}\"", self.elements(*set)[0]))).sum()
    }
}

fn policy(hosts: Vec<String>) -> Value {
    let tags = ["tag:base", "tag:t0", "tag:t1", "tag:t2", "tag:t3"].map(|tag| (tag.to_owned(), json!([])));
    let hosts = hosts.into_iter().map(|host| (host, json!("10.0.0.1")));
    json!({ "tagOwners": Map::from_iter(tags), "hosts": Map::from_iter(hosts) })
}

fn change_node(change: Value) -> Call {
    (Method::POST, "v1/cluster/nodes/change".into(), json!({ "nodes": ["1"], "change": change }))
}

fn verb(adds: bool) -> &'static str {
    if adds { "add" } else { "remove" }
}

/// Creates the objects, with all lists empty.
pub async fn create(cluster: &ProcessCluster) -> Vec<List> {
    let ask = async |method, path: &str, body: Value| {
        cluster.ask(0, method, &format!("/api/{path}"), Some(&body)).await.unwrap()
    };
    ask(Method::POST, "v2/tailnet/-/acl", policy(Vec::new())).await;
    // Nodes 10 to 13 are the hosts of the service, and users 10 to 13 are managed by user 2.
    for node in 1..=13 {
        ask(Method::POST, "v1/user", json!({ "name": format!("user{node}") })).await;
        let login = json!({ "user": cluster.user, "key": format!("hskey-authreq-{node:024}"), "name": "node" });
        ask(Method::POST, "v1/debug/node", login.clone()).await;
        ask(Method::POST, "v1/node/register", login).await;
        ask(Method::POST, &format!("v1/node/{node}/tags"), json!({ "tags": ["tag:base"] })).await;
    }
    for service in ["ports", "tags", "annotations"] {
        ask(Method::PUT, &format!("v2/tailnet/-/services/svc:{service}"), json!({})).await;
    }
    let key = async |body| {
        format!("v2/tailnet/-/keys/{}", ask(Method::POST, "v2/tailnet/-/keys", body).await["id"].as_str().unwrap())
    };
    let client = json!({ "keyType": "client", "scopes": ["dns"] });
    all([key(client.clone()).await, key(client).await, key(identity(Vec::new())).await])
}

fn as_keys(names: Vec<String>) -> Value {
    names.into_iter().map(|name| (name, "yes")).collect()
}

fn identity(claims: Vec<String>) -> Value {
    json!({
        "keyType": "federated", "issuer": "https://127.0.0.1:9", "subject": "job", "audience": "hsraft",
        "scopes": ["dns"], "customClaimRules": as_keys(claims),
    })
}

fn all([client, other_client, federated]: [String; 3]) -> Vec<List> {
    use {Shows::*, Write::*};
    const RECORDS: &str = "v1/cluster/dns/records";
    const SPLIT: &str = "v2/tailnet/-/dns/split-dns";
    const SERVERS: &str = "v2/tailnet/-/dns/nameservers";
    const SEARCH: &str = "v2/tailnet/-/dns/searchpaths";
    const SERVICE: &str = "v2/tailnet/-/services/svc:ports";
    let tags = |tag: &str, adds| change_node(json!({ "tags": { verb(adds): [tag] } }));
    let routes =
        |route: &str, adds| change_node(json!({ "routes": { if adds { "approve" } else { "withdraw" }: [route] } }));
    let records = |name: &str, adds| {
        (Method::PATCH, RECORDS.into(), json!({ verb(adds): [{ "name": name, "value": "10.0.0.1" }] }))
    };
    let split = |name: &str, adds: bool| (Method::PATCH, SPLIT.into(), json!({ name: adds.then_some(["192.0.2.53"]) }));
    let hosts = |node: &str, adds: bool| {
        (Method::POST, format!("{SERVICE}/device/{node}/approved"), json!({ "approved": adds }))
    };
    // Deleting an attribute that is absent is an error, so its value says whether it is in the set.
    let attributes = |name: &str, adds| {
        (
            Method::POST,
            format!("v2/device/1/attributes/custom:{name}"),
            json!({ "value": if adds { name } else { "absent" } }),
        )
    };
    let delegation = |tags| json!({ "role": "delegated-admin", "users": ["1"], "tags": tags });
    let managed = |users| json!({ "role": "delegated-admin", "users": users, "tags": ["tag:base"] });
    let scopes = |scopes: Vec<String>| json!({ "scopes": ([scopes, vec!["dns".into()]].concat()) });
    let annotations = |names| json!({ "annotations": as_keys(names) });
    let list = |name, pattern, path: &str, write| List { name, pattern, path: path.to_owned(), write };
    vec![
        list("node tags", "tag:t#", "v1/node/1", Edit(tags, BeforeIfChanged)),
        list("node routes", "10.#.0.0/24", "v1/node/1", Edit(routes, BeforeIfChanged)),
        list("node attributes", "a#", "v2/device/1/attributes", Edit(attributes, Nothing)),
        list("DNS records", "r#.example.com", RECORDS, Edit(records, After)),
        list("split DNS", "s#.example.com", SPLIT, Edit(split, After)),
        list("service hosts", "1#", &format!("{SERVICE}/devices"), Edit(hosts, Nothing)),
        list("service ports", "tcp:8#", SERVICE, Conditional(Method::PUT, |ports| json!({ "ports": ports }))),
        list(
            "service tags",
            "tag:t#",
            "v2/tailnet/-/services/svc:tags",
            Conditional(Method::PUT, |tags| json!({ "tags": tags })),
        ),
        list(
            "client tags",
            "tag:t#",
            &client,
            Conditional(Method::PUT, |tags| json!({ "scopes": ["dns"], "tags": tags })),
        ),
        list(
            "client scopes",
            "users policy_file feature_settings devices:routes",
            &other_client,
            Conditional(Method::PUT, scopes),
        ),
        list("claim rules", "c#", &federated, Conditional(Method::PUT, identity)),
        list(
            "service annotations",
            "a#",
            "v2/tailnet/-/services/svc:annotations",
            Conditional(Method::PUT, annotations),
        ),
        list("delegated users", "1#", "v1/user/2", Replace("v1/cluster/users/2/role", managed)),
        list("policy hosts", "h#", "v2/tailnet/-/acl", Conditional(Method::POST, policy)),
        list("name servers", "192.0.2.1#", SERVERS, Replace(SERVERS, |servers| json!({ "dns": servers }))),
        list("search domains", "d#.example.com", SEARCH, Replace(SEARCH, |domains| json!({ "searchPaths": domains }))),
        list(
            "user ranges",
            "100.70.#.0/24",
            "v1/cluster/users/ranges",
            Replace("v1/cluster/users/1/ranges", |ranges| json!({ "ranges": ranges })),
        ),
        list("delegated tags", "tag:t#", "v1/user/1", Replace("v1/cluster/users/1/role", delegation)),
    ]
}
