//! The client against a cluster of fake nodes, and against a server that answers as it is told.

#![allow(clippy::unwrap_used, reason = "a panic is a test's failure")]

mod support;

mod balancer;
mod company;
mod consumers;
mod conversations;
mod edits;
mod files;
mod marks;
mod outbox;
mod reconnect;
mod rest;
mod scopes;
mod sharing;
mod streams;
mod tokens;
mod users;
mod views;
mod windows;
