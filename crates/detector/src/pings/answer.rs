//! The answering end of pings.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_net::{Connection, Party};
use tokio::io::BufReader;
use tokio::time::timeout;

use crate::frame::{Frame, Hello, Kind};
use crate::pings::{Greeted, Inner, Pings};

/// A connection that says nothing for so long is closed: its node has dialled another one, or is gone.
const IDLE_MAX: Duration = Duration::from_secs(5);

impl Pings {
    /// Takes a connection of a node that pings this one. Unauthenticated peers do not reach the thread that pings live on.
    ///
    /// # Errors
    /// It is no node's of this cluster, or is lost.
    pub async fn receive(&self, mut connection: Connection) -> io::Result<()> {
        let hello = self.inner.greet(&mut connection).await?;
        if self.inner.arrivals.try_send(Greeted { connection, hello }).is_err() {
            tracing::debug!("rejected a ping connection: too many are queued");
        }
        Ok(())
    }
}

impl Inner {
    /// Refuses unauthenticated peers, in the same way as the peer service does.
    async fn greet(&self, connection: &mut Connection) -> io::Result<Hello> {
        let hello = Hello::read(connection).await?;
        let refused = |why: String| io::Error::new(io::ErrorKind::PermissionDenied, why);
        let admitted = self.credentials.admit(connection.key(), hello.secret.as_deref());
        admitted.map_err(|why| refused(why.to_owned()))?;
        if hello.cluster != self.cluster || hello.to != self.incarnations.node() {
            return Err(refused(format!("meant for {} of cluster {}", hello.to, hello.cluster)));
        }
        connection.slot().authenticated(Party::Node).map_err(|error| refused(error.to_string()))?;
        self.hello(hello.from, None).write(connection).await?;
        Ok(hello)
    }
}

/// Answers the pings of one connection until it ends.
pub(crate) async fn answer(inner: Arc<Inner>, Greeted { connection, hello }: Greeted) {
    if let Err(error) = echo(&inner, &hello, connection).await {
        tracing::trace!(node = %hello.from, %error, "a ping connection ended");
    }
}

async fn echo(inner: &Inner, hello: &Hello, connection: Connection) -> io::Result<()> {
    // Registered with the runtime of pings from now on.
    let mut connection = BufReader::new(connection.into_this_runtime()?);
    loop {
        let frame = timeout(IDLE_MAX, Frame::read(&mut connection)).await;
        let frame = frame.map_err(|_| io::Error::other("silent for too long"))??;
        inner.heard(hello, frame)?;
        inner.frame(Kind::Pong).write(&mut connection).await?;
    }
}
