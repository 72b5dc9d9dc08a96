use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::*;

/// A connection, and its other end, whose kernel takes little that nobody reads.
async fn connection() -> (Tracked, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4 << 10).unwrap();
    let other = socket.connect(listener.local_addr().unwrap()).await.unwrap();
    (Tracked::new(listener.accept().await.unwrap().0), other)
}

/// Looks until nothing moves.
async fn settle(progress: &mut Progress) {
    while {
        tokio::time::sleep(Duration::from_millis(50)).await;
        progress.has_moved()
    } {}
}

#[tokio::test]
async fn part_of_a_frame_is_a_sign_of_life_once() {
    let (mut here, mut there) = connection().await;
    let mut progress = Progress::new(here.traffic());
    assert!(!progress.has_moved());
    there.write_all(b"half of").await.unwrap();
    here.read_exact(&mut [0; 7]).await.unwrap();
    assert!(progress.has_moved());
    assert!(!progress.has_moved());
}

#[tokio::test]
async fn question_that_is_taken_bit_by_bit_moves_and_one_that_is_not_taken_does_not() {
    let (mut here, mut there) = connection().await;
    // The kernel takes all of it at once; the other end has hardly any of it.
    here.write_all(&[0; 200 << 10]).await.unwrap();
    let mut progress = Progress::new(here.traffic());
    settle(&mut progress).await;
    let mut bytes = vec![0; 50 << 10];
    there.read_exact(&mut bytes).await.unwrap();
    while !progress.has_moved() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    settle(&mut progress).await;
    assert!(!progress.has_moved(), "nobody reads");
}

/// As a process does that is stopped: its kernel acknowledges what comes, for as long as there is room.
#[tokio::test]
async fn bytes_behind_a_question_that_has_arrived_are_no_sign_of_life() {
    let (mut here, _there) = connection().await;
    here.write_all(b"are you there?").await.unwrap();
    let mut progress = Progress::new(here.traffic());
    settle(&mut progress).await;
    for _ in 0..20 {
        here.write_all(b"by the way").await.unwrap();
        tokio::time::sleep(Duration::from_millis(5)).await;
        assert!(!progress.has_moved());
    }
}

#[tokio::test]
async fn wait_lasts_as_long_as_something_moves() {
    crate::stepped_clock::start();
    let (mut here, mut there) = connection().await;
    let time_limit = Duration::from_millis(90);
    let sending = tokio::spawn(async move {
        for _ in 0..10 {
            there.write_all(b"x").await.unwrap();
            tokio::time::sleep(time_limit / 3).await;
        }
        there
    });
    let mut progress = Progress::new(here.traffic());
    let mut bytes = [0; 10];
    assert!(
        progress.wait(time_limit, here.read_exact(&mut bytes)).await.is_some(),
        "longer than its patience in all"
    );
    let _there = sending.await.unwrap();
    assert!(progress.wait(time_limit, here.read_exact(&mut bytes)).await.is_none());
}
