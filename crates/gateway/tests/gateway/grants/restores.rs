//! Through any sequence of restores, a late member reads what was written after its grant, and nothing else.

use serde_json::{Value, json};

use super::{create_team, rest, socket};
use crate::common::{Cluster, Events, Served, two_nodes};
use crate::transfer::{export, restore};

/// The room `team`. Imports go through a node that does not own it.
struct Team {
    _cluster: Cluster,
    node: Served,
    _owner: Served,
}

impl Team {
    async fn new() -> Self {
        let (cluster, owner, node) = two_nodes().await;
        create_team(&owner).await;
        Self { _cluster: cluster, node, _owner: owner }
    }

    async fn say(&self, text: &str) {
        socket(&self.node, "ann").await.publish(Some("team"), json!(text)).await;
    }

    async fn send(&self, from: &str, command: &str, mut fields: Value) {
        fields["room"] = json!("team");
        socket(&self.node, from).await.ok(command, fields).await;
    }

    async fn invite_eve(&self) {
        let actions = ["subscribe", "history", "publish", "presence", "manage"];
        self.send("ann", "grant", json!({ "user": "eve", "since": "now", "actions": actions })).await;
    }

    async fn back_up(&self) -> String {
        export(&self.node, "team").await
    }

    async fn restore(&self, backup: &str) {
        restore(&self.node, "team", backup).await;
    }

    async fn read_by(&self, user: &str) -> String {
        let history = json!({ "room": "team", "from": "beginning" });
        let page = socket(&self.node, user).await.ok("history", history).await;
        let texts = page["items"].as_array().unwrap().iter().filter_map(|item| item["data"].as_str());
        texts.collect::<Vec<_>>().join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn start_survives_every_pair_of_restores() {
    let team = Team::new().await;
    let mut backups = vec![(team.back_up().await, "")];
    team.say("secret").await;
    backups.push((team.back_up().await, ""));
    team.say("secret").await;
    team.invite_eve().await;
    team.say("welcome").await;
    backups.push((team.back_up().await, "welcome"));
    // Kim inherits Eve's start, and is in none of those backups.
    team.send("eve", "grant", json!({ "user": "kim" })).await;
    team.restore(&backups[0].0).await;
    team.say("again").await;
    backups.push((team.back_up().await, "again"));

    for first in &backups {
        for second in &backups {
            for (backup, visible) in [first, second] {
                team.restore(backup).await;
                assert_eq!([team.read_by("eve").await, team.read_by("kim").await], [*visible; 2], "{backup}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn grant_in_an_emptied_room_hides_a_later_backup_until_it_is_lifted() {
    let team = Team::new().await;
    let empty = team.back_up().await;
    team.say("secret").await;
    let full = team.back_up().await;
    team.restore(&empty).await;
    team.invite_eve().await;
    team.restore(&full).await;
    assert_eq!(team.read_by("eve").await, "");
    team.restore(&empty).await;
    team.send("ann", "grant", json!({ "user": "eve", "since": "beginning" })).await;
    team.restore(&full).await;
    assert_eq!(team.read_by("eve").await, "secret");
}

#[tokio::test(start_paused = true)]
async fn new_grant_at_a_lower_offset_does_not_pass_for_the_saved_one() {
    for is_deleted in [false, true] {
        let team = Team::new().await;
        let empty = team.back_up().await;
        team.say("one").await;
        team.say("two").await;
        team.invite_eve().await;
        team.say("secret").await;
        let full = team.back_up().await;
        team.restore(&empty).await;
        team.send("ann", "revoke", json!({ "user": "eve" })).await;
        team.invite_eve().await;
        if is_deleted {
            team.send("ann", "delete", json!({})).await;
        }
        team.restore(&full).await;
        assert_eq!(team.read_by("eve").await, "", "deleted: {is_deleted}");
    }
}

#[tokio::test(start_paused = true)]
async fn events_skip_the_hidden_items_that_a_restore_brings_back() {
    let team = Team::new().await;
    let empty = team.back_up().await;
    team.say("secret").await;
    team.invite_eve().await;
    let full = team.back_up().await;
    team.restore(&empty).await;
    team.say("lost").await;
    let mut events = Events::open(rest(&team.node, "eve"), "/v1/rooms/team/events").await;
    assert_eq!(events.expect("ready").await.data["from"], 2);
    team.restore(&full).await;
    for from in [1, 2] {
        assert_eq!(events.expect("ready").await.data["from"], from);
    }
    assert_eq!(events.expect("").await.data["kind"], "grant");
}
