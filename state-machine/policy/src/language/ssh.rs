//! Parses an SSH rule.

use std::collections::BTreeSet;

use super::{
    alias::{Alias, DefinedNames},
    document::{CheckPeriod, SshRule, SshUser},
    duration,
    fields::ObjectFields,
    postures,
    read::PolicyReader,
    tree::LocatedValue,
};
use crate::{
    compile::bit_set::BitSet,
    edition::PolicyEdition,
    error::{ReadError, or_convert},
};

/// The longest period of a check: a week, as in the hosted control plane.
const CHECK_PERIOD_MAX_NANOS: i64 = 168 * 3600 * 1_000_000_000;

/// `{"action": "check", "src": […], "dst": […], "users": […], "checkPeriod": "12h", "acceptEnv": […]}`.
pub(crate) fn rule(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    value: &LocatedValue,
) -> Result<SshRule, ReadError> {
    let mut fields = reader.fields(value, "an SSH rule")?;
    let action = fields.text("action")?;
    let spaces_count = reader.edition < PolicyEdition::Second;
    let check = match action.map(|(word, at)| (if spaces_count { word } else { word.trim() }, at)) {
        Some(("accept", _)) => false,
        Some(("check", _)) => true,
        None | Some(("", _)) => {
            return Err(ReadError::new(value.at, "action must be specified").hint("write \"accept\" or \"check\""));
        }
        Some((action, at)) => {
            return Err(
                ReadError::new(at, format!("{action:?} is not a valid action")).hint("write \"accept\" or \"check\"")
            );
        }
    };
    let users = users(reader.edition, &mut fields)?;
    let sources = sources(reader, names, &mut fields)?;
    let targets = targets(reader, names, &mut fields)?;
    whose_nodes(reader.edition, &sources, &targets, value.at)?;
    let check_period = check_period(reader.edition, &mut fields)?;
    if check_period.is_some() && !check {
        reader.warn(value.at, "checkPeriod has no effect with the action \"accept\": use \"check\"".into());
    }
    let mut accept_env = Vec::new();
    for (word, at) in fields.texts("acceptEnv")? {
        if word.trim().is_empty() {
            return Err(ReadError::new(at, "acceptEnv values cannot be empty"));
        }
        accept_env.push(word.to_owned());
    }
    let mut recorders = Vec::new();
    for (word, at) in fields.texts("recorder")? {
        match reader.alias(names, word, at) {
            Ok(Alias::Tag(tag)) => recorders.push(tag),
            _ => return Err(ReadError::new(at, format!("recorder {word:?} must be a tag that tagOwners defines"))),
        }
    }
    let enforce_recorder = fields.flag("enforceRecorder")?;
    // Older editions refuse this field as an unknown one.
    let postures = match reader.edition >= PolicyEdition::Third {
        true => postures::of_rule(reader, &names.postures, &mut fields)?,
        false => BitSet::default(),
    };
    fields.finish()?;
    Ok(SshRule {
        at: value.at,
        check,
        check_period: check_period.unwrap_or_default(),
        sources,
        targets,
        users,
        accept_env,
        recorders,
        enforce_recorder,
        postures,
    })
}

fn users(edition: PolicyEdition, fields: &mut ObjectFields) -> Result<Vec<SshUser>, ReadError> {
    let given = fields.texts("users")?;
    if given.is_empty() {
        return Err(
            ReadError::new(fields.at, "users must be specified").hint("write \"users\": [\"autogroup:nonroot\"]")
        );
    }
    let mut users = Vec::new();
    for (word, at) in given {
        let name = word.trim();
        if name.is_empty() || name == "*" {
            let hint = "write autogroup:nonroot for every user but root";
            let hint = if name == "*" { or_convert(hint) } else { hint.to_owned() };
            return Err(ReadError::new(at, format!("user {word:?} is not valid")).hint(hint));
        }
        // Without a domain it is an ordinary name.
        let is_domain = |domain: &&str| edition < PolicyEdition::Second || !(domain.is_empty() || domain.contains('@'));
        users.push(match name.strip_prefix("localpart:*@").filter(is_domain) {
            Some(domain) => SshUser::LocalPart(domain.to_owned()),
            None if name == "autogroup:nonroot" => SshUser::NonRoot,
            None => SshUser::Name(name.to_owned()),
        });
    }
    Ok(users)
}

fn sources(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    fields: &mut ObjectFields,
) -> Result<Vec<Alias>, ReadError> {
    let hint = "use users, groups, tags, autogroup:member or autogroup:tagged";
    let fits = |alias: &Alias| is_owner(alias) || matches!(alias, Alias::Group(_));
    let given = fields.texts("src")?;
    given.into_iter().map(|(word, at)| end(reader, names, ("src", "src="), (word, at), fits, hint)).collect()
}

