//! Frames, each of which has one or more messages.

use bytes::{Buf, Bytes};
use prost::Message;
use roomkeeper_protocol::append_json_line;

use crate::wire::{Command, Reply};

/// How a socket's frames are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// Text, with one message a line.
    Json,
    /// Each message follows its length as a varint.
    Protobuf,
}

impl Encoding {
    /// Both.
    pub const ALL: [Self; 2] = [Self::Json, Self::Protobuf];

    /// The WebSocket subprotocol's name.
    #[must_use]
    pub const fn subprotocol(self) -> &'static str {
        match self {
            Self::Json => "centrifuge-json",
            Self::Protobuf => "centrifuge-protobuf",
        }
    }

    /// Takes the first command out of a frame that is not empty.
    ///
    /// # Errors
    /// The frame is malformed.
    pub fn decode(self, frame: &mut Bytes) -> Result<Command, String> {
        match self {
            Self::Protobuf => Command::decode_length_delimited(frame).map_err(|error| error.to_string()),
            Self::Json => {
                if !frame.trim_ascii_start().starts_with(b"{") {
                    return Err("expected a JSON object".to_owned());
                }
                let mut commands = serde_json::Deserializer::from_slice(frame).into_iter();
                let command = commands.next().transpose().map_err(|error| error.to_string())?;
                let rest = frame[commands.byte_offset()..].trim_ascii_start().len();
                frame.advance(frame.len() - rest);
                Ok(command.unwrap_or_default())
            }
        }
    }

    /// A frame with these messages. `None`: there are none, and clients refuse an empty frame.
    #[must_use]
    pub fn encode(self, replies: impl IntoIterator<Item = Reply>) -> Option<Bytes> {
        let mut frame = Vec::new();
        for reply in replies {
            match self {
                Self::Protobuf => frame.extend(reply.encode_length_delimited_to_vec()),
                Self::Json => {
                    let json = serde_json::to_vec(&reply).expect("data for JSON clients is JSON");
                    append_json_line(&mut frame, &json);
                }
            }
        }
        if self == Self::Json {
            frame.pop();
        }
        (!frame.is_empty()).then(|| frame.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::RpcResult;

    #[test]
    fn frame_is_read_command_by_command() {
        let json = b"{\"id\":1,\"connect\":{\"token\":null,\"name\":\"js\"}}\n{\"id\":2,\"publish\":{\"channel\":\"a\",\"data\":[ ]}}\r\n";
        let protobuf = b"\x04\x08\x01\x22\x00\x0c\x08\x02\x3a\x08\x0a\x01a\x12\x03[ ]";
        for (encoding, frame) in [(Encoding::Json, &json[..]), (Encoding::Protobuf, protobuf)] {
            let mut frame = Bytes::from_static(frame);
            assert!(encoding.decode(&mut frame).unwrap().connect.is_some());
            assert_eq!(encoding.decode(&mut frame).unwrap().publish.unwrap().data, "[ ]");
            assert!(frame.is_empty());
        }
    }

    #[test]
    fn malformed_frame_is_refused() {
        for frame in ["[1]", "{\"id\":-1}", "{\"id\":1", " "] {
            for encoding in Encoding::ALL {
                assert!(encoding.decode(&mut frame.into()).is_err(), "{frame}");
            }
        }
    }

    #[test]
    fn line_break_in_data_does_not_split_a_message() {
        let reply = Reply { id: 1, rpc: Some(RpcResult { data: "[\r\n{}]".into() }), ..Reply::default() };
        let frame = Encoding::Json.encode([reply, Reply::default()]).unwrap();
        assert_eq!(frame, "{\"id\":1,\"rpc\":{\"data\":[  {}]}}\n{}");
        assert_eq!(Encoding::Json.encode([]), None);
    }
}
