use roomkeeper_protocol::{OwnerHint, Reply};
use tokio::sync::oneshot;

use super::*;

struct Socket {
    multiplexer: Multiplexer,
    last_id: CommandId,
}

impl Socket {
    /// Room `a` has an open channel, which has sent a watch under its own number 7.
    fn watching() -> (Self, mpsc::UnboundedReceiver<(Delivery, Option<OwnedSemaphorePermit>)>) {
        let mut socket = Self { multiplexer: Multiplexer::new(None), last_id: 0 };
        let (sender, deliveries) = mpsc::unbounded_channel();
        let state = RoomState { phase: Phase::Open(sender), in_flight: 0, watches: Vec::new() };
        socket.multiplexer.rooms.insert(room(), state);
        let command = Command::Watch(Watch { room: RoomRef::default(), view: "result".into(), args: None });
        let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        socket.multiplexer.take(room(), Message::Request(Box::new(Request { id: 7, command }), permit));
        assert_eq!(socket.sent(), ["1 watch a"]);
        (socket, deliveries)
    }

    fn sent(&mut self) -> Vec<String> {
        let mut sent = Vec::new();
        while let Some(Request { id, command }) = self.multiplexer.transmit(|| Some(self.last_id + 1)) {
            self.last_id = id;
            sent.push(format!("{id} {} {}", command.name(), command.room().unwrap()));
        }
        sent
    }

    fn reply(&mut self, id: CommandId, error: Option<ErrorCode>) {
        let refusal = |code| roomkeeper_protocol::Error {
            retry_after_ms: Some(1),
            ..roomkeeper_protocol::Error::new(code, "no")
        };
        let result = error.map(refusal).map_or(Ok(Reply::Leave), Err);
        self.multiplexer.answered(id, |id| Delivery::Frame(ServerFrame::Reply(id, result)));
    }
}

fn room() -> RoomName {
    "a".parse().unwrap()
}

#[test]
fn room_gets_only_its_pushes_and_replies_under_its_numbers() {
    let (mut socket, mut deliveries) = Socket::watching();
    socket.multiplexer.pushed(Push::Moved(OwnerHint::unknown("b".parse().unwrap())));
    socket.reply(1, None);
    socket.multiplexer.pushed(Push::Moved(OwnerHint::unknown(room())));
    assert!(matches!(deliveries.try_recv(), Ok((Delivery::Frame(ServerFrame::Reply(7, _)), _))));
    assert!(matches!(deliveries.try_recv(), Ok((Delivery::Frame(ServerFrame::Push(_)), _))));
    assert!(deliveries.is_empty());
}

#[test]
fn closed_channel_is_reset_after_its_last_reply_and_again_after_a_rate_limit() {
    let (mut socket, _) = Socket::watching();
    socket.multiplexer.take(room(), Message::Close);
    assert_eq!(socket.sent(), [""; 0]);
    socket.reply(1, None);
    assert_eq!(socket.sent(), ["2 unwatch a", "3 leave a", "4 leave a"]);
    socket.reply(2, None);
    socket.reply(3, Some(ErrorCode::RateLimited));
    socket.reply(4, None);
    assert_eq!(socket.sent(), [""; 0]);
    socket.multiplexer.tick();
    assert_eq!(socket.sent(), ["5 unwatch a", "6 leave a", "7 leave a"]);
    (5..=7).for_each(|id| socket.reply(id, None));
    assert!(socket.multiplexer.rooms.is_empty());
}

#[test]
fn channel_that_waits_for_a_reset_learns_that_the_socket_is_lost() {
    let (mut socket, _) = Socket::watching();
    socket.multiplexer.take(room(), Message::Close);
    let (opened, mut hello) = oneshot::channel();
    socket.multiplexer.take(room(), Message::Open(mpsc::unbounded_channel().0, opened));
    socket.multiplexer.disconnected(&Error::NoUrl);
    assert!(matches!(hello.try_recv(), Ok(Err(Error::NoUrl))));
    assert!(!socket.multiplexer.has_work() && !socket.multiplexer.awaits_answer());
}
