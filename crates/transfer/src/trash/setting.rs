//! Changes the [record](roomkeeper_cluster::trash) that makes owners keep deleted rooms.

use roomkeeper_cluster::trash::{self, KEY, OFF, ON};
use roomkeeper_cluster::{Node, OperateError, RecordTable};

/// Sets whether the cluster keeps deleted rooms.
///
/// # Errors
/// Meta did not store it, or another request has just changed it.
pub async fn set_keeping(node: &Node, is_keeping: bool) -> Result<(), OperateError> {
    node.catch_up_records().await?;
    let expected = trash::setting(&node.records().borrow());
    let value = if is_keeping { Some(ON) } else { node.is_upgrade_finished().then_some(OFF) };
    match node.set_record(RecordTable::Trash, KEY.to_owned(), expected, value).await? {
        true => Ok(()),
        false => Err(OperateError::Refused("the setting has just been changed: try again".to_owned())),
    }
}
