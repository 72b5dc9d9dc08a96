//! How a node without a certificate begins a relay at another node's peer port.
//!
//! ```text
//! caller   "RKRL" │ secret: len u16, text
//! called   1, if the secret is right; then the connection carries HTTP, as one at the client port does
//! ```

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::Connection;
use crate::Credentials;

/// How such a connection begins. As long as that of pings.
pub const RELAY_MAGIC: &[u8; 4] = b"RKRL";
const ADMITTED: u8 = 1;

impl Connection {
    /// Asks the other end to take this connection as a relay. It closes the connection if the secret is wrong.
    pub(super) async fn ask_to_relay(&mut self, secret: &str) -> io::Result<()> {
        let len = u16::try_from(secret.len()).map_err(io::Error::other)?;
        self.write_all(&[RELAY_MAGIC, &len.to_be_bytes()[..], secret.as_bytes()].concat()).await?;
        match self.read_u8().await {
            Ok(ADMITTED) => Ok(()),
            Ok(_) | Err(_) => Err(io::Error::other("its peer port refused the relay")),
        }
    }

    /// Reads that request, and admits a caller that knows the secret.
    pub async fn admit_relay(&mut self, credentials: &Credentials) -> io::Result<()> {
        self.read_exact(&mut [0; RELAY_MAGIC.len()]).await?;
        let mut secret = vec![0; self.read_u16().await?.into()];
        self.read_exact(&mut secret).await?;
        credentials.admit(None, str::from_utf8(&secret).ok()).map_err(io::Error::other)?;
        self.write_u8(ADMITTED).await
    }
}
