//! Metrics of connections and sockets. Those of commands, limits and fan-out are in the crate `host`.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use roomkeeper_host::label;
use roomkeeper_host::metrics::Table;
use roomkeeper_protocol::CloseCode;

label! {
    /// What a connection is.
    pub(crate) ConnectionKind, "kind" {
        /// No socket, or not yet.
        Http = "http",
        /// A client's room socket that is served here.
        Room = "room",
        /// A client's multiplexed socket.
        Session = "session",
        /// A client's room socket that is relayed to the room's owner.
        Proxied = "proxied",
        /// A room's server-sent events.
        Events = "events",
        /// A multiplexed connection over plain HTTP.
        Fallback = "fallback",
        /// A socket of Centrifuge's protocol.
        Centrifuge = "centrifuge",
        /// A link of another node.
        Relay = "relay",
        /// A channel on such a link.
        Channel = "channel",
    }
}

label! {
    /// How a client was sent to a room's owner.
    pub(crate) RedirectKind, "kind" {
        /// By a `307`.
        Http = "http",
        /// By a `redirect` push.
        Frame = "frame",
    }
}

label! {
    /// How a client's socket ended.
    pub(crate) Closed, "code" {
        Moved = "4300",
        Draining = "4301",
        SessionEnded = "4302",
        Unauthorized = "4500",
        Forbidden = "4501",
        ProtocolError = "4502",
        TooLarge = "4503",
        TooManySockets = "4504",
        /// The client closed it or was gone.
        Gone = "gone",
        /// The client read nothing for `write_stall`.
        Stalled = "stalled",
        /// The client answered no ping.
        Silent = "silent",
    }
}

impl From<CloseCode> for Closed {
    fn from(code: CloseCode) -> Self {
        match code {
            CloseCode::Moved => Self::Moved,
            CloseCode::Draining => Self::Draining,
            CloseCode::SessionEnded => Self::SessionEnded,
            CloseCode::Unauthorized => Self::Unauthorized,
            CloseCode::Forbidden => Self::Forbidden,
            CloseCode::ProtocolError => Self::ProtocolError,
            CloseCode::TooLarge => Self::TooLarge,
            CloseCode::TooManySockets => Self::TooManySockets,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Metrics {
    connections: Table<ConnectionKind, Gauge>,
    pub(crate) connections_max: Gauge,
    pub(crate) bytes_received: Counter,
    pub(crate) bytes_sent: Counter,
    redirects: Table<RedirectKind, Counter>,
    closed: Table<Closed, Counter>,
}

impl Metrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        let help = "Open connections at the client port. `http`: not a WebSocket; `session`: a multiplexed socket; `proxied`: a room socket \
                    that is relayed to its owner; `events`, `fallback`: clients on top of `http`; `centrifuge`; \
                    `relay`: from another node; `channel`: one client's stream on such a connection";
        registry.register("connections", help, self.connections.clone());
        registry.register("connections_max", "Most client connections at once", self.connections_max.clone());
        registry.register_with_unit(
            "sockets_received",
            "Payload received on sockets",
            Unit::Bytes,
            self.bytes_received.clone(),
        );
        registry.register_with_unit(
            "sockets_sent",
            "Payload sent on sockets",
            Unit::Bytes,
            self.bytes_sent.clone(),
        );
        registry.register("redirects", "Clients redirected to a room's owner", self.redirects.clone());
        let help = "Closed sockets, by close code. `gone`: closed by the client; `stalled`: the client read nothing; `silent`: it answered no ping";
        registry.register("sockets_closed", help, self.closed.clone());
    }

    /// Counts an open connection until the guard is dropped.
    pub(crate) fn open(&self, kind: ConnectionKind) -> OpenConnection {
        let gauge = self.connections.of(kind).clone();
        gauge.inc();
        OpenConnection(gauge)
    }

    pub(crate) fn redirected(&self, kind: RedirectKind) {
        self.redirects.of(kind).inc();
    }

    pub(crate) fn closed(&self, ended: impl Into<Closed>) {
        self.closed.of(ended.into()).inc();
    }
}

/// Counts a connection as open.
#[derive(Debug)]
pub(crate) struct OpenConnection(Gauge);

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.dec();
    }
}
