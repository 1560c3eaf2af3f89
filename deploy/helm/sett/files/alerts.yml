# Alerts for Sett. They expect one cluster in a Prometheus.
groups:
  - name: sett
    rules:
      # The nodes' setting ignore-advice switches off advice that you have accepted.
      - alert: SettFinding
        expr: max by (code, gravity) (sett_findings) > 0
        for: 15m
        annotations:
          summary: "The cluster has the finding {{ $labels.code }} ({{ $labels.gravity }})"
          description: sett status names the node and the remedy.

      # The end of the log says why a node has stopped. Replace one whose machine is lost: docs/run/recovery.md.
      - alert: SettNodeDown
        expr: up{job="sett"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: Look at its /readyz and its log.

      # probe-addr responds while a node starts, so SettNodeDown misses one that is stuck there.
      # Leave a node alone that is receiving a snapshot.
      - alert: SettNodeNotReady
        expr: sett_ready == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} runs but is not ready"
          description: Its /readyz names the cause.

      # Use sett node recover only if a majority is gone for good.
      - alert: SettNoLeader
        expr: (sum(sett_is_leader) or vector(0)) == 0
        for: 15s
        annotations:
          summary: The cluster has no leader and takes no writes
          description: Start the voters that are down, or repair the network between them.

      # A single voter has no margin by design. The aggregation lets the alert outlast a change of the leader.
      - alert: SettNoVoterMayFail
        expr: min(sett_voters_may_fail and sett_is_leader == 1 and sett_voters > 1) == 0
        for: 5m
        annotations:
          summary: The cluster loses its quorum if one more voter fails
          description: sett status names the voters that are down. Start them, or run sett remove NAME and add nodes.

      # The comparison with the past tolerates scrapes at different times.
      # If sett members shows that the node receives a snapshot, wait.
      - alert: SettNodeBehind
        expr: sett_applied_index < scalar(max(sett_commit_index offset 1m))
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has not applied entries that were committed a minute ago"
          description: Its disk or its network is too slow, or it is receiving a snapshot.

      # sett usage and sett top show the cause. After deletes, sett compact now frees the space, but it ends undo for
      # all earlier changes.
      - alert: SettDiskAlmostFull
        expr: sett_disk_free_bytes < 1024^3
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space"
          description: It rejects writes that need space when 256 MiB are left. Free space, or delete keys.

      # Check the disk and the memory of the node that has differed.
      - alert: SettDataDiffers
        expr: sett_digest_differences > 0
        annotations:
          summary: "{{ $labels.instance }} has other data than {{ $value }} other nodes at the same revision"
          description: A node that differs from the majority stops and is rebuilt. docs/run/recovery.md says what to do if that does not end it.

      # A node that restarts forgets when it last verified a backup.
      # Check the target's space and credentials, and run sett backup meanwhile.
      - alert: SettBackupOverdue
        expr: time() - max(max_over_time(sett_backup_last_verified_seconds[7d])) > 2 * max(sett_backup_interval_seconds)
        for: 1h
        annotations:
          summary: No scheduled backup was verified for {{ $value | humanizeDuration }}
          description: Look for "could not make a backup" in the logs of all nodes.

      # A target that works again within an hour gets no gap, unless a disk is nearly full.
      - alert: SettChangesNotSaved
        expr: time() - max(max_over_time(sett_backup_last_saved_seconds[1d])) > 60 + max(sett_backup_changes_interval_seconds > 0)
        for: 5m
        annotations:
          summary: The changes of the last {{ $value | humanizeDuration }} are not at the backup target
          description: Look for "could not save the newest changes" in the leader's log.

      - alert: SettBackupAtRisk
        expr: max(sett_backup_warning) > 0
        for: 10m
        annotations:
          summary: A restore from the backup target would fail or lack changes, or the nodes' backup settings differ
          description: sett status says why, and up to which time the cluster is restorable.

      - alert: SettBackupGap
        expr: sum(increase(sett_backup_gaps_total[1h])) > 0
        annotations:
          summary: Some moments can't be restored from the backup target
          description: A full backup ends the gap. sett snapshot list shows the times. A restore of all keys causes a gap too.

      # The alerts of a standby also work in a Prometheus that scrapes several sites.
      - alert: SettStandbyBehind
        expr: max(sett_standby_lag_seconds) > 30
        for: 2m
        annotations:
          summary: The standby is {{ $value | humanizeDuration }} behind its source
          description: A forced switch would lose those writes. sett standby status says why.

      - alert: SettStandbyDiffers
        expr: max(sett_standby_different) > 0
        annotations:
          summary: The standby has other data than its source
          description: sett standby status names the key. sett standby follow copies anew.

      - alert: SettStandbyNotCompared
        expr: time() - min(sett_standby_last_equal_seconds and ignoring (phase) sett_standby_phase{phase="following"} > 0) > 6 * 3600
        for: 6h
        annotations:
          summary: The standby was not found equal to its source for hours
          description: sett standby status shows the last comparison.

      - alert: SettStandbyStuck
        expr: max(sett_standby_warning) > 0
        for: 10m
        annotations:
          summary: The standby needs attention
          description: sett standby status says why.

      - alert: SettSwitchUnfinished
        expr: max(sett_standby_phase{phase=~"draining|drained|promoting|aborting|fenced"}) > 0
        for: 30s
        annotations:
          summary: A switch is unfinished, so no cluster takes writes
          description: At the standby, run sett standby switch again, or with --abort.

      - alert: SettQueueHasDeadJobs
        expr: max by (queue) (max_over_time(sett_queue_jobs{state="dead"}[1m])) > 0
        annotations:
          summary: The queue {{ $labels.queue }} has {{ $value }} dead jobs
          description: sett queue list names their queues. sett queue status NAME shows their reasons, and sett queue retry NAME --all returns them.

      - alert: SettQueueBehind
        expr: max by (queue) (max_over_time(sett_queue_oldest_age_seconds[1m])) > 15 * 60
        for: 15m
        annotations:
          summary: A job of the queue {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}
          description: The queue has no workers, or too few. sett queue list names it, and sett queue status NAME shows who has a job.
