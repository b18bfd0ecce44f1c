//! Reads and changes groups, tag owners and grants. The policy need not be valid, so that a form can repair it.

use std::collections::BTreeSet;

use api::policy::forms::{EditAction, EditedPolicy, GrantFields, ListedGrant, NamedList, PolicyEdit, PolicySection};
use policy::hujson::edit::{Item, Text, is_key};
use serde_json::Value;

/// In one list of one edit.
const ITEMS_MAX: usize = 10_000;
const ITEM_BYTES_MAX: usize = 1024;

pub(super) fn read(text: &Text) -> Result<EditedPolicy, String> {
    let content = |object: &Item, name, read: fn(&Text, &Item) -> Result<Vec<Item>, String>| {
        field(text, object, name)?.map_or(Ok(Vec::new()), |field| read(text, &field))
    };
    let root = text.root();
    let lists = |section| {
        let list = |entry: Item| Ok(NamedList { members: text.strings(&entry)?, name: entry.name });
        content(&root, section, Text::entries)?.into_iter().map(list).collect::<Result<_, String>>()
    };
    let grant = |grant: Item| {
        let mut fields = GrantFields::default();
        for (name, list) in fields.by_name() {
            *list = field(text, &grant, name)?.map(|list| text.strings(&list)).transpose()?;
        }
        Ok(ListedGrant { fields, apps: content(&grant, "app", Text::entries)?.into_iter().map(|it| it.name).collect() })
    };
    Ok(EditedPolicy {
        policy: text.as_str().to_owned(),
        groups: lists("groups")?,
        tag_owners: lists("tagOwners")?,
        grants: content(&root, "grants", Text::elements)?.into_iter().map(grant).collect::<Result<_, String>>()?,
        acls: content(&root, "acls", Text::elements)?.len(),
        ..EditedPolicy::default()
    })
}

pub(super) fn apply(text: &mut Text, mut edit: PolicyEdit) -> Result<(), String> {
    let has_grant = edit.grant != GrantFields::default();
    let has_members = !edit.add.is_empty() || !edit.remove.is_empty();
    let lists = edit.grant.by_name().into_iter().filter_map(|(_, list)| list.as_mut());
    for list in lists.chain([&mut edit.add, &mut edit.remove]) {
        list.iter_mut().for_each(|item| *item = item.trim().to_owned());
        if list.len() > ITEMS_MAX || list.iter().any(|item| item.is_empty() || item.len() > ITEM_BYTES_MAX) {
            return Err(format!(
                "a list in an edit can have at most {ITEMS_MAX} entries, each of 1 to {ITEM_BYTES_MAX} bytes"
            ));
        }
    }
    match edit.section {
        _ if edit.name.len() > ITEM_BYTES_MAX => Err(format!("a name can have at most {ITEM_BYTES_MAX} bytes")),
        _ if edit.action == EditAction::Delete && (has_grant || has_members) => Err("delete takes only a name".into()),
        PolicySection::Grants if has_members => Err("add and remove are for groups and tags; use grant".into()),
        PolicySection::Grants => edit_grant(text, edit),
        _ if has_grant => Err("grant is for the section grants; use add and remove".into()),
        PolicySection::Groups => edit_list(text, "groups", "group:", edit),
        PolicySection::TagOwners => edit_list(text, "tagOwners", "tag:", edit),
    }
}

