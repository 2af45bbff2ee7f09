# Rules for Prometheus; docs/METRICS.md says what the metrics mean. Servers of one job are one cluster.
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
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} changes its leader repeatedly"
          description: "Look for slow disks, lost packets, and machines that pause."
      - alert: TenureBehind
        expr: max by (job) (tenure_log_decided_slot) - on (job) group_right () tenure_log_applied_slot > 100000
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} does not catch up"
          description: "It is {{ $value | humanize }} entries of the log behind the others."
      - alert: TenureSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(tenure_log_sync_duration_seconds_bucket[10m]))) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "One sync of a hundred takes over {{ $value | humanizeDuration }}; every change of a lock waits for it."
      # If a tool renews certificates later than 30 days before their end, use a shorter time.
      - alert: TenureCertificateEnds
        expr: tenure_certificate_end_seconds > 0 and tenure_certificate_end_seconds - time() < 30 * 86400
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The certificate in tls.crt of {{ $labels.instance }} expires soon, or has expired"
          description: "Write a new one, and its key, into the same folder: the server looks for it every 10 s."
      - alert: TenureApiKeyEnds
        expr: min by (job) (tenure_api_key_end_seconds > 0) - time() < 30 * 86400
        labels: {severity: ticket}
        annotations:
          summary: "An API key of {{ $labels.job }} expires soon"
          description: "`tenure doctor` names the user, and the command that makes a new key."
      - alert: TenureGroupLags
        expr: max by (job, group) (tenure_group_lag_seconds) > 60
        labels: {severity: page}
        annotations:
          summary: "Group {{ $labels.group }} gets no changes of users and zones"
          description: "Removed API keys still work there. `tenure group ls` names the cause."
      - alert: TenureWrongProofs
        expr: sum by (job) (increase(tenure_wrong_proofs_total[10m])) > 20
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} receives wrong tokens"
          description: "A client guesses tokens, or mixes them up. The servers' logs name the locks."
