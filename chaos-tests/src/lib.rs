//! Clusters of real `roomkeeper` processes, faults done to them, and a checker of what their clients were
//! promised.
//!
//! From the outside in: [`guard`] sees to it that nothing outlives a run. [`binary`] finds the program, [`ports`],
//! [`scratch`], [`net`] and [`disk`] give it places, [`process`] runs one node and [`cluster`] several;
//! [`machine`] says what this machine can do. [`probe`]
//! speaks HTTP and WebSocket frame by frame, for tests of the contract itself; [`client_link`] is a client's network that fails. [`workload`] writes and reads
//! through the real client and notes everything in a [`history`], and [`check`] judges that; [`run`] is one run of all of
//! it, with what the cluster holds in the end.
//! [`outboxes`] are clients of both SDKs beside it. A [`nemesis`] is one fault; a [`scenario`] a schedule of them under load; [`timing`] measures how long clients wait. With [`tls`] all of it is encrypted.

pub mod admission;
pub mod binary;
pub mod check;
pub mod client_link;
pub mod cluster;
mod command;
pub mod disk;
pub mod guard;
pub mod history;
pub mod machine;
pub mod nemesis;
pub mod net;
pub mod outboxes;
pub mod ports;
pub mod probe;
pub mod process;
pub mod report;
pub mod run;
pub mod sabotage;
pub mod scenario;
pub mod scratch;
pub mod timing;
pub mod tls;
pub mod workload;
