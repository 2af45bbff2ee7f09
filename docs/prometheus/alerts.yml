# Rules for Prometheus; docs/reference/metrics.md says what the metrics mean. Servers of one job are one cluster.
# `tenure doctor` reports the same problems, with their causes and what to do.
groups:
  - name: tenure
    rules:
      - alert: TenureServerDown
        expr: up{job=~"tenure.*"} == 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "The others serve as long as they are a majority. Its log says why it stopped."
      # A server that does not answer has no metrics of its own, so no other rule sees that all are gone. `absent`: the targets
      # themselves are gone, as when they come from service discovery.
      - alert: TenureGone
        expr: max by (job) (up{job=~"tenure.*"}) == 0 or absent(up{job=~"tenure.*"})
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "No server {{ with $labels.job }}of {{ . }} {{ end }}answers: no lock can be taken or renewed"
          description: "Start the servers, or repair the network between them and Prometheus. Locks stay with their holders meanwhile."
      - alert: TenureNoLeader
        expr: max by (job) (tenure_has_leader) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }} has no leader: no lock can be taken or renewed"
          description: "A majority of the voters must run and reach each other."
      # It also sees a server that Prometheus does not know, or that only the other servers cannot reach.
      - alert: TenureMemberSilent
        expr: max by (job, member) (tenure_member_silence_seconds and on (job, instance) tenure_is_leader == 1) > 60
        for: 4m
        labels: {severity: ticket}
        annotations:
          summary: "The leader of {{ $labels.job }} does not hear server {{ $labels.member }}"
          description: "The cluster survives one failure less. Start that server, or check the network to its peer port."
      - alert: TenureVoterMissing
        expr: max by (job) (tenure_voter_missing) == 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} has only two voters left, and survives no failure"
          description: "Start a third server; `tenure member invite` prints its invitation."
      - alert: TenureCutOff
        expr: tenure_has_leader == 0 and on (job) max by (job) (tenure_has_leader) == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} knows no leader, but other servers do"
          description: "It serves no client, and does not vote. Check the network between the peer ports."
      - alert: TenureDrained
        expr: tenure_drained == 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} stays drained"
          description: "It serves no client. After the maintenance, run `tenure member undrain ID`."
      - alert: TenureServerRefuses
        expr: tenure_gives_locks == 0 and tenure_serves_clients == 1 and tenure_drained == 0 and tenure_disk_full == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} grants no new locks"
          description: "It reaches fewer than members_min servers, or its configuration differs from theirs."
      - alert: TenureGivesNoLocks
        expr: max by (job) (tenure_gives_locks) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }} grants no new locks"
          description: "Fewer than members_min servers reach each other, their disks are full, or all drain: `tenure doctor` names the cause."
      - alert: TenureDiskFull
        expr: tenure_disk_full == 1
        labels: {severity: page}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, and it refuses new work"
          description: "Free space. Do not remove files of the data directory by hand."
      - alert: TenureDiskLow
        expr: tenure_disk_free_bytes < 2^30
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free"
          description: "Free space. Do not remove files of the data directory by hand."
      - alert: TenureFewInodes
        expr: tenure_disk_free_inodes < 1000
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The disk of {{ $labels.instance }} has only {{ $value }} free inodes"
          description: "Delete files on that volume, but none in the data directory."
      - alert: TenureRefuses
        expr: sum by (job) (rate(tenure_refusals_total{code=~"no-quorum|busy|outcome-unknown"}[5m])) > 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }} fails {{ $value | humanize }} requests a second"
          description: "No majority answers in time, or the load is too high."
      - alert: TenureFault
        expr: increase(tenure_faults_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} found a fault: {{ $labels.kind }}"
          description: "Its log names the server to repair or replace."
      - alert: TenureFull
        expr: sum by (job, instance, listener) (increase(tenure_connections_refused_total{why="full"}[5m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} refuses connections: all places are taken ({{ $labels.listener }})"
          description: "A client leaks connections, or the server may open too few files."
      - alert: TenureElections
        expr: sum by (job) (increase(tenure_elections_won_total[15m])) > 4
          or sum by (job) (increase(tenure_elections_won_total[6h])) > 12
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} changes its leader repeatedly"
          description: "Look for slow disks, lost packets, and machines that pause. If the delays are unavoidable, run `tenure config set election_timeout=1s`, or use the value that `tenure doctor` advises."
      # The offset allows for servers that are scraped at different moments.
      - alert: TenureBehind
        expr: max by (job) (tenure_log_decided_slot offset 2m) - on (job) group_right () tenure_log_applied_slot > 10000
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} does not catch up"
          description: "It is {{ $value | humanize }} entries of the log behind the others."
      - alert: TenureSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(tenure_log_sync_duration_seconds_bucket[10m]))) > 0.1
          or max by (job, instance) (min_over_time(tenure_log_sync_recent_seconds[20m])) > 0.01
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "Syncs take {{ $value | humanizeDuration }}; every change of a lock waits for one."
      # If a tool renews certificates later than 30 days before their end, use a shorter time.
      - alert: TenureCertificateEnds
        expr: tenure_certificate_end_seconds > 0 and tenure_certificate_end_seconds - time() < 30 * 86400
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The certificate in tls.crt of {{ $labels.instance }} expires soon, or has expired"
          description: "Write a new one, and its key, into the same folder: the server looks for it every 10 s."
      - alert: TenureApiKeyEnds
        expr: max by (job) (tenure_api_keys_expiring) > 0 or max by (job) (tenure_api_keys_refused) > 0
        labels: {severity: ticket}
        annotations:
          summary: "An API key of {{ $labels.job }} expires soon, or has expired and is still sent"
          description: "`tenure doctor` names the user, and the command that makes a new key."
      - alert: TenureGroupLags
        expr: max by (job, group) (tenure_group_lag_seconds) > 60
        labels: {severity: page}
        annotations:
          summary: "The link between home and group {{ $labels.group }} is broken"
          description: "Forwarded requests fail, and removed API keys may still work there. `tenure group ls` names the cause."
      - alert: TenureWrongProofs
        expr: sum by (job) (increase(tenure_wrong_proofs_total[10m])) > 20
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} receives wrong tokens"
          description: "A client guesses tokens, or mixes them up. The servers' logs name the locks."
      - alert: TenureStalls
        expr: tenure_round_longest_seconds >= 0.15 unless tenure_round_longest_seconds < tenure_election_timeout_seconds
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} repeatedly answers nothing for {{ $value | humanizeDuration }}"
          description: "Check that its machine has a free core, does not swap, and does not throttle it. Otherwise raise `election_timeout` as `tenure doctor` advises."
      - alert: TenureUpgradeUnfinished
        expr: count by (job) (count by (job, version, level) (tenure_build_info)) > 1
          or max by (job) (tenure_program_level) > max by (job) (tenure_level > 0)
        for: 6h
        labels: {severity: ticket}
        annotations:
          summary: "The upgrade of {{ $labels.job }} is not finished"
          description: "Upgrade the remaining members, also those that are down, or remove them."
      # The range keeps the time of a server that is down, or was replaced.
      - alert: TenureBackupOld
        expr: time() - max by (job) (max_over_time(tenure_backup_end_seconds[26h])) > 26 * 3600
          and max by (job) (tenure_backup_expected) == 1
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} has no backup of the last 26 hours"
          description: "Check the job that runs `tenure snapshot save`."
      - alert: TenureUserWithoutKey
        expr: max by (job) (tenure_users_without_key) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A user of {{ $labels.job }} has no working API key"
          description: "`tenure doctor` names the user. Create a new key, or remove the user."
      - alert: TenureFaultyTrustRule
        expr: max by (job) (tenure_faulty_trust_rules) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A trust rule of {{ $labels.job }} admits strangers, or those whom it admits lack a permission"
          description: "`tenure doctor` names the rule or the permission, and the command that corrects it."
      - alert: TenureKeysNotRequired
        expr: tenure_requires_keys == 0 and on (job) max by (job) (tenure_requires_keys) == 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} serves clients without an API key, unlike other servers"
          description: "Restart it with --require-keys, or move it to an address with TLS."
      - alert: TenureTokenKeysDiffer
        expr: count by (job) (count by (job, id) (tenure_token_key_info)) > 1 or max by (job) (tenure_token_key_file_refused) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The servers of {{ $labels.job }} have different token keys, in use or in their files"
          description: "`tenure doctor` names the servers that need the newest file."
      - alert: TenureRotationUnfinished
        expr: count by (job) (tenure_token_key_info{rotation!="none"}) > 0
        for: 1d
        labels: {severity: ticket}
        annotations:
          summary: "The rotation of the token key of {{ $labels.job }} is not finished"
          description: "The old key still gives full access. `tenure doctor` names the next step."
      - alert: TenureAwaitsApproval
        expr: max by (job) (tenure_members_unapproved) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "A server waits for approval to join {{ $labels.job }}"
          description: "Run `tenure member approve ID`, or `tenure member remove ID` if you do not know it."
      - alert: TenureFewConnections
        expr: tenure_connections_max < 1000
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} accepts only {{ $value }} connections of each kind"
          description: "Raise its limit for open files, and restart it."
      - alert: TenureConfigDiffers
        expr: count by (job) (count_values by (job) ("hash", tenure_config_hash)) > 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The servers of {{ $labels.job }} have different configurations"
          description: "One is cut off, or its data directory was copied or restored. `tenure doctor` names it."
      - alert: TenureWrongAddress
        expr: tenure_wrong_addresses > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} finds a wrong address in the list of members"
          description: "`tenure doctor` prints the command that corrects it."
      - alert: TenureClocksDiffer
        expr: max by (job) (tenure_time_seconds - timestamp(tenure_time_seconds))
          - min by (job) (tenure_time_seconds - timestamp(tenure_time_seconds)) > 0.5
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The clocks of {{ $labels.job }} differ by {{ $value | humanizeDuration }}"
          description: "No lock expires early, but logs and histories get wrong times. Check chrony or ntpd."
      - alert: TenureZoneClosed
        expr: max by (job, zone) (tenure_zone_closed) == 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Zone {{ $labels.zone }} of {{ $labels.job }} grants no new locks"
          description: "To open it, run `tenure zone NAME state=open`. The freeze of a restore ends by itself: `tenure doctor` shows when."
      - alert: TenureConfigFull
        expr: max by (job, bound) (tenure_config_used_ratio) >= 0.9
        labels: {severity: ticket}
        annotations:
          summary: "The configuration of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its {{ $labels.bound }}"
          description: "Remove users, keys or zones that are not used."
      - alert: TenureQuota
        expr: max by (job, zone, quota) (tenure_quota_used_ratio) >= 0.9
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Zone {{ $labels.zone }} uses {{ $value | humanizePercentage }} of its quota of {{ $labels.quota }}"
          description: "Requests beyond it are refused. Find the clients that use it, or raise it."
      - alert: TenureStuckLock
        expr: max by (job, zone) (tenure_contended_static_hold_seconds) > 600
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "Clients of {{ $labels.job }} wait for a lock that has been held without a ttl for {{ $value | humanizeDuration }}"
          description: "If its holder is dead, it is never released. `tenure doctor --zone {{ $labels.zone }}` names the lock, unless 20 others have longer queues."
      - alert: TenureNoHistory
        expr: tenure_history_failed == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} keeps no history"
          description: "It cannot open the folder `history` in its data directory. Its log says why."
      - alert: TenureHistoryCutShort
        expr: tenure_history_short_of_space == 1 or increase(tenure_history_evicted_bytes_total[1h]) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The history of {{ $labels.instance }} has no room, or has deleted events early"
          description: "Free space on its volume. Do not remove files of the data directory by hand."
      - alert: TenureHistoryGaps
        expr: tenure_history_gaps{state="copying"} > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot fill the gaps in its history"
          description: "Check that it reaches the HTTP ports of the other servers."
      - alert: TenureMoveStuck
        expr: max by (job) (tenure_move_running) == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "A move of zones does not end in {{ $labels.job }}"
          description: "Start the servers of both groups, or run `tenure group move --cancel`."
      - alert: TenureZoneWithoutGroup
        expr: max by (job) (tenure_zones_without_group) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "No group serves {{ $value }} zones that {{ $labels.job }} knows"
          description: "Their group is forgotten. Restore its backup, or create the zones in a new group."
