//! I37, pages: a page holds exactly the messages that its query selects from the log below its `head`, each with its text at that point.
//! Its `previous` and `next` skip and repeat no message. Its `head` follows every write that was acked before the request, and its
//! reader has a grant there.

use roomkeeper_types::Offset;

use super::Findings;
use super::chat_log::{ChatLog, below};
use super::counts::{PAGED_EDITS, PAGED_REDACTIONS, PAGES};
use crate::history::History;
use crate::history::chat::{ChatEvent, Item};
use crate::history::readers::{Page, PageQuery, PageStart, ReaderEvent};

pub(super) fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (room, events) in &history.chat {
        let Some(log) = ChatLog::of(events) else { continue };
        for (at, event) in events {
            let ChatEvent::Reader(ReaderEvent::Page { user, began, query, page }) = event else { continue };
            findings.look(1);
            let first = log.first_visible(user, *began, page.head);
            if let Err(why) = first.and_then(|first| compare(&log, first, *query, page)) {
                findings.wrong(room, Some(*at), || {
                    format!("{user}'s page of {query:?} with the head {}: {why}", page.head)
                });
            }
        }
    }
    findings
}

/// The load's rooms are too small for a page to end early.
fn compare(log: &ChatLog<'_>, first: Offset, query: PageQuery, page: &Page) -> Result<(), String> {
    let messages = log.messages(first, page.head);
    let ending_at = |end: usize| end.saturating_sub(query.limit)..end;
    let range = match query.start {
        PageStart::Latest => ending_at(messages.len()),
        PageStart::Backward(offset) => ending_at(below(messages, offset.next()).len()),
        PageStart::Forward(offset) => {
            let start = below(messages, offset).len();
            start..messages.len().min(start + query.limit)
        }
    };
    let expected: Vec<Item> = messages[range.clone()].iter().map(|it| log.current(it, page.head)).collect();
    let offsets = |items: &[Item]| items.iter().map(|item| item.offset.get()).collect::<Vec<_>>();
    if offsets(&page.items) != offsets(&expected) {
        return Err(format!("it has the offsets {:?}, not {:?}", offsets(&page.items), offsets(&expected)));
    }
    if let Some((shown, right)) = page.items.iter().zip(&expected).find(|(shown, right)| shown != right) {
        return Err(format!("it shows {shown:?}, not {right:?}"));
    }
    if page.previous.map_or(0, |previous| below(messages, previous.next()).len()) != range.start {
        return Err(format!("previous is {:?}, which skips or repeats a message", page.previous));
    }
    if page.next > page.head || below(messages, page.next).len() != range.end {
        return Err(format!("next is {}, which skips or repeats a message", page.next));
    }
    Ok(())
}

pub(super) fn count(history: &History, add: &mut impl FnMut(&str, usize)) {
    for (_, event) in history.chat.values().flatten() {
        if let ChatEvent::Reader(ReaderEvent::Page { page, .. }) = event {
            let is_edited = |item: &&Item| item.text.is_some_and(|text| text != item.id);
            add(PAGES, 1);
            add(PAGED_EDITS, page.items.iter().filter(is_edited).count());
            add(PAGED_REDACTIONS, page.items.iter().filter(|item| !item.has_content).count());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::chat::{Chat, id, user};
    use super::super::sample::readers::{logged, redacted, with_text};
    use super::super::sample::{assert_fine, assert_found};
    use super::*;

    fn page(items: Vec<Item>, previous: Option<u64>, next: u64, head: u64) -> Page {
        Page { items, previous: previous.map(Offset), next: Offset(next), head: Offset(head) }
    }

    /// The request follows the ack of offset 5.
    fn judge(reader: &str, start: PageStart, page: Page) -> Findings {
        let mut chat = Chat::with_log();
        chat.store(5);
        let began = chat.tick();
        let query = PageQuery { start, limit: 2 };
        chat.read(ReaderEvent::Page { user: user(reader), began, query, page });
        check(&chat.history)
    }

    /// Eve's page from offset 4, when the log is complete.
    fn middle() -> Page {
        page(vec![with_text(4, 6), redacted(5)], Some(2), 8, 11)
    }

    #[test]
    fn pages_that_match_the_log_at_their_head_are_fine() {
        for (reader, start, page) in [
            ("eve", PageStart::Forward(Offset(4)), middle()),
            ("eve", PageStart::Backward(Offset(5)), middle()),
            ("eve", PageStart::Latest, page(vec![logged(4), logged(5)], Some(3), 6, 6)),
            ("ann", PageStart::Forward(Offset(1)), page(vec![with_text(4, 6), logged(5)], None, 7, 7)),
            ("ann", PageStart::Backward(Offset(2)), page(Vec::new(), None, 4, 9)),
        ] {
            assert_fine(&judge(reader, start, page), 1);
        }
    }

    #[test]
    fn wrong_messages_texts_and_links_are_found() {
        let with_items = |items| Page { items, ..middle() };
        for (page, words) in [
            (with_items(vec![with_text(4, 6)]), "the offsets [4], not [4, 5]"),
            (with_items(vec![with_text(4, 6), with_text(4, 6)]), "the offsets [4, 4], not"),
            (with_items(vec![logged(4), redacted(5)]), "it shows"),
            (with_items(vec![with_text(4, 6), logged(5)]), "it shows"),
            (with_items(vec![Item { id: id(9), ..with_text(4, 6) }, redacted(5)]), "it shows"),
            (Page { previous: None, ..middle() }, "previous is None"),
            (Page { previous: Some(Offset(4)), ..middle() }, "previous is Some"),
            (Page { next: Offset(5), ..middle() }, "next is o5"),
            (Page { next: Offset(9), ..middle() }, "next is o9"),
            (Page { head: Offset(5), ..middle() }, "it lacks o5, which was acked"),
            (Page { head: Offset(12), ..middle() }, "the log ends before that"),
        ] {
            assert_found(&judge("eve", PageStart::Forward(Offset(4)), page), words);
        }
    }

    #[test]
    fn page_after_a_revocation_or_from_before_a_grant_is_found() {
        assert_found(&judge("ann", PageStart::Forward(Offset(4)), middle()), "had no grant");
        let early = page(vec![logged(2), logged(4)], None, 5, 6);
        assert_found(&judge("ann", PageStart::Forward(Offset(1)), early), "the offsets [2, 4], not [4, 5]");
    }
}
