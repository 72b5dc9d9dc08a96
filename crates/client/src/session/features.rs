//! Commands that an older server would misread. It ignores fields that it does not know, and would create an open room instead of a
//! granted one.

use roomkeeper_protocol::{CONVERSATIONS_FEATURE, Command, FILES_FEATURE, SEARCH_FEATURE, SUMMARY_VIEW};
use tokio::time::Instant;

use super::Session;
use crate::Error;

/// Features that a server lists in its reply to `hello`.
pub(crate) const GRANTS: &str = "grants";
pub(crate) const EDITS: &str = "edits";
pub(crate) const LINEAGE: &str = "lineage";
pub(crate) const PAGES: &str = "pages";

/// The error for a server that lacks a feature.
pub(crate) fn unsupported(feature: &str) -> Error {
    let text = format!(
        "the server does not support the feature \"{feature}\": upgrade the cluster, and run `roomkeeper upgrade finish`"
    );
    roomkeeper_protocol::Error::bad_request(text).into()
}

fn required_feature(command: &Command) -> Option<&'static str> {
    match command {
        Command::Search(_) => Some(SEARCH_FEATURE),
        Command::Links(_) => Some(FILES_FEATURE),
        Command::Publish(publish) if publish.has_files() => Some(FILES_FEATURE),
        _ if command.properties().needs_format_5 => Some(CONVERSATIONS_FEATURE),
        Command::Publish(publish) => {
            let mut attributes = publish.messages.iter().filter_map(|it| it.attributes.as_ref()).peekable();
            attributes.peek()?;
            Some(if attributes.any(|it| it.stream.is_some()) { PAGES } else { EDITS })
        }
        Command::Page(_) => Some(PAGES),
        Command::Watch(watch) if watch.view == SUMMARY_VIEW => Some(PAGES),
        Command::Create(create) if create.options.access.is_some() => Some(GRANTS),
        _ => None,
    }
}

impl<W> Session<W> {
    /// Fails the next commands for as long as they need a feature that the server lacks. `None`: the next one has to wait, for
    /// example for the reply to `hello`.
    pub(super) fn refuse_unsupported(&mut self, now: Instant) -> Option<()> {
        while let Some(feature) = required_feature(self.calls.peek()?) {
            let (hello, _) = self.greeting.as_ref()?;
            if hello.features.iter().any(|known| known == feature) {
                break;
            }
            let entry = self.calls.next(now)?;
            self.refused(entry, unsupported(feature));
        }
        Some(())
    }
}
