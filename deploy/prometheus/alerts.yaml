# Alert rules for Prometheus. docs/reference/metrics.md lists them; alerts-test.yaml shows when each fires and when it stays silent:
#   promtool test rules alerts-test.yaml
groups:
  - name: pointsman
    rules:
      - alert: PointsmanDown
        expr: absent(pointsman_build_info)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "no Pointsman is scraped"
          description: "Clients are cut off if no process runs. See whether it runs, and whether Prometheus reaches `metrics.listen`."
          runbook: "docs/reference/runbook.md#pointsmandown"
      - alert: NoClusterAvailable
        expr: (max without (cluster) (pointsman_active_cluster) == 0) unless on (job, instance, virtual_cluster) (sum without (cluster) (pointsman_slots) > 0)
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "clients of {{ $labels.virtual_cluster }} are refused: no cluster of its chain has quorum"
          description: "`pointsman status` says which brokers are unhealthy, and why."
          runbook: "docs/reference/runbook.md#noclusteravailable"
      - alert: PartitionsUnavailable
        expr: sum without (kind, cause) (pointsman_cluster_unavailable_in_use) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "clients cannot use {{ $value }} partitions or coordinators of {{ $labels.cluster }}"
          description: "The cluster has quorum, but some clients cannot work. `pointsman status` names the partitions and the cause."
          runbook: "docs/reference/runbook.md#partitionsunavailable"
      - alert: SwitchedAwayFromPreferredCluster
        expr: pointsman_active_cluster_position > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.virtual_cluster }} is not on its preferred cluster"
          description: "`pointsman status` says since when and why. With `failback: automatic` it returns by itself, unless a command holds it."
          runbook: "docs/reference/runbook.md#switchedawayfrompreferredcluster"
      - alert: FailoverNotReady
        expr: pointsman_failover_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "a failover of {{ $labels.virtual_cluster }} is not known to work"
          description: "`pointsman readiness` on that instance names each cause, with its consequence and its remedy."
          runbook: "docs/reference/runbook.md#failovernotready"
      - alert: StandbyWithoutQuorum
        expr: ((pointsman_active_cluster == 0) and on (job, instance, virtual_cluster) (pointsman_active_cluster == 1)) and on (job, instance, cluster) (pointsman_cluster_quorum == 0)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.cluster }} cannot take over from the active cluster of {{ $labels.virtual_cluster }}: it has no quorum"
          description: "`pointsman status` says which brokers of the standby are unhealthy, and why."
          runbook: "docs/reference/runbook.md#standbywithoutquorum"
      - alert: StandbyLacksTopics
        expr: pointsman_topic_differences > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} topics differ on {{ $labels.cluster }}, a standby of {{ $labels.virtual_cluster }}"
          description: "Clients of these topics fail after a switch. `pointsman status` names them: create them on the standby, with as many partitions."
          runbook: "docs/reference/runbook.md#standbylackstopics"
      - alert: ReplicationStopped
        expr: pointsman_replication_stopped_partitions > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "the copy of {{ $labels.virtual_cluster }} to {{ $labels.cluster }} has stopped for some partitions"
          description: "A failover would leave their records behind. `pointsman replication` names the topics and the reasons."
          runbook: "docs/reference/runbook.md#replicationstopped"
      - alert: ReplicationUnprotected
        expr: pointsman_replication_protected == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.virtual_cluster }} has topics without a standby in sync"
          description: "New records are on one cluster only, or are refused. `pointsman status` gives the reason."
          runbook: "docs/reference/runbook.md#replicationunprotected"
      - alert: TopicsWaitForLostCluster
        expr: pointsman_replication_waiting_topics > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} topics of {{ $labels.virtual_cluster }} are not served until their cluster returns"
          description: "They were not in sync at a failover. `pointsman status` names them. Bring the cluster back."
          runbook: "docs/reference/runbook.md#topicswaitforlostcluster"
      - alert: ReplicationBehind
        expr: pointsman_replication_lag_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the copy of {{ $labels.virtual_cluster }} on {{ $labels.cluster }} is more than a minute behind"
          description: "A failover would delay or lose the records that it lacks. `pointsman replication` names the topics."
          runbook: "docs/reference/runbook.md#replicationbehind"
      - alert: ReplicationCommitsBehind
        expr: pointsman_replication_commits_age_seconds > 60 or (pointsman_replication_ready unless pointsman_replication_commits_age_seconds)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "committed offsets of {{ $labels.virtual_cluster }} do not reach {{ $labels.cluster }}"
          description: "Groups may read records again after a failover. The log names groups that a cluster refuses."
          runbook: "docs/reference/runbook.md#replicationcommitsbehind"
      - alert: StrandedRecords
        expr: pointsman_stranded_records > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "about {{ $value }} records on {{ $labels.cluster }} are not read by groups of {{ $labels.virtual_cluster }}"
          description: "`pointsman status` names topics and groups. They are read when traffic returns to that cluster."
          runbook: "docs/reference/runbook.md#strandedrecords"
      - alert: ReadersWaitForLostCluster
        expr: pointsman_awaited_topics > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "readers of {{ $value }} topics of {{ $labels.virtual_cluster }} have had to wait for a lost cluster"
          description: "They get no records and no error. `pointsman status` names the topics. Bring the cluster back."
          runbook: "docs/reference/runbook.md#readerswaitforlostcluster"
      - alert: SpansNearLimit
        expr: pointsman_spans_used_ratio >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the logs of {{ $labels.virtual_cluster }} have {{ $value | humanizePercentage }} of the spans that are allowed"
          description: "At 100 % planned switches, failbacks and migrations are refused. `pointsman status` names the topic."
          runbook: "docs/reference/runbook.md#spansnearlimit"
      - alert: GroupsNotBackAfterSwitch
        expr: pointsman_groups_absent > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} consumer groups of {{ $labels.virtual_cluster }} have not come back since the last switch"
          description: "`pointsman status` names them. See whether their consumers still run."
          runbook: "docs/reference/runbook.md#groupsnotbackafterswitch"
      - alert: StateNotStored
        expr: increase(pointsman_state_write_failures_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "the state file cannot be written"
          description: "Traffic continues, but a restart would begin with older state. The log says why: often the disk is full or read-only."
          runbook: "docs/reference/runbook.md#statenotstored"
      - alert: MigrationCopiesFailing
        expr: pointsman_migration_copies_failing > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the migrations of {{ $labels.virtual_cluster }} cannot be copied to {{ $value }} clusters"
          description: "A start without the state could miss a migration. `pointsman status` says why the copy fails."
          runbook: "docs/reference/runbook.md#migrationcopiesfailing"
      - alert: FleetWithoutLeader
        expr: pointsman_fleet_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "this instance knows no leader of its fleet"
          description: "No failover is possible for it. `pointsman status` says why: most often it cannot reach etcd."
          runbook: "docs/reference/runbook.md#fleetwithoutleader"
      - alert: FleetFailsafe
        expr: pointsman_fleet_failsafe > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "the fleet serves without etcd"
          description: "Failover is suspended. Traffic stops at `failsafe_timeout`, or when an instance fails."
          runbook: "docs/reference/runbook.md#fleetfailsafe"
      - alert: FleetAwaitsInstances
        expr: pointsman_fleet_instances_awaited > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "the fleet waits for former instances"
          description: "Failover is suspended, because they may still serve without etcd. `pointsman status` names them."
          runbook: "docs/reference/runbook.md#fleetawaitsinstances"
      - alert: FleetPeerUnreachable
        expr: pointsman_fleet_peers_unreachable > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "this instance does not reach another one of its fleet"
          description: "Traffic would not outlive etcd. `pointsman status` names the instance."
          runbook: "docs/reference/runbook.md#fleetpeerunreachable"
      - alert: FleetOutOfStep
        expr: pointsman_fleet_in_step == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "this instance does not know the transactions of its fleet"
          description: "A switch would abort transactions, and resets by client id are refused."
          runbook: "docs/reference/runbook.md#fleetoutofstep"
      - alert: FleetInstanceBehind
        expr: pointsman_fleet_instances_behind > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "an instance of the fleet does not confirm new generations"
          description: "Each switch waits 2 s for it. `pointsman status` names it."
          runbook: "docs/reference/runbook.md#fleetinstancebehind"
      - alert: FleetInstanceCutOff
        expr: pointsman_fleet_instances_cut_off > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "an instance of the fleet does not reach a cluster that others reach"
          description: "The others do its work, and its clients may have to use them. `pointsman status` shows who reaches what."
          runbook: "docs/reference/runbook.md#fleetinstancecutoff"
      - alert: FleetConfigurationDiffers
        expr: pointsman_fleet_configuration_differs > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.fleet_instance }} differs from the leader in {{ $labels.part }} of {{ $labels.virtual_cluster }}"
          description: "Consumers can skip records. Give all instances the same configuration."
          runbook: "docs/reference/runbook.md#fleetconfigurationdiffers"
      - alert: AuditLogIncomplete
        expr: increase(pointsman_audit_failures_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "the audit log of the admin API lacks entries"
          description: "`admin.audit_file` cannot be written. The entries are in the log of the process."
          runbook: "docs/reference/runbook.md#auditlogincomplete"
      - alert: ConfigurationNotApplied
        expr: pointsman_config_last_reload_success == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "the last reload of the configuration was refused"
          description: "The former configuration stays in force. The log names the fault; `pointsman check` does too."
          runbook: "docs/reference/runbook.md#configurationnotapplied"
      - alert: TableFull
        expr: increase(pointsman_table_evictions_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "the table {{ $labels.table }} is full and forgets entries"
          description: "Pointsman forgets entries that may still be needed. For each table docs/reference/metrics.md says what clients notice."
          runbook: "docs/reference/runbook.md#tablefull"
      - alert: CertificateExpires
        expr: (pointsman_certificate_expiry_timestamp_seconds{key!~".*crl_file"} - time()) and pointsman_certificate_renewal_timestamp_seconds < time()
        labels: { severity: warning }
        annotations:
          summary: "the certificate in {{ $labels.key }}{{ with $labels.virtual_cluster }} of {{ . }}{{ end }}{{ with $labels.cluster }} of {{ . }}{{ end }} expires in {{ $value | humanizeDuration }}"
          description: "`pointsman status` names the file. Renew it: Pointsman reads it again by itself."
          runbook: "docs/reference/runbook.md#certificateexpires"
      - alert: RevocationListOutOfDate
        expr: pointsman_certificate_expiry_timestamp_seconds{key=~".*crl_file"} - time() < 0
        labels: { severity: warning }
        annotations:
          summary: "the revocation list of {{ $labels.virtual_cluster }} is out of date"
          description: "Clients whose certificate was revoked since are still accepted. Fetch the newest list from the CA."
          runbook: "docs/reference/runbook.md#revocationlistoutofdate"
      - alert: TokenKeysNotFetched
        expr: pointsman_token_keys_last_fetch_success == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the keys for clients' tokens of {{ $labels.virtual_cluster }} cannot be fetched"
          description: "Tokens that are signed with a new key are refused, and after a restart all tokens. `pointsman status` says why."
          runbook: "docs/reference/runbook.md#tokenkeysnotfetched"
      - alert: OpenFilesRunOut
        expr: (process_open_fds / process_max_fds > 0.8) and on (job, instance) pointsman_build_info
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the open files that Pointsman may have are in use"
          description: "New clients are refused when no open file is left. Raise `LimitNOFILE` or `ulimit -n`."
          runbook: "docs/reference/runbook.md#openfilesrunout"
