# `promtool test rules alerts_test.yml` shows that each alert fires, and for which node.
rule_files: [alerts.yml]
evaluation_interval: 5s

tests:
  - name: node1 stops after a minute, and the others elect no leader
    interval: 5s
    input_series:
      - {series: 'up{job="sett", instance="node1"}', values: "1x12 0x60"}
      - {series: 'up{job="sett", instance="node2"}', values: "1x72"}
      - {series: 'sett_is_leader{job="sett", instance="node1"}', values: "1x12 stale"}
      - {series: 'sett_is_leader{job="sett", instance="node2"}', values: "0x72"}
    alert_rule_test:
      - {eval_time: 1m, alertname: SettNodeDown}
      - {eval_time: 1m, alertname: SettNoLeader}
      - eval_time: 3m
        alertname: SettNodeDown
        exp_alerts:
          - exp_labels: {job: sett, instance: node1}
            exp_annotations:
              summary: node1 does not respond
              description: Look at its /readyz and its log.
      - eval_time: 3m
        alertname: SettNoLeader
        exp_alerts:
          - exp_annotations:
              summary: The cluster has no leader and takes no writes
              description: Start the voters that are down, or repair the network between them.

  - name: one of four voters is gone after a minute, the leader changes, and the voter is removed after eight
    interval: 5s
    input_series:
      - {series: 'sett_is_leader{instance="node1"}', values: "1x36 0x84"}
      - {series: 'sett_is_leader{instance="node2"}', values: "0x36 1x84"}
      - {series: 'sett_voters{instance="node1"}', values: "4x97 3x24"}
      - {series: 'sett_voters{instance="node2"}', values: "4x97 3x24"}
      - {series: 'sett_voters_may_fail{instance="node1"}', values: "1x12 0x84 1x24"}
      - {series: 'sett_voters_may_fail{instance="node2"}', values: "1x12 0x84 1x24"}
    alert_rule_test:
      - {eval_time: 5m, alertname: SettNoVoterMayFail}
      - eval_time: 7m
        alertname: SettNoVoterMayFail
        exp_alerts:
          - exp_annotations:
              summary: The cluster loses its quorum if one more voter fails
              description: sett status names the voters that are down. Start them, or run sett remove NAME and add nodes.
      - {eval_time: 9m, alertname: SettNoVoterMayFail}

  - name: node1 is the only voter, and the removed node2 still runs
    interval: 5s
    input_series:
      - {series: 'sett_is_leader{instance="node1"}', values: "1x120"}
      - {series: 'sett_voters{instance="node1"}', values: "1x120"}
      - {series: 'sett_voters_may_fail{instance="node1"}', values: "0x120"}
      - {series: 'sett_is_leader{instance="node2"}', values: "0x120"}
      - {series: 'sett_voters{instance="node2"}', values: "2x120"}
      - {series: 'sett_voters_may_fail{instance="node2"}', values: "0x120"}
    alert_rule_test:
      - {eval_time: 9m, alertname: SettNoVoterMayFail}

  - name: node1 needs a minute to start, and node2 never finishes its start
    interval: 5s
    input_series:
      - {series: 'sett_ready{job="sett", instance="node1"}', values: "0x12 1x72"}
      - {series: 'sett_ready{job="sett", instance="node2"}', values: "0x84"}
    alert_rule_test:
      - {eval_time: 4m, alertname: SettNodeNotReady}
      - eval_time: 6m
        alertname: SettNodeNotReady
        exp_alerts:
          - exp_labels: {job: sett, instance: node2}
            exp_annotations:
              summary: node2 runs but is not ready
              description: Its /readyz names the cause.

  - name: node2 stops applying entries, and its disk fills up
    interval: 5s
    input_series:
      - {series: 'sett_commit_index{instance="node1"}', values: "0+1000x72"}
      - {series: 'sett_applied_index{instance="node1"}', values: "0+1000x72"}
      - {series: 'sett_commit_index{instance="node2"}', values: "0+1000x12 12000x60"}
      - {series: 'sett_applied_index{instance="node2"}', values: "0+1000x12 12000x60"}
      - {series: 'sett_disk_free_bytes{instance="node1"}', values: "2147483648x72"}
      - {series: 'sett_disk_free_bytes{instance="node2"}', values: "2147483648x12 536870912x60"}
    alert_rule_test:
      - {eval_time: 2m, alertname: SettNodeBehind}
      - {eval_time: 1m, alertname: SettDiskAlmostFull}
      - eval_time: 5m
        alertname: SettNodeBehind
        exp_alerts:
          - exp_labels: {instance: node2}
            exp_annotations:
              summary: node2 has not applied entries that were committed a minute ago
              description: Its disk or its network is too slow, or it is receiving a snapshot.
      - eval_time: 5m
        alertname: SettDiskAlmostFull
        exp_alerts:
          - exp_labels: {instance: node2}
            exp_annotations:
              summary: node2 has 512MiB of free disk space
              description: It rejects writes that need space when 256 MiB are left. Free space, or delete keys.

  - name: node3 holds other data than the others
    interval: 5s
    input_series:
      - {series: 'sett_digest_differences{instance="node1"}', values: "0x12 1x12"}
      - {series: 'sett_digest_differences{instance="node2"}', values: "0x24"}
    alert_rule_test:
      - {eval_time: 30s, alertname: SettDataDiffers}
      - eval_time: 90s
        alertname: SettDataDiffers
        exp_alerts:
          - exp_labels: {instance: node1}
            exp_annotations:
              summary: node1 has other data than 1 other nodes at the same revision
              description: A node that differs from the majority stops and is rebuilt. docs/run/recovery.md says what to do if that does not end it.

  - name: backups every hour, and none after the second
    interval: 1m
    input_series:
      - {series: 'sett_backup_interval_seconds{instance="node1"}', values: "3600x360"}
      - {series: 'sett_backup_last_verified_seconds{instance="node1"}', values: "0x60 3600x10 0x290"}
      - {series: 'sett_backup_last_verified_seconds{instance="node2"}', values: "0x360"}
    alert_rule_test:
      - {eval_time: 3h55m, alertname: SettBackupOverdue}
      - eval_time: 4h30m
        alertname: SettBackupOverdue
        exp_alerts:
          - exp_annotations:
              summary: No scheduled backup was verified for 3h 30m 0s
              description: Look for "could not make a backup" in the logs of all nodes.

  - name: the target fails after ten minutes, and a gap is found after thirty
    interval: 1m
    input_series:
      - {series: 'sett_backup_changes_interval_seconds{instance="node1"}', values: "5x40"}
      - {series: 'sett_backup_last_saved_seconds{instance="node1"}', values: "0+60x10 600x30"}
      - {series: 'sett_backup_gaps_total{instance="node1"}', values: "0x30 1x10"}
      - {series: 'sett_backup_warning{instance="node1"}', values: "0x10 1x30"}
    alert_rule_test:
      - {eval_time: 15m, alertname: SettChangesNotSaved}
      - eval_time: 20m
        alertname: SettChangesNotSaved
        exp_alerts:
          - exp_annotations:
              summary: The changes of the last 10m 0s are not at the backup target
              description: Look for "could not save the newest changes" in the leader's log.
      - {eval_time: 20m, alertname: SettBackupAtRisk}
      - eval_time: 25m
        alertname: SettBackupAtRisk
        exp_alerts:
          - exp_annotations:
              summary: A restore from the backup target would fail or lack changes, or the nodes' backup settings differ
              description: sett status says why, and up to which time the cluster is restorable.
      - {eval_time: 29m, alertname: SettBackupGap}
      - eval_time: 35m
        alertname: SettBackupGap
        exp_alerts:
          - exp_annotations:
              summary: Some moments can't be restored from the backup target
              description: A full backup ends the gap. sett snapshot list shows the times. A restore of all keys causes a gap too.

  - name: a standby loses its source after an hour, and stays in a switch after 13
    interval: 1m
    input_series:
      - {series: 'sett_standby_phase{instance="node1", phase="following"}', values: "1x780 0x10"}
      - {series: 'sett_standby_phase{instance="node1", phase="drained"}', values: "0x780 1x10"}
      - {series: 'sett_standby_lag_seconds{instance="node1"}', values: "0x60 60+60x30"}
      - {series: 'sett_standby_different{instance="node1"}', values: "0x60 1x30"}
      - {series: 'sett_standby_warning{instance="node1"}', values: "0x60 1x30"}
      - {series: 'sett_standby_last_equal_seconds{instance="node1"}', values: "600x790"}
      - {series: 'sett_standby_lag_seconds{instance="source"}', values: "0x790"}
      - {series: 'sett_standby_warning{instance="source"}', values: "0x790"}
      - {series: 'sett_standby_last_equal_seconds{instance="source"}', values: "0x790"}
      - {series: 'sett_standby_last_equal_seconds{instance="third"}', values: "0+60x790"}
      - {series: 'sett_standby_phase{instance="third", phase="following"}', values: "1x790"}
    alert_rule_test:
      - {eval_time: 1h, alertname: SettStandbyBehind}
      - eval_time: 1h5m
        alertname: SettStandbyBehind
        exp_alerts:
          - exp_annotations:
              summary: The standby is 5m 0s behind its source
              description: A forced switch would lose those writes. sett standby status says why.
      - {eval_time: 1h, alertname: SettStandbyDiffers}
      - eval_time: 1h5m
        alertname: SettStandbyDiffers
        exp_alerts:
          - exp_annotations:
              summary: The standby has other data than its source
              description: sett standby status names the key. sett standby follow copies anew.
      - {eval_time: 12h, alertname: SettStandbyNotCompared}
      - eval_time: 12h30m
        alertname: SettStandbyNotCompared
        exp_alerts:
          - exp_annotations:
              summary: The standby was not found equal to its source for hours
              description: sett standby status shows the last comparison.
      - {eval_time: 1h5m, alertname: SettStandbyStuck}
      - eval_time: 1h15m
        alertname: SettStandbyStuck
        exp_alerts:
          - exp_annotations:
              summary: The standby needs attention
              description: sett standby status says why.
      - {eval_time: 13h, alertname: SettSwitchUnfinished}
      - eval_time: 13h2m
        alertname: SettSwitchUnfinished
        exp_alerts:
          - exp_annotations:
              summary: A switch is unfinished, so no cluster takes writes
              description: At the standby, run sett standby switch again, or with --abort.
      - {eval_time: 13h2m, alertname: SettStandbyNotCompared}

  - name: one finding lasts on two nodes, and another one ends
    interval: 1m
    input_series:
      - {series: 'sett_findings{instance="a", code="certificate-ends", gravity="advice"}', values: 1x30}
      - {series: 'sett_findings{instance="b", code="certificate-ends", gravity="advice"}', values: 1x30}
      - {series: 'sett_findings{instance="a", code="link-broken", gravity="warning"}', values: 1x5 0x25}
    alert_rule_test:
      - {eval_time: 10m, alertname: SettFinding}
      - eval_time: 20m
        alertname: SettFinding
        exp_alerts:
          - exp_labels: {code: certificate-ends, gravity: advice}
            exp_annotations:
              summary: The cluster has the finding certificate-ends (advice)
              description: sett status names the node and the remedy.

  - name: jobs die in one queue until they are retried, and another one loses its workers
    interval: 30s
    input_series:
      - {series: 'sett_queue_jobs{instance="a", queue="mail", state="dead"}', values: 0x10 3x10 stale}
      - {series: 'sett_queue_jobs{instance="b", queue="mail", state="dead"}', values: _x23 3x10 0x60}
      - {series: 'sett_queue_jobs{instance="a", queue="pay", state="waiting"}', values: 9x90}
      - {series: 'sett_queue_oldest_age_seconds{instance="a", queue="pay"}', values: 0+30x90}
    alert_rule_test:
      - {eval_time: 4m, alertname: SettQueueHasDeadJobs}
      - eval_time: 11m # between two leaders
        alertname: SettQueueHasDeadJobs
        exp_alerts:
          - exp_labels: {queue: mail}
            exp_annotations:
              summary: The queue mail has 3 dead jobs
              description: sett queue list names their queues. sett queue status NAME shows their reasons, and sett queue retry NAME --all returns them.
      - {eval_time: 20m, alertname: SettQueueHasDeadJobs}
      - {eval_time: 29m, alertname: SettQueueBehind}
      - eval_time: 32m
        alertname: SettQueueBehind
        exp_alerts:
          - exp_labels: {queue: pay}
            exp_annotations:
              summary: A job of the queue pay has waited for 32m 0s
              description: The queue has no workers, or too few. sett queue list names it, and sett queue status NAME shows who has a job.
