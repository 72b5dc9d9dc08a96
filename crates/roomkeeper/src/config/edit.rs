//! Changes settings in the text of a configuration file, and keeps its comments and layout.

use anyhow::Result;
use toml::{Table, Value};
use toml_edit::{Array, DocumentMut, Item, RawString, TableLike};

/// `text` with the values of `settings`. It removes no setting.
pub(crate) fn rewrite(text: &str, settings: &Table) -> Result<String> {
    let mut document: DocumentMut = text.parse()?;
    let old: Table = text.parse()?;
    update(document.as_table_mut(), &old, settings)?;
    Ok(document.to_string())
}

fn update(written: &mut dyn TableLike, old: &Table, new: &Table) -> Result<()> {
    for (key, value) in new.iter().filter(|(key, value)| old.get(key.as_str()) != Some(*value)) {
        if let (Some(Value::Table(old)), Value::Table(new)) = (old.get(key), value)
            && let Some(table) = written.get_mut(key).and_then(Item::as_table_like_mut)
        {
            update(table, old, new)?;
            continue;
        }
        let mut fresh: toml_edit::Value = value.to_string().parse()?;
        let Some(present) = written.get_mut(key).and_then(Item::as_value_mut) else {
            written.insert(key, Item::Value(fresh));
            continue;
        };
        let texts: Option<Vec<&str>> =
            value.as_array().and_then(|values| values.iter().map(Value::as_str).collect());
        if let Some((list, texts)) = present.as_array_mut().zip(texts) {
            update_list(list, &texts);
            continue;
        }
        *fresh.decor_mut() = present.decor().clone();
        *present = fresh;
    }
    Ok(())
}

/// Removes the entries that are not `wanted`, and appends the missing ones.
fn update_list(list: &mut Array, wanted: &[&str]) {
    let text = |raw: Option<&RawString>| raw.and_then(RawString::as_str).unwrap_or_default().to_owned();
    for at in (0..list.len()).rev() {
        if list.get(at).and_then(toml_edit::Value::as_str).is_some_and(|entry| wanted.contains(&entry)) {
            continue;
        }
        let removed = list.remove(at);
        let comments = text(removed.decor().prefix()) + &text(removed.decor().suffix());
        if !comments.contains('#') {
            continue;
        }
        let before = |rest: String| format!("{}\n{}", comments.trim_end(), rest.trim_start_matches('\n'));
        if let Some(next) = list.get_mut(at) {
            let prefix = before(text(next.decor().prefix()));
            next.decor_mut().set_prefix(prefix);
        } else {
            let trailing = before(text(Some(list.trailing())));
            list.set_trailing(trailing);
        }
    }
    for &entry in wanted {
        if !list.iter().any(|present| present.as_str() == Some(entry)) {
            list.push(entry);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::set;

    #[test]
    fn every_comment_stays_wherever_the_settings_are_written() {
        for text in [
            "# one\nzone = 'a' # two\n\n[auth] # three\nkeys = [\n  # four\n  'old', # five\n  'kept',\n  # six\n  'last',\n]\n",
            "# one\nzone = 'a' # two\nauth.keys = ['old', 'kept'] # three\n",
            "auth = { keys = ['kept'] } # one\n[cluster]\n# two\nshards = 2\n",
        ] {
            let mut settings: Table = text.parse().unwrap();
            assert_eq!(rewrite(text, &settings).unwrap(), text);
            set(&mut settings, "auth.keys", vec!["kept", "new"].into()).unwrap();
            set(&mut settings, "cluster.join", vec!["a:1"].into()).unwrap();
            set(&mut settings, "zone", "b".into()).unwrap();
            let changed = rewrite(text, &settings).unwrap();
            assert_eq!(changed.parse::<Table>().unwrap(), settings, "{changed}");
            for comment in text.lines().filter_map(|line| Some(&line[line.find('#')?..])) {
                assert!(changed.contains(comment), "{comment}: {changed}");
            }
        }
    }
}
