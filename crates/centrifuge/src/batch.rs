//! The three forms in which a body of Centrifugo's HTTP API carries requests, and their responses.

use std::collections::BTreeMap;

use roomkeeper_protocol::Error;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::api::{Outcome, Request, Response};
use crate::wire::{self, or_default, read_body};

/// Most requests of one body.
const REQUESTS_MAX: usize = 1_000;

/// The requests of one body.
pub struct Batch {
    /// In their order. One that cannot be read does not affect the others.
    pub requests: Vec<Result<Request, wire::Error>>,
    /// Whether they may run at once.
    pub is_parallel: bool,
    /// How to answer them.
    pub form: Form,
}

/// The form of a body, with what its response repeats of each request.
pub enum Form {
    /// `POST /api/METHOD`.
    Single,
    /// `POST /api/batch`, with the methods.
    Commands(Vec<String>),
    /// `POST /api`, with the ids.
    Lines(Vec<u32>),
}

/// A request of `POST /api`.
#[derive(Deserialize)]
struct Line<'b> {
    #[serde(default, deserialize_with = "or_default")]
    id: u32,
    method: Option<Method>,
    #[serde(borrow)]
    params: Option<&'b RawValue>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Method {
    Name(String),
    Number(u32),
}

impl Batch {
    /// Reads a body of `POST /api/{method}`.
    ///
    /// # Errors
    /// The method is `batch`, and the body is no list of commands.
    pub fn of_method(method: &str, body: &[u8]) -> Result<Self, Error> {
        #[derive(Deserialize)]
        struct Commands<'b> {
            #[serde(borrow)]
            commands: Vec<&'b RawValue>,
            #[serde(default, deserialize_with = "or_default")]
            parallel: bool,
        }
        if method != "batch" {
            let requests = vec![Request::decode(method, body)];
            return Ok(Self { requests, is_parallel: false, form: Form::Single });
        }
        let Commands { commands, parallel } = read_body(body)?;
        if commands.len() > REQUESTS_MAX {
            return Err(Error::bad_request(format!("commands: expected at most {REQUESTS_MAX}")));
        }
        let (methods, requests) = commands.into_iter().map(read_command).unzip();
        Ok(Self { requests, is_parallel: parallel, form: Form::Commands(methods) })
    }

    /// Reads a body of `POST /api`: one or more objects with `method` and `params`.
    ///
    /// # Errors
    /// It is anything else.
    pub fn of_lines(body: &[u8]) -> Result<Self, Error> {
        let lines = serde_json::Deserializer::from_slice(body).into_iter::<Line<'_>>().take(REQUESTS_MAX + 1);
        let lines: Vec<_> =
            lines.collect::<Result<_, _>>().map_err(|error| Error::bad_request(format!("body: {error}")))?;
        if !(1..=REQUESTS_MAX).contains(&lines.len()) {
            let text = format!("body: expected 1 to {REQUESTS_MAX} objects with method and params");
            return Err(Error::bad_request(text));
        }
        let (ids, requests) = lines.iter().map(|line| (line.id, line.request())).unzip();
        Ok(Self { requests, is_parallel: false, form: Form::Lines(ids) })
    }
}

/// The method and the request of one command of `batch`.
fn read_command(command: &RawValue) -> (String, Result<Request, wire::Error>) {
    let fields: Result<BTreeMap<String, Option<&RawValue>>, _> = serde_json::from_str(command.get());
    let mut given = fields.into_iter().flatten().filter_map(|(name, fields)| Some((name, fields?)));
    match (given.next(), given.next()) {
        (Some((method, fields)), None) => {
            let request = Request::decode(&method, fields.get().as_bytes());
            (method, request)
        }
        _ => (String::new(), Err(Error::bad_request("command: expected an object with one method").into())),
    }
}

impl Line<'_> {
    fn request(&self) -> Result<Request, wire::Error> {
        let lowercase;
        let method = match &self.method {
            Some(Method::Name(name)) => {
                lowercase = name.to_ascii_lowercase();
                lowercase.as_str()
            }
            // Libraries that are generated from the protocol leave a 0 out.
            Some(Method::Number(0)) | None => "publish",
            Some(Method::Number(1)) => "broadcast",
            Some(Method::Number(2)) => "unsubscribe",
            Some(Method::Number(3)) => "disconnect",
            Some(Method::Number(4)) => "presence",
            Some(Method::Number(5)) => "presence_stats",
            Some(Method::Number(6)) => "history",
            Some(Method::Number(7)) => "history_remove",
            Some(Method::Number(11)) => "subscribe",
            Some(Method::Number(_)) => return Err(wire::Error::not_available("this method")),
        };
        Request::decode(method, self.params.map_or("{}", RawValue::get).as_bytes())
    }
}