fn edit_list(text: &mut Text, section: &str, prefix: &str, edit: PolicyEdit) -> Result<(), String> {
    let name = edit.name.trim();
    let name = if name.contains(':') { name.to_owned() } else { format!("{prefix}{name}") };
    let section = field_or_new(text, &text.root(), section)?;
    let entry = match (edit.action, text.entries(&section)?.into_iter().find(|entry| entry.name == name)) {
        (EditAction::Create, None) => text.add_entry(&section, &name)?,
        (EditAction::Create, Some(_)) => return Err(format!("{name:?} already exists; add to it instead")),
        (_, None) => return Err(format!("the policy does not define {name:?}; check the name, or create it")),
        (EditAction::Update, Some(entry)) => entry,
        (EditAction::Delete, Some(_)) => return text.remove(&text.entries(&section)?, |_, entry| entry.name == name),
    };
    let present = BTreeSet::from_iter(text.strings(&entry)?.iter().map(|member| member_key(member)));
    if let Some(absent) = edit.remove.iter().find(|member| !present.contains(&member_key(member))) {
        return Err(format!("{name:?} does not list {absent:?}; use the name as the policy writes it"));
    }
    let removed = BTreeSet::from_iter(edit.remove.iter().map(|member| member_key(member)));
    let added = edit.add.iter().map(|member| as_member(member)).collect();
    update(text, &entry, |old| removed.contains(&member_key(old)), added, member_key)
}

fn edit_grant(text: &mut Text, mut edit: PolicyEdit) -> Result<(), String> {
    let section = field_or_new(text, &text.root(), "grants")?;
    if edit.action == EditAction::Create {
        if !edit.name.is_empty() {
            return Err("a new grant is added at the end, and takes no name".into());
        }
        let fields = edit.grant.by_name().into_iter().filter_map(|(name, list)| {
            Some(format!("\"{name}\": [{}]", quoted(list.take().filter(|list| !list.is_empty())?).join(", ")))
        });
        return text.add_elements(&section, &[format!("{{{}}}", Vec::from_iter(fields).join(", "))]);
    }
    let grants = text.elements(&section)?;
    let index = edit.name.parse::<usize>().ok().filter(|index| *index < grants.len());
    let index = index.ok_or_else(|| format!("there is no grant {:?}; see: hsraft policy grants list", edit.name))?;
    if edit.action == EditAction::Delete {
        return text.remove(&grants, |at, _| at == index);
    }
    let grant = &grants[index];
    for (name, list) in edit.grant.by_name() {
        match (list.take(), field(text, grant, name)?) {
            (Some(list), _) if !list.is_empty() => {
                let (wanted, field) = (BTreeSet::from_iter(list.clone()), field_or_new(text, grant, name)?);
                update(text, &field, |old| !wanted.contains(old), list, str::to_owned)?;
            }
            (Some(_), Some(old)) => text.remove(&text.entries(grant)?, |_, field| field.name == old.name)?,
            _ => {}
        }
    }
    Ok(())
}

/// Adds only what the list lacks, and first, while the old items still show its layout.
fn update(
    text: &mut Text,
    list: &Item,
    is_removed: impl Fn(&str) -> bool,
    mut added: Vec<String>,
    key: fn(&str) -> String,
) -> Result<(), String> {
    let old = text.strings(list)?;
    let mut present = BTreeSet::from_iter(old.iter().filter(|item| !is_removed(item)).map(|item| key(item)));
    added.retain(|item| present.insert(key(item)));
    text.add_elements(list, &quoted(added))?;
    text.remove(&text.elements(list)?, |at, _| old.get(at).is_some_and(|item| is_removed(item)))
}

fn quoted(items: Vec<String>) -> Vec<String> {
    items.into_iter().map(|item| Value::from(item).to_string()).collect()
}

/// A user without a domain is written with a bare `@`.
fn as_member(name: &str) -> String {
    if name.contains(['@', ':']) { name.to_owned() } else { format!("{name}@") }
}

fn member_key(name: &str) -> String {
    if name.contains(':') { name.trim().to_owned() } else { policy::name_key(&as_member(name.trim())) }
}

fn field(text: &Text, object: &Item, name: &str) -> Result<Option<Item>, String> {
    Ok(text.entries(object)?.into_iter().find(|it| is_key(&it.name, name)))
}

fn field_or_new(text: &mut Text, object: &Item, name: &str) -> Result<Item, String> {
    field(text, object, name)?.map_or_else(|| text.add_entry(object, name), Ok)
}
