//! The query of `GET /v1/rooms/{room}/messages`, which reads the log or a page of current messages.

use http::Uri;
use roomkeeper_protocol::{Command, Direction, Error, From, History, Isolation, Only, Page, RoomRef, Start};
use roomkeeper_types::{MessageId, Offset, Timestamp};
use serde::Deserialize;

use super::request::query;

pub(super) const PARAMETERS: &[&str] =
    &["from", "to", "last", "limit", "life", "current", "id", "time", "direction", "ref", "only", "threads"];

#[derive(Deserialize)]
struct Query {
    from: Option<String>,
    to: Option<u64>,
    last: Option<u64>,
    limit: Option<u32>,
    #[serde(default)]
    current: bool,
    id: Option<MessageId>,
    time: Option<u64>,
    direction: Option<Direction>,
    #[serde(rename = "ref")]
    thread: Option<MessageId>,
    only: Option<Only>,
    #[serde(default)]
    threads: bool,
}

pub(super) fn read(uri: &Uri) -> Result<Command, Error> {
    let query: Query = query(uri)?;
    if query.current || query.id.is_some() || query.time.is_some() || query.thread.is_some() {
        read_page(query).map(Command::Page)
    } else if query.direction.is_some() || query.only.is_some() {
        Err(Error::bad_request("current: expected true, as there is a direction or an only"))
    } else if query.threads {
        Err(Error::bad_request("current: expected true, because only a page counts the replies of threads"))
    } else {
        read_history(query).map(Command::History)
    }
}

fn read_page(
    Query { from, to, last, limit, id, time, direction, thread, only, threads, .. }: Query,
) -> Result<Page, Error> {
    if to.is_some() {
        return Err(Error::bad_request("to: a page of current messages ends by its limit"));
    }
    let from = match (from.as_deref(), last, id, time) {
        (None | Some("beginning"), None, None, None) => Start::Beginning,
        (Some("latest"), None, None, None) | (None, Some(_), None, None) => Start::Latest,
        (Some(text), None, None, None) => {
            let expected = |_| Error::bad_request("from: expected an offset, beginning or latest");
            Start::Offset(Offset(text.parse().map_err(expected)?))
        }
        (None, None, Some(id), None) => Start::Id(id),
        (None, None, None, Some(time)) => Start::Time(Timestamp(time)),
        _ => return Err(Error::bad_request("from: expected only one of from, last, id and time")),
    };
    let limit = last.map(|count| Page::limit_of_last(count, limit)).or(limit);
    Ok(Page { room: RoomRef::default(), from, direction, limit, thread, only, threads })
}

fn read_history(Query { from, to, last, limit, .. }: Query) -> Result<History, Error> {
    let from = match from.as_deref() {
        None | Some("beginning") => None,
        Some(text) => {
            let expected = || Error::bad_request("from: expected an offset, or beginning");
            Some(Offset(text.parse().map_err(|_| expected())?))
        }
    };
    let from = match (from, to, last) {
        (None, None, None) => From::Beginning,
        (None, None, Some(count)) => From::Last(count),
        (Some(from), None, None) => From::Offset(from),
        (Some(from), Some(to), None) => From::Range(from, Offset(to)),
        (_, _, Some(_)) => return Err(Error::bad_request("last: expected without from and to")),
        (None, Some(_), None) => {
            return Err(Error::bad_request("from: expected an offset, as there is a to"));
        }
    };
    Ok(History { room: RoomRef::default(), from, limit, isolation: Isolation::Committed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_query_of_every_form_is_read() {
        let from = |query: &str| {
            let uri = format!("/v1/rooms/a/messages?{query}").parse().unwrap();
            super::query(&uri).and_then(read_history).map(|history| history.from)
        };
        assert_eq!(from(""), Ok(From::Beginning));
        assert_eq!(from("from=beginning&limit=3"), Ok(From::Beginning));
        assert_eq!(from("from=7"), Ok(From::Offset(Offset(7))));
        assert_eq!(from("from=7&to=9"), Ok(From::Range(Offset(7), Offset(9))));
        assert_eq!(from("last=7"), Ok(From::Last(7)));
        let wrong =
            ["last=7&from=1", "last=7&to=1", "last=x", "from=-1", "from=x", "to=9", "to=x", "limit=x"];
        for wrong in wrong {
            assert!(from(wrong).is_err(), "{wrong}");
        }
    }
}
