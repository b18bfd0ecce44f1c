//! Applies the commands that a start would propose to an empty state, so that the limits of `apply` are met while the
//! file is read, and are written down only there.

use state_machine::{
    ApplyContext, Command, FEATURE_LEVEL, Member, MemberId, Refusal, RelayInfo, Revision, Settings, State, Timestamp,
    codes,
};

use super::{FoundingProblem, document::Document, keys::KEYS};
use crate::{
    config::replicated::{regions_for, shared_settings},
    options::Options,
};

/// What would be refused of these options. `founds`: there is no cluster yet, so the policy meets an empty tailnet.
pub fn refusal(d: &mut Document, options: &Options, founds: bool) -> Option<FoundingProblem> {
    let wrong =
        |key: &str, why: &str| FoundingProblem { code: &codes::CONFIG_WRONG, problem: d.places.problem(key, why) };
    let plain = Member { id: MemberId(1), name: "hs1".to_owned(), feature_level: FEATURE_LEVEL, ..Member::default() };
    // One key at a time, because a refusal does not say which one it is about.
    for (key, member) in members(options, &plain) {
        if let Err(refusal) = founded(member, Settings::default()) {
            return Some(wrong(key, &refusal.to_string()));
        }
    }
    let mut state = match founded(plain, shared_settings(options)) {
        Ok(state) => state,
        Err(refusal) => {
            let why = refusal.to_string();
            let named = KEYS.iter().filter_map(|key| Some((why.find(key.path)?, key.path))).min();
            return Some(match named {
                Some((at, key)) if why[..at].ends_with(": ") => {
                    wrong(key, why[at + key.len()..].trim_start_matches([':', ' ']))
                }
                _ => wrong(named.map_or("settings", |(_, key)| key), &why),
            });
        }
    };
    let regions = regions_for(&state, &options.derp.fixed_regions());
    if let Err(refusal) = apply(&mut state, Command::SetDerpRegions { regions }) {
        d.odd("derp.paths", &format!("{refusal}; clients receive none of these regions until this is fixed"));
    }
    policy(d, options.policy.as_ref()?, founds.then_some(&mut state))
}

fn members(options: &Options, plain: &Member) -> Vec<(&'static str, Member)> {
    let mut members = vec![
        ("cluster.name", Member { name: options.name.clone(), ..plain.clone() }),
        ("cluster.peer_advertise_addr", Member { peer_address: options.peer_advertise.clone(), ..plain.clone() }),
        ("cluster.client_url", Member { client_url: options.client_url.clone(), ..plain.clone() }),
    ];
    if let Some(relay) = options.relay.as_ref().filter(|relay| relay.advertise) {
        let facts = [
            ("derp.server.region_code", RelayInfo { region_code: relay.region_code.clone(), ..RelayInfo::default() }),
            ("derp.server.region_name", RelayInfo { region_name: relay.region_name.clone(), ..RelayInfo::default() }),
            ("cluster.derp_host_name", RelayInfo { host_name: relay.host_name.clone(), ..RelayInfo::default() }),
        ];
        members.extend(facts.map(|(key, facts)| (key, Member { relay: Some(facts), ..plain.clone() })));
    }
    members
}

/// Without its first policy every node of a new cluster would reach all others.
fn policy(d: &mut Document, text: &str, state: Option<&mut State>) -> Option<FoundingProblem> {
    const KEY: &str = "policy.path";
    let file = d.text(KEY).unwrap_or_default();
    let checked = policy::Policy::parse(text).and_then(|parsed| parsed.policy.check_alone().map(|_| parsed.warnings));
    let is_old = || {
        policy::Policy::parse(text).is_err()
            && api::policy::convert::convert(text).is_ok_and(|new| policy::Policy::parse(&new.text).is_ok())
    };
    let mut next = "to test the file, run: hsraft policy check";
    let why = match checked {
        Ok(warnings) => {
            warnings.iter().for_each(|warning| d.odd(KEY, &format!("{file}: {warning}")));
            apply(state?, Command::SetPolicy { text: text.into(), author: String::new() }).err()?.to_string()
        }
        Err(error) if is_old() => {
            next = "to fix this, run: hsraft policy convert";
            policy::PolicyError { hint: None, ..error }.to_string()
        }
        Err(error) => error.to_string(),
    };
    let problem = d.places.problem(KEY, &format!("{file}: {why}; {next} --file {file}"));
    Some(FoundingProblem { code: &codes::POLICY_REJECTED, problem })
}

fn founded(member: Member, settings: Settings) -> Result<State, Refusal> {
    let mut state = State::default();
    apply(&mut state, Command::Found { cluster_id: "trial".to_owned(), member, settings, secrets: Vec::new() })?;
    Ok(state)
}

fn apply(state: &mut State, command: Command) -> Result<(), Refusal> {
    let revision = Revision(state.revision().0 + 1);
    state.apply(ApplyContext { at: Timestamp(1), revision }, command).map(drop)
}
