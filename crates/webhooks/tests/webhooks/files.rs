//! The descriptions of files in requests.

use roomkeeper_room::{Command, FileKey, NewUpload, Upload, UploadLimits, UploadStep};
use roomkeeper_types::{Attachment, Attributes, FileId};
use roomkeeper_webhooks::NotifyOptions;
use serde_json::{Value, json};

use crate::chat::Chat;
use crate::fixture::pass;

/// Ann sends a message with empty files of these numbers. Returns their descriptions.
fn send(chat: &Chat, numbers: std::ops::Range<u128>) -> Value {
    let upload = |number: u128| {
        let id = FileId(number.to_be_bytes());
        let limits = UploadLimits {
            file_bytes: 1,
            uploads_per_user: 100,
            embedded_bytes_per_user: 1,
            embedded_bytes_per_shard: 1,
        };
        let key = FileKey([7; 32]);
        chat.node.apply(Command::Upload(Box::new(Upload {
            room: chat.room.clone(),
            life: None,
            from: "ann".parse().unwrap(),
            is_exempt: false,
            id,
            step: UploadStep::Begin(NewUpload {
                size: 0,
                key,
                folder: None,
                limits,
                create: None,
                placed: false,
                app: None,
            }),
        })));
        Attachment {
            id,
            name: "a.png".to_owned(),
            media_type: "image/png".to_owned(),
            size: 0,
            width: Some(1_600),
            height: Some(1_200),
            thumbnail: None,
        }
    };
    let attributes = Attributes::default().with_files(numbers.map(upload).collect());
    chat.say_with("ann", "look", &attributes);
    json!(attributes.files)
}

#[tokio::test(start_paused = true)]
async fn items_have_their_files_and_requests_stay_below_100_kb() {
    let mut chat = Chat::of(&[]).await;
    chat.webhook.notify = None;
    let _running = chat.node.run(&chat.webhook);
    let sent: Vec<Value> = (0..100).map(|at| send(&chat, at * 10..at * 10 + 10)).collect();
    pass(5).await;
    let seen = chat.node.receiver.seen();
    assert!(seen.iter().all(|seen| seen.request.body.len() < 100_000));
    let items = seen.iter().flat_map(|seen| seen.data["items"].as_array().unwrap());
    assert_eq!(items.filter_map(|item| item.get("files").cloned()).collect::<Vec<_>>(), sent);
}

#[tokio::test(start_paused = true)]
async fn notification_has_the_files_unless_content_is_left_out() {
    for content in [true, false] {
        let mut chat = Chat::of(&["bob"]).await;
        chat.webhook.notify = Some(NotifyOptions { content, ..NotifyOptions::default() });
        let _running = chat.node.run(&chat.webhook);
        let files = send(&chat, 0..2);
        pass(15).await;
        let seen = chat.node.receiver.seen();
        assert_eq!(seen[0].data["messages"][0].get("files"), content.then_some(&files));
    }
}
