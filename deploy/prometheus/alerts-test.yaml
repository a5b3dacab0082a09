# Each alert fires on one history and stays silent on another: promtool test rules alerts-test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: "PointsmanDown fires"
    interval: 1m
    input_series:
      - { series: 'other{job="x"}', values: '1+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: PointsmanDown
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "no Pointsman is scraped"
              description: "Clients are cut off if no process runs. See whether it runs, and whether Prometheus reaches `metrics.listen`."
              runbook: "docs/reference/runbook.md#pointsmandown"
  - name: "PointsmanDown stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_build_info{job="pointsman",instance="a",version="0.1.0"}', values: '1+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: PointsmanDown
        exp_alerts: []
  - name: "NoClusterAvailable fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_active_cluster{job="pointsman",instance="a",virtual_cluster="main",cluster="p"}', values: '0+0x20' }
      - { series: 'pointsman_active_cluster{job="pointsman",instance="a",virtual_cluster="main",cluster="s"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: NoClusterAvailable
        exp_alerts:
          - exp_labels: { severity: critical, job: pointsman, instance: a, virtual_cluster: main }
            exp_annotations:
              summary: "clients of main are refused: no cluster of its chain has quorum"
              description: "`pointsman status` says which brokers are unhealthy, and why."
              runbook: "docs/reference/runbook.md#noclusteravailable"
  - name: "NoClusterAvailable stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_active_cluster{job="pointsman",instance="a",virtual_cluster="main",cluster="p"}', values: '0+0x20' }
      - { series: 'pointsman_active_cluster{job="pointsman",instance="a",virtual_cluster="main",cluster="s"}', values: '1+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: NoClusterAvailable
        exp_alerts: []
  - name: "NoClusterAvailable stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_active_cluster{job="pointsman",instance="a",virtual_cluster="main",cluster="p"}', values: '0+0x20' }
      - { series: 'pointsman_active_cluster{job="pointsman",instance="a",virtual_cluster="main",cluster="s"}', values: '0+0x20' }
      - { series: 'pointsman_slots{job="pointsman",instance="a",virtual_cluster="main",cluster="p"}', values: '1+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: NoClusterAvailable
        exp_alerts: []
  - name: "PartitionsUnavailable fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_cluster_unavailable_in_use{job="pointsman",instance="a",cluster="primary",kind="partition",cause="leaderless"}', values: '2+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: PartitionsUnavailable
        exp_alerts:
          - exp_labels: { severity: critical, job: pointsman, instance: a, cluster: primary }
            exp_annotations:
              summary: "clients cannot use 2 partitions or coordinators of primary"
              description: "The cluster has quorum, but some clients cannot work. `pointsman status` names the partitions and the cause."
              runbook: "docs/reference/runbook.md#partitionsunavailable"
  - name: "PartitionsUnavailable stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_cluster_unavailable_in_use{job="pointsman",instance="a",cluster="primary",kind="partition",cause="leaderless"}', values: '0+0x14 2 0' }
    alert_rule_test:
      - eval_time: 15m
        alertname: PartitionsUnavailable
        exp_alerts: []
  - name: "SwitchedAwayFromPreferredCluster fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_active_cluster_position{job="pointsman",instance="a",virtual_cluster="main"}', values: '0 0 1+0x18' }
    alert_rule_test:
      - eval_time: 15m
        alertname: SwitchedAwayFromPreferredCluster
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main }
            exp_annotations:
              summary: "main is not on its preferred cluster"
              description: "`pointsman status` says since when and why. With `failback: automatic` it returns by itself, unless a command holds it."
              runbook: "docs/reference/runbook.md#switchedawayfrompreferredcluster"
  - name: "SwitchedAwayFromPreferredCluster stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_active_cluster_position{job="pointsman",instance="a",virtual_cluster="main"}', values: '1 1 0+0x18' }
      - { series: 'pointsman_switches_total{job="pointsman",instance="a",virtual_cluster="main",cause="failback"}', values: '0 1+0x19' }
    alert_rule_test:
      - eval_time: 15m
        alertname: SwitchedAwayFromPreferredCluster
        exp_alerts: []
  - name: "FailoverNotReady fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_failover_ready{job="pointsman",instance="a",virtual_cluster="main"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: FailoverNotReady
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main }
            exp_annotations:
              summary: "a failover of main is not known to work"
              description: "`pointsman readiness` on that instance names each cause, with its consequence and its remedy."
              runbook: "docs/reference/runbook.md#failovernotready"
  - name: "FailoverNotReady stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_failover_ready{job="pointsman",instance="a",virtual_cluster="main"}', values: '1+0x12 0+0x3' }
    alert_rule_test:
      - eval_time: 15m
        alertname: FailoverNotReady
        exp_alerts: []
  - name: "StandbyWithoutQuorum fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_active_cluster{job="pointsman",instance="a",virtual_cluster="main",cluster="p"}', values: '1+0x20' }
      - { series: 'pointsman_active_cluster{job="pointsman",instance="a",virtual_cluster="main",cluster="s"}', values: '0+0x20' }
      - { series: 'pointsman_cluster_quorum{job="pointsman",instance="a",cluster="p"}', values: '1+0x20' }
      - { series: 'pointsman_cluster_quorum{job="pointsman",instance="a",cluster="s"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: StandbyWithoutQuorum
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main, cluster: s }
            exp_annotations:
              summary: "s cannot take over from the active cluster of main: it has no quorum"
              description: "`pointsman status` says which brokers of the standby are unhealthy, and why."
              runbook: "docs/reference/runbook.md#standbywithoutquorum"
  - name: "StandbyWithoutQuorum stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_active_cluster{job="pointsman",instance="a",virtual_cluster="main",cluster="p"}', values: '1+0x20' }
      - { series: 'pointsman_active_cluster{job="pointsman",instance="a",virtual_cluster="main",cluster="s"}', values: '0+0x20' }
      - { series: 'pointsman_cluster_quorum{job="pointsman",instance="a",cluster="p"}', values: '0+0x20' }
      - { series: 'pointsman_cluster_quorum{job="pointsman",instance="a",cluster="s"}', values: '1+0x20' }
      - { series: 'pointsman_cluster_quorum{job="pointsman",instance="a",cluster="unused"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: StandbyWithoutQuorum
        exp_alerts: []
  - name: "StandbyLacksTopics fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_topic_differences{job="pointsman",instance="a",virtual_cluster="main",cluster="s"}', values: '2+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: StandbyLacksTopics
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main, cluster: s }
            exp_annotations:
              summary: "2 topics differ on s, a standby of main"
              description: "Clients of these topics fail after a switch. `pointsman status` names them: create them on the standby, with as many partitions."
              runbook: "docs/reference/runbook.md#standbylackstopics"
  - name: "StandbyLacksTopics stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_topic_differences{job="pointsman",instance="a",virtual_cluster="main",cluster="s"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: StandbyLacksTopics
        exp_alerts: []
  - name: "ReplicationStopped fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_stopped_partitions{job="pointsman",instance="a",virtual_cluster="main",cluster="secondary"}', values: '90+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReplicationStopped
        exp_alerts:
          - exp_labels: { severity: critical, job: pointsman, instance: a, virtual_cluster: main, cluster: secondary }
            exp_annotations:
              summary: "the copy of main to secondary has stopped for some partitions"
              description: "A failover would leave their records behind. `pointsman replication` names the topics and the reasons."
              runbook: "docs/reference/runbook.md#replicationstopped"
  - name: "ReplicationStopped stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_stopped_partitions{job="pointsman",instance="a",virtual_cluster="main",cluster="secondary"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReplicationStopped
        exp_alerts: []
  - name: "ReplicationUnprotected fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_protected{job="pointsman",instance="a",virtual_cluster="main"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReplicationUnprotected
        exp_alerts:
          - exp_labels: { severity: critical, job: pointsman, instance: a, virtual_cluster: main }
            exp_annotations:
              summary: "main has topics without a standby in sync"
              description: "New records are on one cluster only, or are refused. `pointsman status` gives the reason."
              runbook: "docs/reference/runbook.md#replicationunprotected"
  - name: "ReplicationUnprotected stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_protected{job="pointsman",instance="a",virtual_cluster="main"}', values: '1+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReplicationUnprotected
        exp_alerts: []
  - name: "TopicsWaitForLostCluster fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_waiting_topics{job="pointsman",instance="a",virtual_cluster="main"}', values: '2+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: TopicsWaitForLostCluster
        exp_alerts:
          - exp_labels: { severity: critical, job: pointsman, instance: a, virtual_cluster: main }
            exp_annotations:
              summary: "2 topics of main are not served until their cluster returns"
              description: "They were not in sync at a failover. `pointsman status` names them. Bring the cluster back."
              runbook: "docs/reference/runbook.md#topicswaitforlostcluster"
  - name: "TopicsWaitForLostCluster stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_waiting_topics{job="pointsman",instance="a",virtual_cluster="main"}', values: '0+0x14 2 0' }
    alert_rule_test:
      - eval_time: 15m
        alertname: TopicsWaitForLostCluster
        exp_alerts: []
  - name: "ReplicationBehind fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_lag_seconds{job="pointsman",instance="a",virtual_cluster="main",cluster="secondary"}', values: '90+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReplicationBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main, cluster: secondary }
            exp_annotations:
              summary: "the copy of main on secondary is more than a minute behind"
              description: "A failover would delay or lose the records that it lacks. `pointsman replication` names the topics."
              runbook: "docs/reference/runbook.md#replicationbehind"
  - name: "ReplicationBehind stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_lag_seconds{job="pointsman",instance="a",virtual_cluster="main",cluster="secondary"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReplicationBehind
        exp_alerts: []
  - name: "ReplicationCommitsBehind fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_commits_age_seconds{job="pointsman",instance="a",virtual_cluster="main",cluster="secondary"}', values: '90+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReplicationCommitsBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main, cluster: secondary }
            exp_annotations:
              summary: "committed offsets of main do not reach secondary"
              description: "Groups may read records again after a failover. The log names groups that a cluster refuses."
              runbook: "docs/reference/runbook.md#replicationcommitsbehind"
  - name: "ReplicationCommitsBehind stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_commits_age_seconds{job="pointsman",instance="a",virtual_cluster="main",cluster="secondary"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReplicationCommitsBehind
        exp_alerts: []
  - name: "ReplicationCommitsBehind fires if they were never copied"
    interval: 1m
    input_series:
      - { series: 'pointsman_replication_ready{job="pointsman",instance="a",virtual_cluster="main",cluster="secondary"}', values: '1+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReplicationCommitsBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main, cluster: secondary }
            exp_annotations:
              summary: "committed offsets of main do not reach secondary"
              description: "Groups may read records again after a failover. The log names groups that a cluster refuses."
              runbook: "docs/reference/runbook.md#replicationcommitsbehind"
  - name: "StrandedRecords fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_stranded_records{job="pointsman",instance="a",virtual_cluster="main",cluster="p"}', values: '12+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: StrandedRecords
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main, cluster: p }
            exp_annotations:
              summary: "about 12 records on p are not read by groups of main"
              description: "`pointsman status` names topics and groups. They are read when traffic returns to that cluster."
              runbook: "docs/reference/runbook.md#strandedrecords"
  - name: "StrandedRecords stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_stranded_records{job="pointsman",instance="a",virtual_cluster="main",cluster="p"}', values: '12 0+0x19' }
    alert_rule_test:
      - eval_time: 15m
        alertname: StrandedRecords
        exp_alerts: []
  - name: "ReadersWaitForLostCluster fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_awaited_topics{job="pointsman",instance="a",virtual_cluster="main"}', values: '2+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReadersWaitForLostCluster
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main }
            exp_annotations:
              summary: "readers of 2 topics of main have had to wait for a lost cluster"
              description: "They get no records and no error. `pointsman status` names the topics. Bring the cluster back."
              runbook: "docs/reference/runbook.md#readerswaitforlostcluster"
  - name: "ReadersWaitForLostCluster stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_awaited_topics{job="pointsman",instance="a",virtual_cluster="main"}', values: '0+0x14 2 0' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ReadersWaitForLostCluster
        exp_alerts: []
  - name: "SpansNearLimit fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_spans_used_ratio{job="pointsman",instance="a",virtual_cluster="main"}', values: '0.85+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: SpansNearLimit
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main }
            exp_annotations:
              summary: "the logs of main have 85% of the spans that are allowed"
              description: "At 100 % planned switches, failbacks and migrations are refused. `pointsman status` names the topic."
              runbook: "docs/reference/runbook.md#spansnearlimit"
  - name: "SpansNearLimit stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_spans_used_ratio{job="pointsman",instance="a",virtual_cluster="main"}', values: '0.79+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: SpansNearLimit
        exp_alerts: []
  - name: "GroupsNotBackAfterSwitch fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_groups_absent{job="pointsman",instance="a",virtual_cluster="main"}', values: '3+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: GroupsNotBackAfterSwitch
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main }
            exp_annotations:
              summary: "3 consumer groups of main have not come back since the last switch"
              description: "`pointsman status` names them. See whether their consumers still run."
              runbook: "docs/reference/runbook.md#groupsnotbackafterswitch"
  - name: "GroupsNotBackAfterSwitch stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_groups_absent{job="pointsman",instance="a",virtual_cluster="main"}', values: '3 3 0+0x18' }
    alert_rule_test:
      - eval_time: 15m
        alertname: GroupsNotBackAfterSwitch
        exp_alerts: []
  - name: "StateNotStored fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_state_write_failures_total{job="pointsman",instance="a"}', values: '0+1x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: StateNotStored
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a }
            exp_annotations:
              summary: "the state file cannot be written"
              description: "Traffic continues, but a restart would begin with older state. The log says why: often the disk is full or read-only."
              runbook: "docs/reference/runbook.md#statenotstored"
  - name: "StateNotStored stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_state_write_failures_total{job="pointsman",instance="a"}', values: '7+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: StateNotStored
        exp_alerts: []
  - name: "MigrationCopiesFailing fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_migration_copies_failing{job="pointsman",instance="a",virtual_cluster="main"}', values: '2+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: MigrationCopiesFailing
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main }
            exp_annotations:
              summary: "the migrations of main cannot be copied to 2 clusters"
              description: "A start without the state could miss a migration. `pointsman status` says why the copy fails."
              runbook: "docs/reference/runbook.md#migrationcopiesfailing"
  - name: "MigrationCopiesFailing stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_migration_copies_failing{job="pointsman",instance="a",virtual_cluster="main"}', values: '0+0x14 2 0' }
    alert_rule_test:
      - eval_time: 15m
        alertname: MigrationCopiesFailing
        exp_alerts: []
  - name: "FleetWithoutLeader fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_has_leader{instance="a"}', values: '0+0x9' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetWithoutLeader
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: "this instance knows no leader of its fleet"
              description: "No failover is possible for it. `pointsman status` says why: most often it cannot reach etcd."
              runbook: "docs/reference/runbook.md#fleetwithoutleader"
  - name: "FleetWithoutLeader stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_has_leader{instance="a"}', values: '1+0x4 0 1' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetWithoutLeader
        exp_alerts: []
  - name: "FleetFailsafe fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_failsafe{instance="a"}', values: '1+0x9' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetFailsafe
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: "the fleet serves without etcd"
              description: "Failover is suspended. Traffic stops at `failsafe_timeout`, or when an instance fails."
              runbook: "docs/reference/runbook.md#fleetfailsafe"
  - name: "FleetFailsafe stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_failsafe{instance="a"}', values: '0+0x4 1 0' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetFailsafe
        exp_alerts: []
  - name: "FleetAwaitsInstances fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_instances_awaited{instance="a"}', values: '1+0x9' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetAwaitsInstances
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: "the fleet waits for former instances"
              description: "Failover is suspended, because they may still serve without etcd. `pointsman status` names them."
              runbook: "docs/reference/runbook.md#fleetawaitsinstances"
  - name: "FleetAwaitsInstances stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_instances_awaited{instance="a"}', values: '0+0x4 1 0' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetAwaitsInstances
        exp_alerts: []
  - name: "FleetPeerUnreachable fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_peers_unreachable{instance="a"}', values: '1+0x9' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetPeerUnreachable
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: "this instance does not reach another one of its fleet"
              description: "Traffic would not outlive etcd. `pointsman status` names the instance."
              runbook: "docs/reference/runbook.md#fleetpeerunreachable"
  - name: "FleetPeerUnreachable stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_peers_unreachable{instance="a"}', values: '0+0x4 1 0' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetPeerUnreachable
        exp_alerts: []
  - name: "FleetOutOfStep fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_in_step{instance="a"}', values: '0+0x9' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetOutOfStep
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: "this instance does not know the transactions of its fleet"
              description: "A switch would abort transactions, and resets by client id are refused."
              runbook: "docs/reference/runbook.md#fleetoutofstep"
  - name: "FleetOutOfStep stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_in_step{instance="a"}', values: '1+0x4 0 1' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetOutOfStep
        exp_alerts: []
  - name: "FleetInstanceBehind fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_instances_behind{instance="a"}', values: '1+0x9' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetInstanceBehind
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: "an instance of the fleet does not confirm new generations"
              description: "Each switch waits 2 s for it. `pointsman status` names it."
              runbook: "docs/reference/runbook.md#fleetinstancebehind"
  - name: "FleetInstanceBehind stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_instances_behind{instance="a"}', values: '0+0x4 1 0' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetInstanceBehind
        exp_alerts: []
  - name: "FleetInstanceCutOff fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_instances_cut_off{instance="a"}', values: '1+0x9' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetInstanceCutOff
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: "an instance of the fleet does not reach a cluster that others reach"
              description: "The others do its work, and its clients may have to use them. `pointsman status` shows who reaches what."
              runbook: "docs/reference/runbook.md#fleetinstancecutoff"
  - name: "FleetInstanceCutOff stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_instances_cut_off{instance="a"}', values: '0+0x4 1 0' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetInstanceCutOff
        exp_alerts: []
  - name: "FleetConfigurationDiffers fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_configuration_differs{instance="a",fleet_instance="b",virtual_cluster="main",part="routes"}', values: '1+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: FleetConfigurationDiffers
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, fleet_instance: b, virtual_cluster: main, part: routes }
            exp_annotations:
              summary: "b differs from the leader in routes of main"
              description: "Consumers can skip records. Give all instances the same configuration."
              runbook: "docs/reference/runbook.md#fleetconfigurationdiffers"
  - name: "FleetConfigurationDiffers stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_fleet_configuration_differs{instance="a",fleet_instance="b",virtual_cluster="main",part="routes"}', values: '1+0x5' }
    alert_rule_test:
      - eval_time: 5m
        alertname: FleetConfigurationDiffers
        exp_alerts: []
  - name: "AuditLogIncomplete fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_audit_failures_total{job="pointsman",instance="a"}', values: '0+1x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: AuditLogIncomplete
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a }
            exp_annotations:
              summary: "the audit log of the admin API lacks entries"
              description: "`admin.audit_file` cannot be written. The entries are in the log of the process."
              runbook: "docs/reference/runbook.md#auditlogincomplete"
  - name: "AuditLogIncomplete stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_audit_failures_total{job="pointsman",instance="a"}', values: '7+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: AuditLogIncomplete
        exp_alerts: []
  - name: "ConfigurationNotApplied fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_config_last_reload_success{job="pointsman",instance="a"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ConfigurationNotApplied
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a }
            exp_annotations:
              summary: "the last reload of the configuration was refused"
              description: "The former configuration stays in force. The log names the fault; `pointsman check` does too."
              runbook: "docs/reference/runbook.md#configurationnotapplied"
  - name: "ConfigurationNotApplied stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_config_last_reload_success{job="pointsman",instance="a"}', values: '0 1+0x19' }
    alert_rule_test:
      - eval_time: 15m
        alertname: ConfigurationNotApplied
        exp_alerts: []
  - name: "TableFull fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_table_evictions_total{job="pointsman",instance="a",virtual_cluster="main",table="topic_ids"}', values: '0+1x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: TableFull
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main, table: topic_ids }
            exp_annotations:
              summary: "the table topic_ids is full and forgets entries"
              description: "Pointsman forgets entries that may still be needed. For each table docs/reference/metrics.md says what clients notice."
              runbook: "docs/reference/runbook.md#tablefull"
  - name: "TableFull stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_table_evictions_total{job="pointsman",instance="a",virtual_cluster="main",table="topic_ids"}', values: '7+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: TableFull
        exp_alerts: []
  - name: "CertificateExpires fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_certificate_expiry_timestamp_seconds{job="pointsman",instance="a",virtual_cluster="main",key="tls.cert_file"}', values: '87300+0x20' }
      - { series: 'pointsman_certificate_renewal_timestamp_seconds{job="pointsman",instance="a",virtual_cluster="main",key="tls.cert_file"}', values: '600+0x20' }
      - { series: 'pointsman_certificate_expiry_timestamp_seconds{job="pointsman",instance="a",key="admin.tls.cert_file"}', values: '4500+0x20' }
      - { series: 'pointsman_certificate_renewal_timestamp_seconds{job="pointsman",instance="a",key="admin.tls.cert_file"}', values: '600+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: CertificateExpires
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main, key: tls.cert_file }
            exp_annotations:
              summary: "the certificate in tls.cert_file of main expires in 1d 0h 0m 0s"
              description: "`pointsman status` names the file. Renew it: Pointsman reads it again by itself."
              runbook: "docs/reference/runbook.md#certificateexpires"
          - exp_labels: { severity: warning, job: pointsman, instance: a, key: admin.tls.cert_file }
            exp_annotations:
              summary: "the certificate in admin.tls.cert_file expires in 1h 0m 0s"
              description: "`pointsman status` names the file. Renew it: Pointsman reads it again by itself."
              runbook: "docs/reference/runbook.md#certificateexpires"
  - name: "CertificateExpires stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_certificate_expiry_timestamp_seconds{job="pointsman",instance="a",virtual_cluster="main",key="tls.cert_file"}', values: '87300+0x20' }
      - { series: 'pointsman_certificate_renewal_timestamp_seconds{job="pointsman",instance="a",virtual_cluster="main",key="tls.cert_file"}', values: '58500+0x20' }
      - { series: 'pointsman_certificate_expiry_timestamp_seconds{job="pointsman",instance="a",virtual_cluster="main",key="tls.crl_file"}', values: '87300+0x20' }
      - { series: 'pointsman_certificate_renewal_timestamp_seconds{job="pointsman",instance="a",virtual_cluster="main",key="tls.crl_file"}', values: '600+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: CertificateExpires
        exp_alerts: []
  - name: "RevocationListOutOfDate fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_certificate_expiry_timestamp_seconds{job="pointsman",instance="a",virtual_cluster="main",key="tls.crl_file"}', values: '600+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: RevocationListOutOfDate
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main, key: tls.crl_file }
            exp_annotations:
              summary: "the revocation list of main is out of date"
              description: "Clients whose certificate was revoked since are still accepted. Fetch the newest list from the CA."
              runbook: "docs/reference/runbook.md#revocationlistoutofdate"
  - name: "RevocationListOutOfDate stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_certificate_expiry_timestamp_seconds{job="pointsman",instance="a",virtual_cluster="main",key="tls.crl_file"}', values: '87300+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: RevocationListOutOfDate
        exp_alerts: []
  - name: "TokenKeysNotFetched fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_token_keys_last_fetch_success{job="pointsman",instance="a",virtual_cluster="main"}', values: '0+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: TokenKeysNotFetched
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a, virtual_cluster: main }
            exp_annotations:
              summary: "the keys for clients' tokens of main cannot be fetched"
              description: "Tokens that are signed with a new key are refused, and after a restart all tokens. `pointsman status` says why."
              runbook: "docs/reference/runbook.md#tokenkeysnotfetched"
  - name: "TokenKeysNotFetched stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_token_keys_last_fetch_success{job="pointsman",instance="a",virtual_cluster="main"}', values: '1+0x13 0 0 0' }
    alert_rule_test:
      - eval_time: 15m
        alertname: TokenKeysNotFetched
        exp_alerts: []
  - name: "OpenFilesRunOut fires"
    interval: 1m
    input_series:
      - { series: 'process_open_fds{job="pointsman",instance="a"}', values: '90+0x20' }
      - { series: 'process_max_fds{job="pointsman",instance="a"}', values: '100+0x20' }
      - { series: 'pointsman_build_info{job="pointsman",instance="a",version="0.1.0"}', values: '1+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: OpenFilesRunOut
        exp_alerts:
          - exp_labels: { severity: warning, job: pointsman, instance: a }
            exp_annotations:
              summary: "90% of the open files that Pointsman may have are in use"
              description: "New clients are refused when no open file is left. Raise `LimitNOFILE` or `ulimit -n`."
              runbook: "docs/reference/runbook.md#openfilesrunout"
  - name: "OpenFilesRunOut stays silent"
    interval: 1m
    input_series:
      - { series: 'process_open_fds{job="other",instance="b"}', values: '90+0x20' }
      - { series: 'process_max_fds{job="other",instance="b"}', values: '100+0x20' }
      - { series: 'pointsman_build_info{job="pointsman",instance="a",version="0.1.0"}', values: '1+0x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: OpenFilesRunOut
        exp_alerts: []
