# Alert rules about traffic; docs/reference/traffic.md lists them. Adjust the thresholds, which are in bytes per second.
groups:
  - name: pointsman-traffic
    rules:
      - alert: CircuitBreakerOpen
        expr: max by (virtual_cluster, breaker, side) (pointsman_breaker_open{source="file"}) == 1
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "circuit breaker {{ $labels.breaker }} ({{ $labels.side }}) is open"
          description: "`pointsman breaker` says why. Check the brokers, or find the client with `pointsman usage`."
      - alert: LimitExceeded
        expr: sum by (virtual_cluster, limit) (rate(pointsman_throttled_total[5m])) > 0
        for: 15m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the limit {{ $labels.limit }} keeps throttling"
          description: "Its clients fall behind. Talk to their owners, or raise it with `pointsman limit set`."
      - alert: TopicRateHigh
        expr: sum by (virtual_cluster, topic, direction) (rate(pointsman_topic_bytes_total{topic!="(other)"}[5m])) > 50e6
        for: 5m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "topic {{ $labels.topic }} has much traffic ({{ $labels.direction }})"
          description: "Find its clients with `pointsman usage --topic`, and limit them if this is not expected."
      - alert: TopicDominates
        expr: >-
          sum by (virtual_cluster, topic) (rate(pointsman_topic_bytes_total{topic!="(other)"}[5m]))
          > on (virtual_cluster) group_left 0.8 * (sum by (virtual_cluster) (rate(pointsman_topic_bytes_total[5m])) > 10e6)
          and on (virtual_cluster) count by (virtual_cluster) (sum by (virtual_cluster, topic) (rate(pointsman_topic_bytes_total[5m]))) > 1
        for: 15m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "topic {{ $labels.topic }} has most of the traffic"
          description: "Find its clients with `pointsman usage --topic`, and limit it if other topics suffer."
      - alert: TopicSilent
        expr: >-
          sum by (virtual_cluster, topic) (rate(pointsman_topic_bytes_total{direction="in"}[1h] offset 15m)) > 1e3
          unless sum by (virtual_cluster, topic) (rate(pointsman_topic_bytes_total{direction="in"}[15m])) > 0
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "topic {{ $labels.topic }} gets no records any more"
          description: "Check `pointsman breaker`, and the producers that `pointsman usage --topic` lists."
      - alert: PrincipalRateHigh
        expr: sum by (virtual_cluster, principal, direction) (rate(pointsman_principal_bytes_total{principal!="(other)"}[5m])) > 50e6
        for: 5m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.principal }} causes much traffic ({{ $labels.direction }})"
          description: "See its topics with `pointsman usage --principal`, and limit it if this is not expected."
      - alert: PrincipalDominates
        expr: >-
          sum by (virtual_cluster, principal) (rate(pointsman_principal_bytes_total[5m]))
          > on (virtual_cluster) group_left 0.8 * (sum by (virtual_cluster) (rate(pointsman_principal_bytes_total[5m])) > 10e6)
          and on (virtual_cluster) count by (virtual_cluster) (sum by (virtual_cluster, principal) (rate(pointsman_principal_bytes_total[5m]))) > 1
        for: 15m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.principal }} causes most of the traffic"
          description: "See its topics with `pointsman usage --principal`, and limit it if others suffer."
      - alert: PrincipalSilent
        expr: >-
          sum by (virtual_cluster, principal, direction) (rate(pointsman_principal_bytes_total{principal!="(other)"}[1h] offset 15m)) > 1e3
          unless sum by (virtual_cluster, principal, direction) (rate(pointsman_principal_bytes_total{principal!="(other)"}[15m])) > 0
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.principal }} has no traffic any more ({{ $labels.direction }})"
          description: "Check `pointsman breaker`, the log for failed logins, and the clients that `pointsman usage --principal` lists."
      - alert: CrossZoneRateHigh
        expr: sum by (virtual_cluster, zone, broker_zone) (rate(pointsman_zone_bytes_total{path="remote"}[5m])) > 10e6
        for: 15m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "much traffic between clients in {{ $labels.zone }} and brokers in {{ $labels.broker_zone }}"
          description: "Find the clients with `pointsman usage --zone`. Move them, or let them compress."
      - alert: CrossZoneShareHigh
        expr: >-
          (sum by (virtual_cluster, zone) (rate(pointsman_zone_bytes_total{path="remote"}[5m])) > 1e6)
          / sum by (virtual_cluster, zone) (rate(pointsman_zone_bytes_total[5m])) > 0.8
        for: 15m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "clients in {{ $labels.zone }} mostly use brokers elsewhere"
          description: "See with `pointsman status` whether a failover has moved them to another region."
      - alert: ZonePairSilent
        expr: >-
          sum by (virtual_cluster, zone, broker_zone) (rate(pointsman_zone_bytes_total{zone!="(other)"}[1h] offset 15m)) > 1e3
          unless sum by (virtual_cluster, zone, broker_zone) (rate(pointsman_zone_bytes_total{zone!="(other)"}[15m])) > 0
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "no traffic any more between clients in {{ $labels.zone }} and brokers in {{ $labels.broker_zone }}"
          description: "See with `pointsman status` whether a switch has moved them. If not, check the network, and the clients that `pointsman usage --zone` lists."
      - alert: UsageNotStored
        expr: increase(pointsman_usage_write_failures_total[5m]) > 0
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the usage of {{ $labels.virtual_cluster }} is not stored"
          description: "A restart would lose it. The log says why: often the disk is full or read-only."
