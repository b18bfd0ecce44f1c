//! The users, tags and policy of a benchmark's tailnet.

use serde_json::{Value, json};

pub const USERS: usize = 10;
pub const TAGS: usize = 5;
/// Nodes use so many pre-auth keys in turn. The first belongs to a user whose nodes all others see.
pub const NODES_PER_TURN: usize = 50;

/// The tags of a company's servers, and how many nodes of a turn have them.
const SERVERS: [(&str, usize); 11] = [
    ("prod web", 5),
    ("prod api", 6),
    ("prod db", 2),
    ("prod cache", 1),
    ("prod mq", 1),
    ("prod k8s", 9),
    ("staging", 5),
    ("testing", 4),
    ("dev", 5),
    ("monitoring", 1),
    ("bastion", 1),
];

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Shape {
    /// 40% servers. Five groups, five tags and 21 rules, by which a node sees about half of the others.
    Teams,
    /// 80% servers, in environments and tiers. Six roles have access to some of them.
    Company,
}

impl Shape {
    /// How many nodes of a turn each user has.
    pub fn nodes_per_user(self) -> usize {
        (NODES_PER_TURN - self.servers().iter().map(|(_, count)| count).sum::<usize>()) / USERS
    }

    /// Tags, and how many nodes of a turn have them.
    pub fn servers(self) -> Vec<(Vec<String>, usize)> {
        match self {
            Shape::Teams => (0..TAGS).map(|tag| (vec![format!("tag:t{tag}")], 4)).collect(),
            Shape::Company => SERVERS.map(|(names, count)| (tags(names), count)).into(),
        }
    }

    pub fn policy(self) -> Value {
        let mut policy = match self {
            Shape::Teams => teams(),
            Shape::Company => company(),
        };
        for tag in self.servers().into_iter().flat_map(|(tags, _)| tags) {
            policy["tagOwners"][tag] = json!(["user0@"]);
        }
        policy
    }
}

pub fn rule(source: &str, destinations: &[String]) -> Value {
    json!({"action": "accept", "src": [source], "dst": destinations})
}

fn tags(names: &str) -> Vec<String> {
    names.split(' ').map(|name| format!("tag:{name}")).collect()
}

fn teams() -> Value {
    let (group, tag) = (|at: usize| format!("group:g{}", at % TAGS), |at: usize| format!("tag:t{}", at % TAGS));
    let (mut groups, mut rules) = (json!({}), vec![rule(&group(0), &["*:22".into()])]);
    for at in 0..TAGS {
        groups[group(at)] = json!([format!("user{at}@"), format!("user{}@", at + TAGS)]);
        rules.push(rule(&group(at), &[group(at) + ":*"]));
        rules.push(rule(&group(at), &[tag(at) + ":*"]));
        rules.push(rule(&group(at), &[tag(at + 1) + ":443"]));
        rules.push(rule(&tag(at), &[tag(at + 1) + ":5432"]));
    }
    json!({"groups": groups, "acls": rules})
}

fn company() -> Value {
    json!({
        "groups": {
            "group:admins": ["user0@", "user1@"], "group:operators": ["user2@", "user3@"],
            "group:seniors": ["user4@", "user5@"], "group:juniors": ["user6@", "user7@"],
            "group:qa": ["user8@"], "group:dba": ["user9@"],
        },
        "hosts": {"dns": "100.64.0.1", "ci": "100.64.0.45"},
        "acls": [
            rule("*", &["dns:53".into()]),
            rule("*", &tags("monitoring:9090,9093,3000")),
            rule("group:admins", &["*:*".into()]),
            rule("group:operators", &tags("staging:* testing:* dev:* bastion:22")),
            rule("group:dba", &tags("db:3306,5432,6379,27017 bastion:22")),
            rule("group:seniors", &tags("staging:* testing:* dev:*")),
            rule("group:juniors", &tags("dev:*")),
            rule("group:qa", &tags("testing:* staging:80,443,8080")),
            rule("tag:web", &tags("api:8080,8443")),
            rule("tag:api", &tags("db:3306,5432 cache:6379 mq:5672,15672")),
            rule("tag:k8s", &tags("k8s:*")),
            rule("ci", &tags("testing:22,80,443,8080")),
        ],
        "ssh": [
            {"action": "accept", "src": ["group:admins"], "dst": ["autogroup:tagged"], "users": ["root", "ubuntu"]},
            {"action": "accept", "src": ["group:operators"], "dst": tags("staging testing dev"), "users": ["ubuntu"]},
        ],
    })
}
