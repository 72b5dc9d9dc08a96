//! Roomkeeper's files: an upload with tus, the message that attaches it, and a download.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use uuid::Uuid;

use crate::load::{File, MIB};
use crate::wire::http::Request;

const ROOMS: usize = 100;
/// As in the SDKs.
const PATCH_BYTES: usize = 4 * MIB;

fn path(file: File, rest: &str) -> String {
    format!("/v1/rooms/files.{}/{rest}?user=user{}", file.number % ROOMS, file.number)
}

pub(super) async fn upload(node: SocketAddr, file: File) -> Result<String> {
    let tus = |method: &str, rest: &str| {
        Request::new(node, method, &path(file, rest)).header("Tus-Resumable", "1.0.0")
    };
    let head = tus("POST", "uploads").header("Upload-Length", file.size).stream(|_| Ok(())).await?;
    let id = head.split_once("uploads/").and_then(|(_, rest)| rest.split(['?', '\r']).next());
    let id = id.context("a new upload has no location")?;
    for (offset, piece) in file.pieces(PATCH_BYTES) {
        let patch = tus("PATCH", &format!("uploads/{id}")).header("Upload-Offset", offset);
        patch.body("application/offset+octet-stream", piece).text().await?;
    }
    let files = json!([{"id": id, "name": "photo.jpg", "type": "image/jpeg", "size": file.size}]);
    let message = json!({"messages": [{"id": Uuid::now_v7(), "data": {}, "files": files}]}).to_string();
    let publish = Request::new(node, "POST", &format!("{}&route=proxy", path(file, "messages")));
    publish.body("application/json", message.as_bytes()).text().await?;
    Ok(id.to_owned())
}

pub(super) async fn download(node: SocketAddr, file: File, id: &str) -> Result<()> {
    let mut position = 0;
    let request = Request::new(node, "GET", &path(file, &format!("files/{id}")));
    request.stream(|bytes| file.check(&mut position, bytes)).await?;
    ensure!(position == file.size, "a download ended after {position} of {} bytes", file.size);
    Ok(())
}
