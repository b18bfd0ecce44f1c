//! The text of a chat message: one line an event, bounded, and without anything that a service reads as markup.

use state_machine::MessageLanguage;

use super::{batch::WebhookBatch, event::WebhookEvent};

/// WeCom, the strictest, takes 2,048 bytes (developer.work.weixin.qq.com/document/path/91770).
const TEXT_BYTES_MAX: usize = 2_000;
const LINE_BYTES_MAX: usize = 240;
/// A finding comes with its advice.
const FINDING_BYTES_MAX: usize = 700;

/// The message. It begins with `hsraft`, which robots that demand a keyword can be given.
pub fn text(tailnet: &str, batch: &WebhookBatch, language: MessageLanguage) -> String {
    let mut lines = vec![plain(&format!("hsraft {tailnet}"))];
    lines.extend(batch.events.iter().map(line));
    let mut unnamed = batch.unnamed.clone();
    let mut named: Vec<&str> = batch.events.iter().map(|event| event.kind).collect();
    loop {
        let counts = unnamed.iter().map(|(kind, count)| {
            language.pick(format!("\n… and {count} more {kind}"), format!("\n… 另有 {count} 条 {kind}"))
        });
        let text = lines.join("\n") + &counts.collect::<String>();
        // The type with the most lines gives up its last one, so that a rare event stays visible.
        let lines_like = |at: &usize| named.iter().filter(|kind| **kind == named[*at]).count();
        match (0..named.len()).max_by_key(lines_like) {
            Some(at) if text.len() > TEXT_BYTES_MAX => {
                lines.remove(at + 1);
                *unnamed.entry(named.remove(at)).or_default() += 1;
            }
            _ => return text,
        }
    }
}

/// `12-26 10:00:05 UTC Node web-1 is offline (tag:prod, 100.64.0.1)`
fn line(event: &WebhookEvent) -> String {
    let time = event.timestamp.get(5..19).unwrap_or_default().replace('T', " ");
    let data = &event.data;
    let tags = data["tags"].as_array().filter(|tags| !tags.is_empty());
    let owner = tags.map_or(std::slice::from_ref(&data["managedBy"]), Vec::as_slice);
    let details: Vec<&str> = owner.iter().chain([&data["addresses"][0]]).filter_map(|value| value.as_str()).collect();
    let details = if details.is_empty() { String::new() } else { format!(" ({})", details.join(", ")) };
    let limit = if data["code"].is_string() { FINDING_BYTES_MAX } else { LINE_BYTES_MAX };
    cut(&format!("{time} UTC {}{details}", event.message), limit)
}

/// One bounded line. Not every service has a way to escape, so the characters of mentions, tags and links become their
/// full-width forms.
pub fn plain(text: &str) -> String {
    cut(text, LINE_BYTES_MAX)
}

fn cut(text: &str, bytes_max: usize) -> String {
    let mut line = String::new();
    for c in text.replace("://", "：//").chars() {
        if line.len() >= bytes_max {
            line.push('…');
            break;
        }
        line.push(match c {
            '<' | '>' | '&' | '@' | '[' | ']' | '*' | '~' | '`' => char::from_u32(u32::from(c) + 0xfee0).unwrap_or(' '),
            // Line separators, and marks that change the direction of the text.
            '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => ' ',
            c if c.is_control() => ' ',
            c => c,
        });
    }
    line
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use state_machine::Webhook;

    use super::*;

    fn text(tailnet: &str, batch: &WebhookBatch) -> String {
        super::text(tailnet, batch, MessageLanguage::English)
    }

    fn event(kind: &'static str, message: &str) -> WebhookEvent {
        let timestamp = "2026-12-26T10:00:05.25Z".to_owned();
        WebhookEvent { kind, timestamp, message: message.to_owned(), ..WebhookEvent::default() }
    }

    #[test]
    fn a_message_names_some_events_and_counts_the_others() {
        let node = |name: &str, tags: &[&str]| WebhookEvent {
            data: json!({ "managedBy": "ann", "tags": tags, "addresses": ["100.64.0.1", "fd7a::1"] }),
            ..event("nodeOffline", &format!("Node {name} is offline"))
        };
        let events = vec![node("laptop", &[]), node("db", &["tag:prod"])];
        let batch = WebhookBatch { events, unnamed: [("nodeOffline", 7)].into(), ..WebhookBatch::default() };
        assert_eq!(
            text("tail.example", &batch),
            "hsraft tail.example\n\
             12-26 10:00:05 UTC Node laptop is offline (ann, 100.64.0.1)\n\
             12-26 10:00:05 UTC Node db is offline (tag:prod, 100.64.0.1)\n\
             … and 7 more nodeOffline"
        );
    }

    #[test]
    fn the_longest_message_fits_and_counts_every_event() {
        let flood = Webhook::all_events().into_iter().flat_map(|kind| vec![event(kind, &"长".repeat(500)); 10]);
        let events: Vec<_> = flood.collect();
        let unnamed = Webhook::all_events().into_iter().map(|kind| (kind, 50_000)).collect();
        let total = events.len() + Webhook::all_events().len() * 50_000;
        let text = text(&"x".repeat(253), &WebhookBatch { events, unnamed, ..WebhookBatch::default() });
        assert!(text.len() <= 2_048, "{}", text.len());
        let count = |line: &str| line.strip_prefix("… and ").map_or(1, |rest| rest[..5].parse::<usize>().unwrap());
        assert_eq!(text.lines().skip(1).map(count).sum::<usize>(), total);
    }

    #[test]
    fn a_rare_event_outlasts_a_flood() {
        let mut events = vec![event("nodeOffline", &"x".repeat(300)); 10];
        events.push(event("policyUpdate", "Policy 2 is now active"));
        let text = text("", &WebhookBatch { events, ..WebhookBatch::default() });
        assert!(text.ends_with("Policy 2 is now active\n… and 3 more nodeOffline"), "{text}");
    }

    #[test]
    fn names_stay_text() {
        for (name, shown) in [
            ("<!channel> &amp;", "＜!channel＞ ＆amp;"),
            ("<@all>", "＜＠all＞"),
            ("<at user_id=\"all\">", "＜at user_id=\"all\"＞"),
            ("[a](https://x.example) **b**", "［a］(https：//x.example) ＊＊b＊＊"),
            ("a\nb\u{2028}c\u{202e}d", "a b c d"),
        ] {
            let batch = WebhookBatch { events: vec![event("userCreated", name)], ..WebhookBatch::default() };
            assert_eq!(text("t", &batch), format!("hsraft t\n12-26 10:00:05 UTC {shown}"));
        }
    }
}
