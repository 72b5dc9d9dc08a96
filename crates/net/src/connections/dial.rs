//! Outgoing connections, on which this node relays for its clients.

use std::io;

use roomkeeper_tls::Protocol;

use super::{Connection, Connections, look_up};
use crate::connect_to_any;

impl Connections {
    /// Connects to a port of another node, to relay to it for a client.
    ///
    /// # Errors
    /// There is no slot or no connection, or the node is not who it should be: [`roomkeeper_tls::explain`] tells.
    pub async fn connect(&self, host: &str, port: u16, is_encrypted: bool) -> io::Result<Connection> {
        let slot = self.relay().map_err(io::Error::other)?;
        let tcp = connect_to_any(&look_up(host, port).await?).await?;
        tcp.set_nodelay(true)?;
        let connection = Connection::new(tcp, slot, None);
        if is_encrypted { connection.check(&self.encryption.roots, host).await } else { Ok(connection) }
    }

    /// Connects to the peer port of another node, to relay to it for a client.
    ///
    /// # Errors
    /// As [`Connections::connect`], or the node refuses the relay.
    pub async fn connect_to_node(&self, address: &str) -> io::Result<Connection> {
        let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = parts.ok_or_else(|| io::Error::other("its peer address is not host:port"))?;
        let connect = || self.connect(host.trim_matches(['[', ']']), port, false);
        if let Some(certificate) = &self.credentials.certificate {
            match connect().await?.join(certificate, address, Protocol::Relay).await {
                Err(error) if self.credentials.has_no_certificate(address, &error) => {}
                joined => return joined,
            }
        }
        let mut connection = connect().await?;
        connection.ask_to_relay(self.credentials.secret.as_deref().unwrap_or_default()).await?;
        Ok(connection)
    }
}
