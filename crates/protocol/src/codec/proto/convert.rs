//! Conversions between single values and their protobuf forms.

use std::fmt::{Display, Write as _};
use std::str::FromStr;

use bytes::Bytes;
use roomkeeper_types::{
    AppName, ClusterId, ConsumerId, Epoch, FileId, LifeId, MessageId, NodeId, Offset, RoomName, ShardId,
    Timestamp, Token, UserId,
};

use crate::Error;

/// A type of the vocabulary and its form in the schema.
pub(super) trait Convert: Sized {
    /// The generated type.
    type Form;

    fn write(&self) -> Self::Form;

    fn read(form: Self::Form) -> Result<Self, Wrong>;

    /// Reads an array; the error says which element is wrong.
    fn read_all(forms: Vec<Self::Form>) -> Result<Vec<Self>, Wrong> {
        let read = |(index, form)| Self::read(form).map_err(|wrong| wrong.at(&format!("[{index}]")));
        forms.into_iter().enumerate().map(read).collect()
    }
}

/// Reads one field of a message; the error names it.
pub(super) fn read<T: Convert>(field: &str, form: T::Form) -> Result<T, Wrong> {
    T::read(form).map_err(|wrong| wrong.at(field))
}

/// What is wrong, and with which field.
#[derive(Debug)]
pub(super) struct Wrong {
    /// The field's path, as far as it is known.
    place: String,
    error: Box<Error>,
}

impl Wrong {
    pub(super) fn new(message: impl Into<String>) -> Self {
        Error::bad_request(message).into()
    }

    /// Prefixes the path with the enclosing field or array element.
    pub(super) fn at(self, outer: &str) -> Self {
        let dot = if self.place.is_empty() || self.place.starts_with('[') { "" } else { "." };
        Self { place: format!("{outer}{dot}{}", self.place), ..self }
    }
}

impl From<Error> for Wrong {
    fn from(error: Error) -> Self {
        Self { place: String::new(), error: Box::new(error) }
    }
}

impl From<Wrong> for Error {
    fn from(Wrong { place, error }: Wrong) -> Self {
        if place.is_empty() {
            return *error;
        }
        Self { message: format!("{place}: {}", error.message), ..*error }
    }
}

impl<T: Convert> Convert for Option<T> {
    type Form = Option<T::Form>;

    fn write(&self) -> Self::Form {
        self.as_ref().map(T::write)
    }

    fn read(form: Self::Form) -> Result<Self, Wrong> {
        form.map(T::read).transpose()
    }
}

impl<T: Convert> Convert for Box<T> {
    type Form = T::Form;

    fn write(&self) -> Self::Form {
        T::write(self)
    }

    fn read(form: Self::Form) -> Result<Self, Wrong> {
        T::read(form).map(Self::new)
    }
}

impl<T: Convert> Convert for Vec<T> {
    type Form = Vec<T::Form>;

    fn write(&self) -> Self::Form {
        self.iter().map(T::write).collect()
    }

    fn read(form: Self::Form) -> Result<Self, Wrong> {
        T::read_all(form)
    }
}

macro_rules! same {
    ($($name:ty),+) => {$(
        impl Convert for $name {
            type Form = Self;

            fn write(&self) -> Self {
                self.clone()
            }

            fn read(form: Self) -> Result<Self, Wrong> {
                Ok(form)
            }
        }
    )+};
}

macro_rules! numbers {
    ($($name:ident($inner:ty)),+) => {$(
        impl Convert for $name {
            type Form = $inner;

            fn write(&self) -> $inner {
                self.0
            }

            fn read(form: $inner) -> Result<Self, Wrong> {
                Ok(Self(form))
            }
        }
    )+};
}

macro_rules! uuids {
    ($($name:ident),+) => {$(
        impl Convert for $name {
            type Form = Bytes;

            fn write(&self) -> Bytes {
                // prost clones the form, for which a plain copy would allocate again.
Bytes::from_owner(self.0)
            }

            fn read(form: Bytes) -> Result<Self, Wrong> {
                let uuid = form[..].try_into().map(Self);
                uuid.map_err(|_| Wrong::new(format!("expected the 16 bytes of a UUID, got {}", form.len())))
            }
        }
    )+};
}

/// Enough for a life, which is written in pieces, and for most names.
const TEXT_BYTES: usize = 32;

macro_rules! texts {
    ($($name:ident),+) => {$(
        impl Convert for $name {
            type Form = String;

            fn write(&self) -> String {
                let mut text = String::with_capacity(TEXT_BYTES);
write!(text, "{self}").expect("a string takes any text");
text
            }

            fn read(form: String) -> Result<Self, Wrong> {
                parse(&form)
            }
        }
    )+};
}

same!(bool, u32, u64, String, Bytes);
numbers!(NodeId(u32), ShardId(u32), Epoch(u64), Offset(u64), Timestamp(u64));
uuids!(ClusterId, FileId, MessageId);
texts!(AppName, ConsumerId, LifeId, RoomName, UserId);

fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, Wrong> {
    text.parse().map_err(|error| Wrong::new(format!("{error}")))
}

impl Convert for Token {
    type Form = String;

    fn write(&self) -> String {
        self.secret().to_owned()
    }

    fn read(form: String) -> Result<Self, Wrong> {
        Ok(form.into())
    }
}
