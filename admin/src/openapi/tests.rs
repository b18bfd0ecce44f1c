use std::{collections::BTreeSet, path::Path};

use api::files;
use axum::{body::Body, http::Request};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tower::ServiceExt;

use super::{
    OPENAPI, SWAGGER,
    document::{SCHEMAS, each_object, operations},
};
use crate::fake_cluster::FakeCluster;

async fn ask(method: &str, path: &str) -> (u16, String) {
    let request = Request::builder().method(method).uri(path).body(Body::empty()).unwrap();
    let response = FakeCluster::new().router(true).oneshot(request).await.unwrap();
    let status = response.status().as_u16();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, String::from_utf8_lossy(&body).into_owned())
}

#[tokio::test]
async fn every_operation_exists() {
    let mut seen = BTreeSet::new();
    for operation in operations() {
        // Follows what happens, for ever.
        if operation.id == "FollowEvents" {
            continue;
        }
        assert!(seen.insert(operation.id), "{} is described twice", operation.id);
        let path = operation.path.replace(['{', '}'], "");
        let (status, text) = ask(operation.method, &path).await;
        assert!(status != 405 && !text.contains("no such path"), "{} {path}: {status} {text}", operation.method);
    }
}

#[test]
fn only_paths_that_headscale_has_removed_are_undocumented() {
    for route in crate::route_tables::current() {
        assert_eq!(route.documented.len(), 1, "{} {} is not described", route.method, route.path);
    }
}

#[tokio::test]
async fn references_lead_somewhere() {
    for path in ["/api/v1/openapi.json", "/swagger/v1/openapiv2.json"] {
        let (status, text) = ask("GET", path).await;
        assert_eq!(status, 200, "{path}");
        let document: Value = serde_json::from_str(&text).unwrap();
        for reference in text.split("\"$ref\":\"#").skip(1).map(|rest| rest.split('"').next().unwrap()) {
            assert!(document.pointer(reference).is_some_and(Value::is_object), "{path}: {reference}");
        }
    }
    assert!(ask("GET", "/api/v1/openapi.yaml").await.1.contains("\nopenapi: 3.1.0\n"));
    let (status, page) = ask("GET", "/swagger").await;
    assert!(status == 200 && page.contains("/api/v1/node/{nodeId}/approve_routes"), "{page}");
    assert!(page.contains("<code>aclTags</code> <small>string[]</small>"), "{page}");
}

/// The places in a schema that allow anything.
fn untyped(schema: &Value, place: &str, found: &mut BTreeSet<String>) {
    if let Some(name) = schema["$ref"].as_str().and_then(|to| to.strip_prefix(SCHEMAS)) {
        if name != "Empty" {
            untyped(&OPENAPI["components"]["schemas"][name], name, found);
        }
        return;
    }
    let choices = ["anyOf", "oneOf"].iter().filter_map(|word| schema[word].as_array()).flatten();
    let mut parts: Vec<(String, &Value)> = choices.map(|choice| (place.to_owned(), choice)).collect();
    let properties = schema["properties"].as_object().into_iter().flatten();
    parts.extend(properties.map(|(name, property)| (format!("{place}.{name}"), property)));
    let values = ["items", "additionalProperties"].into_iter().filter_map(|word| schema.get(word));
    parts.extend(values.filter(|value| **value != false).map(|value| (format!("{place}.*"), value)));
    let kind = schema["type"].get(0).unwrap_or(&schema["type"]);
    let is_empty = schema["maxItems"] == 0 || schema["maxProperties"] == 0;
    let is_plain = kind.as_str().is_some_and(|kind| !["object", "array"].contains(&kind)) || is_empty;
    if parts.is_empty() && !is_plain && schema.get("patternProperties").is_none() {
        found.insert(place.to_owned());
    }
    parts.into_iter().for_each(|(place, part)| untyped(part, &place, found));
}

#[test]
fn no_response_is_untyped() {
    let mut found = BTreeSet::new();
    for operation in operations() {
        let responses = &OPENAPI["paths"][operation.path][operation.method.to_lowercase()]["responses"];
        assert!(responses["200"]["content"].is_object(), "{}", operation.id);
        let contents = responses.as_object().unwrap().values().filter_map(|response| response["content"].as_object());
        for (_, content) in contents.flatten() {
            let events = content["x-events"].as_object().into_iter().flatten().map(|(_, schema)| schema);
            events.chain([&content["schema"]]).for_each(|schema| untyped(schema, operation.id, &mut found));
        }
    }
    // Fields of any kind of object, and values that the policy hands to applications unread.
    let free = ["AuditChange.after.*", "AuditChange.before.*", "PolicyGrant.app.*.*", "PolicyNodeAttributes.app.*.*"];
    // The type of a setting depends on its key.
    let settings = ["SettingChange.after", "SettingChange.before", "SettingValue.value"];
    assert_eq!(found, free.into_iter().chain(settings).map(String::from).collect());
}

/// schemars numbers the second type of a name, and which one that is depends on the order of the routes.
#[test]
fn schemas_have_distinct_names() {
    for name in OPENAPI["components"]["schemas"].as_object().unwrap().keys() {
        assert!(!name.ends_with(|last: char| last.is_ascii_digit()), "{name}: rename one with #[schemars(rename)]");
    }
}

#[test]
fn swagger_keeps_its_names_and_has_no_keywords_of_openapi_3() {
    for name in ["v1User", "v1Node", "v1PreAuthKey", "v1ApiKey", "v1Policy", "v1Problem", "v1RegisterMethod"] {
        assert!(SWAGGER["definitions"][name].is_object(), "{name}");
    }
    each_object(&mut SWAGGER.clone(), &mut |object| {
        let is_newer = |word: &String| ["anyOf", "oneOf", "const", "patternProperties"].contains(&word.as_str());
        assert!(!object.keys().any(is_newer) && !object.get("type").is_some_and(Value::is_array), "{object:?}");
    });
}

/// `admin/openapi.json`; `UPDATE=1` rewrites it.
#[test]
fn the_copy_in_the_repository_is_current() {
    let mut document = OPENAPI.clone();
    document["info"]["version"] = json!("development");
    let text = format!("{document:#}\n");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("openapi.json");
    if std::env::var_os("UPDATE").is_some() {
        files::write(&file, &text).unwrap();
    }
    let is_current = files::read(&file).unwrap() == Some(text);
    assert!(
        is_current,
        "the API changed; run with UPDATE=1, review admin/openapi.json, then in admin/console: npm run types"
    );
}
