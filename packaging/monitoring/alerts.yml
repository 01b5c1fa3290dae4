# Alerts for Prometheus; see docs/operate.md. Each is tested on a recording of its fault.
groups:
  - name: starling
    rules:
      - alert: StarlingProcessDown
        expr: up{job=~"starling.*", job!="starling-machines"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} in {{ $labels.region }} is unreachable.'
          description: 'Check its log for the reason that it stopped, and start it.'

      - alert: StarlingNoLeader
        expr: >-
          max by (region) (starling_leader) == 0
          or max by (region) (last_over_time(starling_leader[1h])) unless max by (region) (starling_leader)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.region }} has no leader, so nothing can be deployed there. Apps keep running.'
          description: 'Restore a majority of its servers. If they are permanently lost, see "Quorum is lost" in docs/backup.md.'

      - alert: StarlingNoSpareServer
        expr: min by (region) (starling_server_failure_tolerance and starling_raft_voters > 1) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.region }} will lose its quorum if one more server fails.'
          description: 'Start or replace the server that `starling operator autopilot health` names.'

      - alert: StarlingLeaderFlaps
        expr: max by (region) (changes(starling_raft_term[10m])) > 5
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.region }} has had {{ $value }} elections in 10 minutes.'
          description: 'Check the Raft latencies, and the disks, network and load of the servers.'

      - alert: StarlingServerDiskLow
        expr: starling_disk_free_bytes < 2 * starling_disk_reserve_bytes
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Server {{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left.'
          description: 'Free disk space. Below server.disk_reserve, the server gives up leadership and then stops writing.'

      - alert: StarlingServerDiskSlow
        expr: histogram_quantile(0.9, rate(starling_raft_write_duration_seconds_bucket[2m])) > 0.25
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'Server {{ $labels.instance }} takes {{ $value | humanizeDuration }} to write to its log.'
          description: 'Move its data_dir to a faster or dedicated disk.'

      - alert: StarlingRegionSilent
        expr: min by (region, peer_region) (starling_region_seen) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.region }} cannot reach {{ $labels.peer_region }}.'
          description: 'Restore the region or the link, or see "A region is lost" in docs/backup.md.'

      - alert: StarlingCacheAlmostFull
        expr: starling_cache_fill_ratio >= 0.9 < 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'Cache {{ $labels.instance }} is {{ $value | humanizePercentage }} full.'
          description: 'Add space. `starling status` shows whether its disk or cache.max_bytes is too small.'

      - alert: StarlingCacheFull
        expr: starling_cache_fill_ratio >= 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Cache {{ $labels.instance }} is full, so deployments to {{ $labels.region }} may fail.'
          description: 'Add space. `starling status` shows whether its disk or cache.max_bytes is too small.'

      # StarlingCacheFull covers a cache's full disk.
      - alert: StarlingNodesBroken
        expr: max by (region, role, fault) (starling_nodes_broken unless starling_nodes_broken{role="cache", fault="disk_full"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} of the {{ $labels.role }}s in {{ $labels.region }} are broken: {{ $labels.fault }}.'
          description: 'Repair those that `starling node list --state broken --region {{ $labels.region }}` shows.'

      - alert: StarlingMachinesAbsent
        expr: max by (region) (starling_machines_absent) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} of the machines in {{ $labels.region }} are absent.'
          description: 'Start, drain or remove those that `starling status` names.'

      - alert: StarlingCellSilent
        expr: max by (region) (starling_cells{state="silent"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} of the cells in {{ $labels.region }} do not report.'
          description: 'Find them with `starling cell list`, and check the network between their machines and the servers.'

      - alert: StarlingAppAiling
        expr: max by (region, app) (starling_ailing_machines) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.app }} crashes or fails its check on {{ $value }} of the machines in {{ $labels.region }}.'
          description: 'Read the reason in `starling why {{ $labels.app }}`. There is no automatic rollback.'

      - alert: StarlingAppNotConverged
        expr: min by (app) (starling_app_converged unless starling_app_rolling_out) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'Some machines of {{ $labels.app }} run another release, are unhealthy, or do not report.'
          description: '`starling status --check {{ $labels.app }}` says which, and why.'

      - alert: StarlingAppCrashLooping
        expr: count by (region, app) (increase(starling_app_crashes_total[10m]) > 3)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.app }} crashes repeatedly on {{ $value }} of the machines in {{ $labels.region }}.'
          description: 'Read its last output in `starling why {{ $labels.app }}`.'

      - alert: StarlingDeploymentsFail
        expr: >-
          sum by (region) (increase(starling_deployments_ended_total{phase="failed"}[30m])) >= 5
          > sum by (region) (increase(starling_deployments_ended_total{phase="succeeded"}[30m]))
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Most deployments in {{ $labels.region }} fail.'
          description: 'Look for a common cause with `starling status --all` and `starling why ID`.'

      # The window bridges elections, after which a leader needs a few seconds to hear of problems.
      - alert: StarlingBackupUnhealthy
        expr: min by (region) (avg_over_time(starling_object_store_healthy[2m])) < 0.5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'A restore or a refill from the object store may fail in {{ $labels.region }}.'
          description: '`starling status` names the cause, such as an unsaved key or a node that the store refuses.'

      - alert: StarlingBackupStopped
        expr: >-
          group by (region) (last_over_time(starling_object_store_healthy[1d]))
          unless group by (region) (starling_object_store_healthy)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'No server of {{ $labels.region }} writes to the object store any more.'
          description: 'Check that the leader has the object_store block. If you removed it on purpose, this ends after a day.'

      - alert: StarlingExpiresSoon
        expr: >-
          min by (region, kind, name) (starling_expiry_timestamp_seconds - time()
          and starling_expiry_warning_timestamp_seconds < time()) / 86400
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.kind }} {{ $labels.name }} in {{ $labels.region }} has {{ $value | printf "%.1f" }} days left.'
          description: 'Replace it as `starling status` says; see docs/certificates.md.'

      - alert: StarlingExpiresToday
        expr: >-
          min by (region, kind, name) (starling_expiry_timestamp_seconds{kind!~"machine|token|join_token"} - time()
          and starling_expiry_warning_timestamp_seconds < time()) / 3600 < 24
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The certificate of {{ $labels.kind }} {{ $labels.name }} in {{ $labels.region }} has {{ $value | printf "%.1f" }} hours left.'
          description: 'Replace it now, as `starling status` says; see docs/certificates.md.'
