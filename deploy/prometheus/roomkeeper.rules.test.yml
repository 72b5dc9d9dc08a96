# promtool test rules roomkeeper.rules.test.yml
rule_files:
  - roomkeeper.rules.yml

evaluation_interval: 1m

tests:
  - name: a replica in quarantine raises an alert, also if it was found before the first scrape, and the alert ends
    interval: 1m
    input_series:
      - series: 'roomkeeper_events_total{kind="quarantine",instance="born-with-it"}'
        values: "_x5 1x60"
      - series: 'roomkeeper_events_total{kind="quarantine",instance="later"}'
        values: "0x20 1x45"
      - series: 'roomkeeper_events_total{kind="quarantine",instance="fine"}'
        values: "0x65"
    alert_rule_test:
      - eval_time: 10m
        alertname: RoomkeeperReplicaQuarantined
        exp_alerts:
          - exp_labels: {severity: page, kind: quarantine, instance: born-with-it}
            exp_annotations:
              summary: "born-with-it found a damaged replica on its disk"
              description: It is being rebuilt from the other nodes. `roomkeeper events` has the reason. Check the disk, since it may happen again.
      - eval_time: 25m
        alertname: RoomkeeperReplicaQuarantined
        exp_alerts:
          - exp_labels: {severity: page, kind: quarantine, instance: later}
            exp_annotations:
              summary: "later found a damaged replica on its disk"
              description: It is being rebuilt from the other nodes. `roomkeeper events` has the reason. Check the disk, since it may happen again.
      - eval_time: 60m
        alertname: RoomkeeperReplicaQuarantined
        exp_alerts: []

  - name: a clock that stays wrong raises an alert, whether it is ahead or behind, and one that was corrected does not
    interval: 15s
    input_series:
      - series: 'roomkeeper_clock_ahead_seconds{instance="behind"}'
        values: "0x4 -90x20"
      - series: 'roomkeeper_clock_ahead_seconds{instance="corrected"}'
        values: "0x4 90 90 0x20"
      - series: 'roomkeeper_clock_ahead_seconds{instance="fine"}'
        values: "0.4x25"
    alert_rule_test:
      - eval_time: 4m
        alertname: RoomkeeperClockWrong
        exp_alerts:
          - exp_labels: {severity: page, instance: behind}
            exp_annotations:
              summary: "The clock of behind is off by 1m 30s"
              description: Check NTP on its machine. A node in a cluster uses the other nodes' time. A single node trusts a jump after ten minutes, and retention then deletes by that time.

  - name: a certificate that is about to expire raises an alert, as does one that cannot be used; none at all does not
    interval: 1m
    input_series:
      - series: 'roomkeeper_certificate_expires_timestamp_seconds{instance="late"}'
        values: "500000x130"
      - series: 'roomkeeper_certificate_expires_timestamp_seconds{instance="fine"}'
        values: "5000000x130"
      # Of three days, renewed by the node itself.
      - series: 'roomkeeper_certificate_expires_timestamp_seconds{instance="short"}'
        values: "200000x130"
      - series: 'roomkeeper_certificate_overdue{instance="short"}'
        values: "0x130"
      - series: 'roomkeeper_certificate_expires_timestamp_seconds{instance="plain"}'
        values: "0x130"
      - series: 'roomkeeper_certificate_overdue{instance="late"}'
        values: "1x130"
      - series: 'roomkeeper_certificate_overdue{instance="fine"}'
        values: "0x130"
      - series: 'roomkeeper_certificate_overdue{instance="plain"}'
        values: "0x130"
      - series: 'roomkeeper_certificate_outdated{instance="late"}'
        values: "0x130"
      - series: 'roomkeeper_certificate_outdated{instance="fine"}'
        values: "1x130"
    alert_rule_test:
      - eval_time: 2h
        alertname: RoomkeeperCertificateExpires
        exp_alerts:
          - exp_labels: {severity: ticket, instance: late}
            exp_annotations:
              summary: "The certificate of late, or one of its chain, expires in 5d 16h 53m 20s"
              description: After that clients do not connect. `roomkeeper status` names the certificate, and how to renew it.
      - eval_time: 2h
        alertname: RoomkeeperCertificateOutdated
        exp_alerts:
          - exp_labels: {severity: ticket, instance: fine}
            exp_annotations:
              summary: "fine cannot use its new certificate"
              description: It still shows the former one. `roomkeeper status` says what is wrong with the files.

  - name: owners that keep changing raise an alert, a rolling restart does not
    interval: 1m
    input_series:
      - series: 'roomkeeper_unplanned_elections_total{cluster="flapping",instance="a"}'
        values: "0+1x60"
      - series: 'roomkeeper_events_total{kind="election",cluster="restarted",instance="b"}'
        values: "0+8x60"
      - series: 'roomkeeper_unplanned_elections_total{cluster="restarted",instance="b"}'
        values: "0x60"
    alert_rule_test:
      - eval_time: 30m
        alertname: RoomkeeperOwnersKeepChanging
        exp_alerts:
          - exp_labels: {severity: page, cluster: flapping}
            exp_annotations:
              summary: Shards have kept changing owners for 15 minutes
              description: An unstable node or link, or a disk that hangs now and then. The hand-overs of a rolling restart do not count.

  - name: a restarting node pages nobody, unless it stays away or another one dies
    interval: 1m
    input_series:
      # b announces its stop at 1m, and never returns. c dies at 5m, and returns at 9m.
      - series: 'up{job="roomkeeper",cluster="c",instance="b"}'
        values: "1 0x20"
      - series: 'up{job="roomkeeper",cluster="c",instance="c"}'
        values: "1x4 0x3 1x12"
      - series: 'roomkeeper_nodes{cluster="c",instance="a"}'
        values: "5x21"
      - series: 'roomkeeper_nodes_alive{cluster="c",instance="a"}'
        values: "5 4x3 3x3 4x12"
      - series: 'roomkeeper_nodes_restarting{cluster="c",instance="a"}'
        values: "0 1x9 0x10"
    promql_expr_test:
      - expr: count(ALERTS{severity="page"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="RoomkeeperNodeDown"}', value: 2}
          - {labels: '{alertname="RoomkeeperNodeSilent"}', value: 1}
      - expr: count(ALERTS{severity="page"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="RoomkeeperNodeDown"}', value: 1}
          - {labels: '{alertname="RoomkeeperNodeSilent"}', value: 1}

  - name: each gap raises an alert, unless a missing node or a schedule has its own
    interval: 1m
    input_series:
      - series: 'roomkeeper_survival_gap{cluster="two-zones",instance="a",kind="zone"}'
        values: "1x70"
      - series: 'roomkeeper_survival_gap{cluster="two-nodes",instance="b",kind="node"}'
        values: "1x70"
      - series: 'roomkeeper_survival_gap{cluster="rollout",instance="c",kind="node"}'
        values: "1x70"
      - series: 'roomkeeper_nodes{cluster="rollout",instance="c"}'
        values: "20x70"
      - series: 'roomkeeper_nodes_alive{cluster="rollout",instance="c"}'
        values: "19x70"
      - series: 'roomkeeper_survival_gap{cluster="unscheduled",instance="d",kind="backup"}'
        values: "1x70"
      - series: 'roomkeeper_backup_interval_seconds{cluster="unscheduled",instance="d"}'
        values: "0x70"
      - series: 'roomkeeper_survival_gap{cluster="scheduled",instance="e",kind="backup"}'
        values: "1x70"
      - series: 'roomkeeper_backup_interval_seconds{cluster="scheduled",instance="e"}'
        values: "3600x70"
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="RoomkeeperCannotLoseZone",cluster="two-zones"}', value: 1}
          - {labels: '{alertname="RoomkeeperCannotLoseNode",cluster="two-nodes"}', value: 1}
          - {labels: '{alertname="RoomkeeperBackupMissing",cluster="unscheduled"}', value: 1}

  - name: a failed verification pages at once, and an overdue one gets an hour to catch up
    interval: 1m
    input_series:
      - series: 'roomkeeper_survival_gap{cluster="differing",instance="a",kind="replicas"}'
        values: "0x63 1x6"
      - series: 'roomkeeper_survival_gap{cluster="blocked",instance="b",kind="verification"}'
        values: "1x70"
      - series: 'roomkeeper_survival_gap{cluster="catching-up",instance="c",kind="verification"}'
        values: "0x30 1x40"
    promql_expr_test:
      - expr: count by (alertname, cluster, severity) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="RoomkeeperVerificationFailed",cluster="differing",severity="page"}', value: 1}
          - {labels: '{alertname="RoomkeeperVerificationOverdue",cluster="blocked",severity="ticket"}', value: 1}

  - name: a disk raises an alert before it is full, and pages only if it fills quickly
    interval: 1m
    input_series:
      - series: 'roomkeeper_disk_free_bytes{instance="low"}'
        values: "60x60"
      - series: 'roomkeeper_disk_free_bytes{instance="filling"}'
        values: "280-2x60"
      - series: 'roomkeeper_disk_free_bytes{instance="new"}'
        values: "990-5x60"
      - series: 'roomkeeper_disk_reserve_bytes{instance="low"}'
        values: "10x60"
      - series: 'roomkeeper_disk_reserve_bytes{instance="filling"}'
        values: "10x60"
      - series: 'roomkeeper_disk_reserve_bytes{instance="new"}'
        values: "10x60"
      - series: 'roomkeeper_disk_size_bytes{instance="low"}'
        values: "1000x60"
      - series: 'roomkeeper_disk_size_bytes{instance="filling"}'
        values: "1000x60"
      - series: 'roomkeeper_disk_size_bytes{instance="new"}'
        values: "1000x60"
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="RoomkeeperDiskLow",instance="low"}', value: 1}
          - {labels: '{alertname="RoomkeeperDiskFillingUp",instance="filling"}', value: 1}

  - name: disks and shards
    interval: 15s
    input_series:
      - series: 'roomkeeper_disk_full{instance="a"}'
        values: "0x4 1x20"
      - series: 'roomkeeper_disk_stalled_seconds{instance="a"}'
        values: "0x7 1.5 0x20"
      - series: 'roomkeeper_shards_without_owner{cluster="c",instance="a"}'
        values: "0x4 3x20"
    alert_rule_test:
      - eval_time: 2m
        alertname: RoomkeeperDiskFull
        exp_alerts:
          - exp_labels: {severity: page, instance: a}
            exp_annotations:
              summary: "a refuses writes: its disk is full, or too many files are open"
              description: It hands its shards to other nodes, and accepts writes by itself when this is over. `roomkeeper events` says which of the two it is.
      - eval_time: 2m
        alertname: RoomkeeperDiskStalled
        exp_alerts:
          - exp_labels: {severity: page, instance: a}
            exp_annotations:
              summary: "a has been waiting for its disk for 1.5s"
              description: After 2 s the other nodes take over its shards.
      - eval_time: 4m
        alertname: RoomkeeperShardWithoutOwner
        exp_alerts:
          - exp_labels: {severity: page, cluster: c}
            exp_annotations:
              summary: "3 shard(s) without an owner for 30 s"
              description: Publishes to their rooms wait, and end without a known result. A failover takes less than 2 s, so most of their replicas must be missing.

  - name: a disk or a shard has little space for uploads, unless files go to S3
    interval: 1m
    input_series:
      - series: 'roomkeeper_disk_free_bytes{instance="disk"}'
        values: "29x9"
      - series: 'roomkeeper_files_disk_reserve_bytes{instance="disk"}'
        values: "20x9"
      - series: 'roomkeeper_files_disk_reserve_bytes{instance="shard"}'
        values: "20x9"
      - series: 'roomkeeper_files_fullest_shard_bytes{instance="shard"}'
        values: "8x9"
      - series: 'roomkeeper_files_shard_max_bytes{instance="shard"}'
        values: "10x9"
      - series: 'roomkeeper_disk_free_bytes{instance="s3"}'
        values: "1x9"
      - series: 'roomkeeper_files_disk_reserve_bytes{instance="s3"}'
        values: "0x9"
      - series: 'roomkeeper_files_fullest_shard_bytes{instance="s3"}'
        values: "8x9"
      - series: 'roomkeeper_files_shard_max_bytes{instance="s3"}'
        values: "10x9"
    alert_rule_test:
      - eval_time: 6m
        alertname: RoomkeeperUploadSpaceLow
        exp_alerts:
          - exp_labels: {severity: ticket, instance: disk}
            exp_annotations:
              summary: "The disk or a shard of disk has little space left for uploads"
              description: Set files.place to store new files in S3, or free space. `roomkeeper doctor` names the disk or the shard.
          - exp_labels: {severity: ticket, instance: shard}
            exp_annotations:
              summary: "The disk or a shard of shard has little space left for uploads"
              description: Set files.place to store new files in S3, or free space. `roomkeeper doctor` names the disk or the shard.

  - name: publishes that are slow, unknown or limited
    interval: 15s
    input_series:
      - series: 'roomkeeper_gateway_publish_duration_seconds_bucket{cluster="c",le="0.1"}'
        values: "0+900x60"
      - series: 'roomkeeper_gateway_publish_duration_seconds_bucket{cluster="c",le="0.5"}'
        values: "0+1000x60"
      - series: 'roomkeeper_gateway_publish_duration_seconds_bucket{cluster="c",le="+Inf"}'
        values: "0+1000x60"
      - series: 'roomkeeper_gateway_publish_duration_seconds_count{cluster="c"}'
        values: "0+1000x60"
      - series: 'roomkeeper_gateway_commands_total{cluster="c",command="publish",code="ok"}'
        values: "0+95x60"
      - series: 'roomkeeper_gateway_commands_total{cluster="c",command="publish",code="timeout"}'
        values: "0+5x60"
      - series: 'roomkeeper_gateway_failed_requests_total{cluster="c",command="publish"}'
        values: "0+5x60"
      - series: 'roomkeeper_gateway_commands_total{cluster="c",command="join",code="ok"}'
        values: "0+900x60"
      - series: 'roomkeeper_gateway_failed_requests_total{cluster="c",command="join"}'
        values: "0+5x60"
      - series: 'roomkeeper_gateway_limited_total{instance="a",limit="user_messages"}'
        values: "0+150x60"
      - series: 'roomkeeper_gateway_limited_total{instance="a",limit="connections"}'
        values: "0+15x60"
    alert_rule_test:
      - eval_time: 12m
        alertname: RoomkeeperRequestsFailing
        exp_alerts:
          - exp_labels: {severity: page, cluster: c, command: publish}
            exp_annotations:
              summary: "5% of the publish requests fail through no fault of their clients"
              description: Run `roomkeeper doctor` for the reason that the clients get.
      - eval_time: 12m
        alertname: RoomkeeperAcksSlow
        exp_alerts:
          - exp_labels: {severity: page, cluster: c}
            exp_annotations:
              summary: "1 % of the publishes take longer than 460ms"
              description: Slow disks, links or checks, or more load than the nodes can take. `roomkeeper doctor` says which.
      - eval_time: 14m
        alertname: RoomkeeperRateLimited
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a, limit: user_messages}
            exp_annotations:
              summary: "Clients of a keep reaching the limit user_messages"
              description: A client is out of control, or the limit is too low.
      - eval_time: 14m
        alertname: RoomkeeperSocketsRefused
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a, limit: connections}
            exp_annotations:
              summary: "a refuses or disconnects clients: connections"
              description: Too many connections, or clients that send or read nothing. docs/limits.md, "Adjust limits", names the setting for this label.

  - name: shards that keep too few voters raise an alert, a new node that is being filled does not
    interval: 1m
    input_series:
      - series: 'roomkeeper_shards_under_replicated{cluster="two-nodes",instance="a"}'
        values: "32x60"
      - series: 'roomkeeper_shards_under_replicated{cluster="growing",instance="a"}'
        values: "32x10 0x50"
    alert_rule_test:
      - eval_time: 30m
        alertname: RoomkeeperShardsUnderReplicated
        exp_alerts:
          - exp_labels: {severity: page, cluster: two-nodes}
            exp_annotations:
              summary: "32 shard(s) have had too few replicas for 15 minutes"
              description: If another node fails, they may become unavailable. Add a node; `roomkeeper node join` shows how.

  - name: an event between rooms that stays undelivered raises an alert, as does a worker that keeps dying
    interval: 1m
    input_series:
      - series: 'roomkeeper_gateway_app_tells_overdue_seconds{instance="stuck"}'
        values: "0+60x30"
      - series: 'roomkeeper_gateway_app_tells_overdue_seconds{instance="fine"}'
        values: "0 2 0 1 0x26"
      - series: 'roomkeeper_gateway_app_workers_lost_total{instance="stuck"}'
        values: "0+2x30"
      - series: 'roomkeeper_gateway_app_workers_lost_total{instance="fine"}'
        values: "0x10 2x20"
    alert_rule_test:
      - eval_time: 10m
        alertname: RoomkeeperAppTellsStuck
        exp_alerts:
          - exp_labels: {severity: page, instance: stuck}
            exp_annotations:
              summary: "An event that an app told another room has been undelivered for 10m 0s"
              description: "stuck delivers it as soon as that room takes events. Its shard has no owner, or its app does not load or fails at the event: see `roomkeeper app logs`."
      - eval_time: 15m
        alertname: RoomkeeperAppWorkerKeepsDying
        exp_alerts:
          - exp_labels: {severity: ticket, instance: stuck}
            exp_annotations:
              summary: "stuck keeps losing the process that runs apps"
              description: An app crashes it or takes too long. `roomkeeper app logs APP` has the event. All apps of the node wait meanwhile.

  - name: an old backup raises an alert, unless another node has a newer one or there is no schedule
    interval: 1m
    input_series:
      - series: 'roomkeeper_backup_newest_timestamp_seconds{cluster="old",instance="a"}'
        values: "600x240"
      - series: 'roomkeeper_backup_interval_seconds{cluster="old",instance="a"}'
        values: "3600x240"
      - series: 'roomkeeper_backup_newest_timestamp_seconds{cluster="fine",instance="b"}'
        values: "0x240"
      - series: 'roomkeeper_backup_newest_timestamp_seconds{cluster="fine",instance="c"}'
        values: "0+60x240"
      - series: 'roomkeeper_backup_interval_seconds{cluster="fine",instance="c"}'
        values: "3600x240"
      - series: 'roomkeeper_backup_newest_timestamp_seconds{cluster="unscheduled",instance="d"}'
        values: "0x240"
      - series: 'roomkeeper_backup_interval_seconds{cluster="unscheduled",instance="d"}'
        values: "0x240"
    alert_rule_test:
      - eval_time: 3h
        alertname: RoomkeeperBackupOld
        exp_alerts: []
      - eval_time: 4h
        alertname: RoomkeeperBackupOld
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: old}
            exp_annotations:
              summary: The newest backup is older than two intervals, or there is none
              description: The log of a node with backup.place says why backups fail.

  - name: a webhook that stays behind or misses items raises an alert, and a short outage does not
    interval: 1m
    input_series:
      - series: 'roomkeeper_webhook_lag_seconds{cluster="c",instance="a",webhook="stuck"}'
        values: "0+60x20"
      - series: 'roomkeeper_webhook_lag_seconds{cluster="c",instance="b",webhook="stuck"}'
        values: "0x20"
      - series: 'roomkeeper_webhook_lag_seconds{cluster="c",instance="a",webhook="fine"}'
        values: "0x5 0+60x4 0x10"
      - series: 'roomkeeper_webhook_missed_items_total{cluster="c",instance="a",webhook="stuck"}'
        values: "0x12 5x8"
      - series: 'roomkeeper_webhook_missed_items_total{cluster="c",instance="a",webhook="fine"}'
        values: "0x20"
    alert_rule_test:
      - eval_time: 10m
        alertname: RoomkeeperWebhookBehind
        exp_alerts:
          - exp_labels: {severity: page, cluster: c, webhook: stuck}
            exp_annotations:
              summary: "The webhook stuck is 10m 0s behind"
              description: Its receiver is down, slow or refuses a room. `roomkeeper webhook list` has the last error.
      - eval_time: 15m
        alertname: RoomkeeperWebhookMissedItems
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: c, webhook: stuck}
            exp_annotations:
              summary: "The webhook stuck missed items"
              description: Retention or a room's deletion removed them before they were delivered. `roomkeeper webhook list` names the last room.

  - name: a job that keeps failing raises an alert, and one that recovers does not
    interval: 1m
    input_series:
      - series: 'roomkeeper_job_failing_seconds{cluster="c",instance="a",kind="prune"}'
        values: "0+60x20"
      - series: 'roomkeeper_job_failing_seconds{cluster="c",instance="a",kind="scrub"}'
        values: "0+60x10 0x10"
    alert_rule_test:
      - eval_time: 20m
        alertname: RoomkeeperJobFailing
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: c, kind: prune}
            exp_annotations:
              summary: The job prune has been failing for 20m 0s
              description: Run `roomkeeper doctor` for its error.
