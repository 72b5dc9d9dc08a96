//! Where the code of a bundle comes from, so that errors name the lines of the author's files.

use roomkeeper_types::AppCode;

/// Parsed from the file beside a bundle whose name is the bundle's and `.origins`. `bundle.mjs` of the command line writes it: a sorted
/// JSON array of `[line, column, origin]`. Lines and columns count from 1, columns in bytes. An origin such as `clock.ts:20` holds up to
/// the next entry; `null` is the code of packages.
#[derive(Default)]
pub(crate) struct Origins {
    /// `None`: the app is no bundle.
    bundle: Option<String>,
    entries: Vec<(u32, u32, Option<String>)>,
}

impl Origins {
    pub(crate) fn of(code: &AppCode) -> Result<Self, String> {
        let path = format!("{}.origins", code.entry);
        let Some(text) = code.files.get(&path) else { return Ok(Self::default()) };
        let entries = serde_json::from_str(text).map_err(|error| format!("{path}: {error}"))?;
        Ok(Self { bundle: Some(code.entry.clone()), entries })
    }

    pub(crate) fn is_bundle(&self) -> bool {
        self.bundle.is_some()
    }

    /// The author's file and line for a `place` such as `clock.ts:20` and its column; `None` within a package.
    pub(crate) fn find<'a>(&'a self, place: &'a str, column: &str) -> Option<&'a str> {
        let Some((_, line)) =
            place.rsplit_once(':').filter(|(file, _)| Some(*file) == self.bundle.as_deref())
        else {
            return Some(place);
        };
        let at = (line.parse().ok()?, column.parse().ok()?);
        let behind = self.entries.partition_point(|(line, column, _)| (*line, *column) <= at);
        self.entries[behind.checked_sub(1)?].2.as_deref()
    }
}
