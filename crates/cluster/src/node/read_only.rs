//! Switches the read-only mode. A record in meta holds it, a fence in each shard binds every later owner, and each batcher enforces it.

use roomkeeper_meta::read_only::{self, KEY, NOTICE, TABLE, VALUE};

use crate::error::OperateError;
use crate::node::fences::Fenced;
use crate::node::{Node, Shared};

impl Node {
    /// Whether the cluster is read-only, as far as this node knows.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        read_only::is_on(&self.shared.published.records.borrow())
    }

    /// Makes the cluster read-only. Once this has succeeded, every write that is ever acked is already committed.
    ///
    /// # Errors
    /// [`OperateError`]. Some shards may then refuse writes while others accept them. Repeating the call is safe.
    pub async fn begin_read_only(&self) -> Result<(), OperateError> {
        self.set_read_only(true).await?;
        self.shared.fence(Fenced::ReadOnly).await.map_err(|why| {
            OperateError::Unavailable(format!(
                "the read-only mode is not in force everywhere, because {why}. Repeat the command, or run `roomkeeper read-only off`"
            ))
        })
    }

    /// Lets the cluster accept writes again. Each owner follows once its node has applied the change.
    ///
    /// # Errors
    /// [`OperateError`].
    pub async fn end_read_only(&self) -> Result<(), OperateError> {
        self.set_read_only(false).await
    }

    async fn set_read_only(&self, is_on: bool) -> Result<(), OperateError> {
        let expected = (!is_on).then_some(VALUE);
        let is_set = self.set_record(TABLE, KEY.to_owned(), expected, is_on.then_some(VALUE)).await?;
        let unreadable =
            || OperateError::Refused("the record of the read-only mode is unreadable".to_owned());
        is_set.then_some(()).ok_or_else(unreadable)
    }
}

impl Shared {
    /// Only meta's leader warns, so that `status` and the console say it once.
    pub(super) fn read_only_warning(&self) -> Option<String> {
        let leads = self.meta.leader() == Some(self.identity.node);
        (leads && read_only::is_on(&self.published.records.borrow())).then(|| NOTICE.to_owned())
    }
}