/// A response within a longer body.
#[derive(Serialize)]
struct Entry<'r> {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'r wire::Error>,
    /// The result, under its name.
    #[serde(flatten)]
    result: BTreeMap<&'r str, &'r Outcome>,
}

impl<'r> Entry<'r> {
    fn new(id: u32, name: &'r str, response: &'r Response) -> Self {
        let id = (id != 0).then_some(id);
        match response {
            Response::Result(outcome) => Self { id, error: None, result: BTreeMap::from([(name, outcome)]) },
            Response::Error(error) => Self { id, error: Some(error), result: BTreeMap::new() },
        }
    }
}

impl Form {
    /// The body with one response for each request.
    #[must_use]
    pub fn encode(&self, responses: &[Response]) -> Vec<u8> {
        match self {
            Self::Single => responses.iter().map(to_json).collect::<Vec<_>>().concat(),
            Self::Commands(methods) => {
                let replies = methods.iter().zip(responses).map(|(method, it)| Entry::new(0, method, it));
                to_json(&BTreeMap::from([("replies", replies.collect::<Vec<_>>())]))
            }
            Self::Lines(ids) => {
                let lines = ids.iter().zip(responses).map(|(id, it)| to_json(&Entry::new(*id, "result", it)));
                let one_line = |mut json: Vec<u8>| {
                    // Outside strings, which cannot contain it, a line break in a message's data is white space.
                    json.retain(|byte| !matches!(byte, b'\n' | b'\r'));
                    json
                };
                lines.map(one_line).collect::<Vec<_>>().join(&b'\n')
            }
        }
    }
}

fn to_json<T: Serialize>(value: &T) -> Vec<u8> {
    serde_json::to_vec(value).expect("data for JSON clients is JSON")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{HistoryResult, Publication};

    /// Answers each request with its error, or with a history whose data has a line break.
    fn answer(batch: Batch) -> String {
        let respond = |request: Result<Request, wire::Error>| match request {
            Ok(_) => {
                let publications = vec![Publication { data: "[\n]".into(), ..Publication::default() }];
                Response::Result(Outcome::History(HistoryResult { publications, ..HistoryResult::default() }))
            }
            Err(error) => Response::Error(wire::Error { code: error.code, ..wire::Error::default() }),
        };
        let responses: Vec<_> = batch.requests.into_iter().map(respond).collect();
        String::from_utf8(batch.form.encode(&responses)).unwrap()
    }

    #[test]
    fn each_line_of_the_older_form_is_answered_by_one_line() {
        let body = br#"{"id":7,"method":"HISTORY","params":{"channel":"a"}}
            {"method":6,"params":{"channel":"a"}} {"method":"info","params":[]} {"params":{"channel":"a"}}"#;
        let history = r#""result":{"publications":[{"data":[]}],"epoch":"","offset":0}}"#;
        let expected = [
            format!(r#"{{"id":7,{history}"#),
            format!("{{{history}"),
            r#"{"error":{"code":108}}"#.to_owned(),
            r#"{"error":{"code":107}}"#.to_owned(),
        ];
        assert_eq!(answer(Batch::of_lines(body).unwrap()), expected.join("\n"));
        for body in ["", "{", &"{}".repeat(REQUESTS_MAX + 1)] {
            assert!(Batch::of_lines(body.as_bytes()).is_err());
        }
    }

    #[test]
    fn bad_command_of_a_batch_fails_alone() {
        let body =
            br#"{"commands":[null,{"history":{},"presence":{}},{"batch":{}},{"publish":null,"history":{}}]}"#;
        let answer: serde_json::Value = answer(Batch::of_method("batch", body).unwrap()).parse().unwrap();
        let codes = [0, 1, 2].map(|index| &answer["replies"][index]["error"]["code"]);
        assert_eq!(codes, [107, 107, 108]);
        assert_eq!(answer["replies"][3]["history"]["offset"], 0);
        assert!(Batch::of_method("batch", b"{}").is_err());
    }
}
