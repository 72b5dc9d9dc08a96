//! Changes the [record](roomkeeper_cluster::trash) that makes owners keep deleted rooms.

use roomkeeper_cluster::trash::{KEY, VALUE};
use roomkeeper_cluster::{Node, OperateError, RecordTable};

/// Sets whether the cluster keeps deleted rooms.
///
/// # Errors
/// The upgrade to format 7 is not finished, or meta did not store it.
pub async fn set_keeping(node: &Node, is_keeping: bool) -> Result<(), OperateError> {
    let expected = (!is_keeping).then_some(VALUE);
    let value = is_keeping.then_some(VALUE);
    match node.set_record(RecordTable::Trash, KEY.to_owned(), expected, value).await? {
        true => Ok(()),
        false => Err(OperateError::Refused("a later release has written the setting".to_owned())),
    }
}
