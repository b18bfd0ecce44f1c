//! The page: every operation, without scripts and without anybody else's server.

use serde_json::Value;

use super::document::{Family, operations, tag};
use crate::route::Operation;

/// Its chapters.
const CHAPTERS: [(Family, &str, &str, &str); 3] = [
    (
        Family::Headscale,
        "headscale",
        "Headscale",
        "Compatible with Headscale 0.29; consoles and generated clients work unchanged.",
    ),
    (
        Family::Cluster,
        "cluster",
        "Cluster",
        "Extensions to the Headscale API: members, join tokens, drills, certificates, roles, the audit log and events.",
    ),
    (
        Family::Tailscale,
        "tailscale",
        "Tailscale",
        "A subset of the Tailscale API for automation tools. Authenticate with an API key (as the user name in Basic \
         authentication) or with an OAuth client and its scopes.",
    ),
];

const STYLE: &str = "body{font:16px/1.5 system-ui,sans-serif;max-width:76rem;margin:2.5rem auto;padding:0 1.5rem;\
color:#1b2430;background:#fff}h1{margin-bottom:.25rem}h2{margin:2.5rem 0 .25rem}h3{margin:1.75rem 0 .5rem;\
font-size:1rem;text-transform:capitalize;color:#5b6675}p{margin:.25rem 0 1rem}a{color:#1f5fd0}nav a{margin-right:1rem}\
table{border-collapse:collapse;width:100%;table-layout:fixed}th,td{text-align:left;vertical-align:top;\
padding:.45rem .6rem;border-bottom:1px solid #e3e7ec;overflow-wrap:anywhere}th{font-size:.8rem;color:#5b6675}\
.m{width:5.5rem}.p{width:32%}.a{width:26%}code{font:.85em ui-monospace,monospace}\
.v{display:inline-block;min-width:3.9rem;padding:.05rem .4rem;border-radius:.3rem;text-align:center;font-weight:600;\
background:#e8eef9;color:#1f4fa8}.POST{background:#e6f4ea;color:#1d6b36}.PUT,.PATCH{background:#fdf3df;color:#855b06}\
.DELETE{background:#fbe8e6;color:#9d2b1f}small{color:#5b6675}";

/// The page.
pub(super) fn render(openapi: &Value) -> String {
    let mut chapters = String::new();
    for (family, id, title, about) in CHAPTERS {
        chapters += &format!("<h2 id=\"{id}\">{title}</h2><p>{about}</p>");
        let mut noun = "";
        let mut chapter: Vec<&Operation> = operations().filter(|it| Family::of(it.path) == family).collect();
        chapter.sort_by_key(|operation| tag(operation.path));
        for operation in chapter {
            if tag(operation.path) != noun {
                chapters += if noun.is_empty() { "" } else { "</table>" };
                noun = tag(operation.path);
                if family == Family::Headscale {
                    chapters += &format!("<h3>{noun}</h3>");
                }
                chapters += "<table><tr><th class=\"m\">Method</th><th class=\"p\">Path</th><th>Description</th>\
                             <th class=\"a\">Query and body</th></tr>";
            }
            chapters += &row(operation, &openapi["paths"][operation.path][operation.method.to_lowercase()]);
        }
        chapters += "</table>";
    }
    format!(
        "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width,initial-scale=1\"><title>hsraft API</title>\
         <style>{STYLE}</style></head><body><h1>hsraft API</h1>\
         <p>Send requests to any member with <code>Authorization: Bearer KEY</code>; create a key with \
         <code>hsraft apikeys create</code>. Specifications: <a href=\"/api/v1/openapi.yaml\">OpenAPI 3.1</a>, \
         <a href=\"/swagger/v1/openapiv2.json\">Swagger 2.0</a>.</p>\
         <nav><a href=\"#headscale\">Headscale</a><a href=\"#cluster\">Cluster</a><a href=\"#tailscale\">Tailscale</a>\
         </nav>{chapters}</body></html>"
    )
}

fn row(operation: &Operation, described: &Value) -> String {
    let field = |mark: &str, name: &str, schema: &Value| {
        format!("{mark}<code>{name}</code> <small>{}</small><br>", type_name(schema))
    };
    let parameters = described["parameters"].as_array().into_iter().flatten();
    let query: String = parameters
        .filter(|parameter| parameter["in"] == "query" && parameter["name"] != "consistency")
        .map(|parameter| field("?", parameter["name"].as_str().unwrap_or_default(), &parameter["schema"]))
        .collect();
    let content = described["requestBody"]["content"].as_object().into_iter().flatten();
    let properties = content.filter_map(|(_, content)| content["schema"]["properties"].as_object()).take(1).flatten();
    let body: String = properties.map(|(name, schema)| field("", name, schema)).collect();
    let (method, path, summary) = (operation.method, operation.path, operation.summary);
    format!(
        "<tr><td><span class=\"v {method}\">{method}</span></td><td><code>{path}</code></td><td>{summary}</td>\
         <td>{query}{body}</td></tr>"
    )
}

fn type_name(schema: &Value) -> String {
    let schema = schema["anyOf"].get(0).unwrap_or(schema);
    match (schema["$ref"].as_str(), schema["type"].get(0).unwrap_or(&schema["type"]).as_str()) {
        (Some(reference), _) => reference.rsplit('/').next().unwrap_or_default().to_owned(),
        (None, Some("array")) => format!("{}[]", type_name(&schema["items"])),
        (None, kind) => kind.unwrap_or("any").to_owned(),
    }
}