fn targets(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    fields: &mut ObjectFields,
) -> Result<Vec<Alias>, ReadError> {
    let hint = "use users, tags, autogroup:self or autogroup:tagged; SSH rules do not support hosts or *";
    let fits = |alias: &Alias| is_owner(alias) || *alias == Alias::SelfNodes;
    let given = fields.texts("dst")?;
    given.into_iter().map(|(word, at)| end(reader, names, ("dst", ""), (word, at), fits, hint)).collect()
}

/// Whether an alias matches nodes by their owners.
fn is_owner(alias: &Alias) -> bool {
    matches!(alias, Alias::User(_) | Alias::Domain(_) | Alias::Tag(_) | Alias::Member | Alias::Tagged | Alias::Role(_))
}

/// Parses an alias of `src` or `dst`. `what` is the field, for errors.
fn end(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    (field, before): (&str, &str),
    (word, at): (&str, u32),
    fits: impl Fn(&Alias) -> bool,
    hint: &str,
) -> Result<Alias, ReadError> {
    match reader.alias(names, word, at) {
        Ok(alias) if fits(&alias) => Ok(alias),
        Ok(Alias::Service(_)) => Err(ReadError::new(at, format!("invalid {field} {word:?}"))
            .hint("SSH rules do not support services: use the tag of the hosts")),
        Ok(alias) => {
            let hint = if alias == Alias::Wildcard { or_convert(hint) } else { hint.to_owned() };
            Err(ReadError::new(at, format!("invalid {field} {word:?}")).hint(hint))
        }
        Err(error) => {
            let message = format!("invalid {field} {word:?}: {before}{}", error.message);
            Err(ReadError { hint: error.hint, ..ReadError::new(at, message) })
        }
    }
}

/// Tagged nodes may not log in to nodes of users, and nodes of a user are only for that user.
fn whose_nodes(edition: PolicyEdition, sources: &[Alias], targets: &[Alias], at: u32) -> Result<(), ReadError> {
    let tags = sources.iter().any(|alias| matches!(alias, Alias::Tag(_) | Alias::Tagged));
    let sources = BTreeSet::from_iter(sources);
    for target in targets {
        match target {
            Alias::SelfNodes if tags => {
                let message = "autogroup:self can only be used with users, groups, or supported autogroups";
                return Err(ReadError::new(at, message).hint("write \"src\": [\"autogroup:member\"]"));
            }
            Alias::User(_) | Alias::Domain(_) | Alias::Member | Alias::Role(_) if tags => {
                return Err(ReadError::new(at, "tags in SSH source cannot access user-owned devices")
                    .hint("use tags as dst, or users as src"));
            }
            Alias::User(_) if sources.iter().any(|source| *source != target) => {
                let message =
                    format!("user destination requires source to contain only that same user {:?}", target.to_string());
                return Err(ReadError::new(at, message).hint("write \"dst\": [\"autogroup:self\"]"));
            }
            target if edition >= PolicyEdition::Second && is_several_people(target) => {
                let message = format!(
                    "SSH dst {:?} includes nodes of several users, so users in src could log in to other users' nodes",
                    target.to_string()
                );
                let hint =
                    "write \"dst\": [\"autogroup:self\"] to let users log in to their own nodes, and tag shared nodes";
                let hint = match *target == Alias::Member {
                    true => format!("Headscale allows this, hsraft does not: {hint}"),
                    false => hint.to_owned(),
                };
                return Err(ReadError::new(at, message).hint(hint));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Whether an alias in `dst` matches nodes of several users. [`PolicyEdition::First`] accepted that; such a rule no
/// longer allows anything.
pub(crate) fn is_several_people(target: &Alias) -> bool {
    matches!(target, Alias::Domain(_) | Alias::Member | Alias::Role(_))
}

fn check_period(edition: PolicyEdition, fields: &mut ObjectFields) -> Result<Option<CheckPeriod>, ReadError> {
    let Some((word, at)) = fields.text("checkPeriod")? else { return Ok(None) };
    if word == "always" {
        return Ok(Some(CheckPeriod::Always));
    }
    let hint = "write \"always\", or a time such as \"12h\" or \"30m\", up to \"168h\"";
    let wrong = |message: String| ReadError::new(at, message).hint(hint);
    let nanos = duration::parse(word).map_err(wrong)?;
    match nanos {
        0 if edition >= PolicyEdition::Second => Ok(Some(CheckPeriod::Always)),
        i64::MIN..=0 => Err(wrong(format!("checkPeriod {} must be a positive duration", duration::show(nanos)))),
        1..=CHECK_PERIOD_MAX_NANOS => Ok(Some(CheckPeriod::Secs((nanos as u64).div_ceil(1_000_000_000)))),
        _ => Err(wrong(format!("checkPeriod {} is above the max (168h)", duration::show(nanos)))),
    }
}
