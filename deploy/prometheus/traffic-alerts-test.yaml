# Each alert fires on one history and stays silent on another: promtool test rules traffic-alerts-test.yaml
rule_files: [traffic-alerts.yaml]
evaluation_interval: 1m
tests:
  - name: "CircuitBreakerOpen fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_breaker_open{virtual_cluster="main",breaker="orders",side="produce",source="file"}', values: '1+0x37 0+0x20' }
    alert_rule_test:
      - eval_time: 40m
        alertname: CircuitBreakerOpen
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", breaker: "orders", side: "produce" }
            exp_annotations:
              summary: "circuit breaker orders (produce) is open"
              description: "`pointsman breaker` says why. Check the brokers, or find the client with `pointsman usage`."
  - name: "CircuitBreakerOpen stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_breaker_open{virtual_cluster="main",breaker="orders",side="produce",source="file"}', values: '1+0x20 0+0x30' }
      - { series: 'pointsman_breaker_open{virtual_cluster="main",breaker="orders",side="produce",source="command"}', values: '1+0x60' }
    alert_rule_test:
      - { eval_time: 40m, alertname: CircuitBreakerOpen, exp_alerts: [] }
  - name: "LimitExceeded fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_throttled_total{virtual_cluster="main",limit="all"}', values: '0+9x60' }
    alert_rule_test:
      - eval_time: 40m
        alertname: LimitExceeded
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", limit: "all" }
            exp_annotations:
              summary: "the limit all keeps throttling"
              description: "Its clients fall behind. Talk to their owners, or raise it with `pointsman limit set`."
  - name: "LimitExceeded stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_throttled_total{virtual_cluster="main",limit="all"}', values: '0+0x35 9+9x20' }
    alert_rule_test:
      - { eval_time: 40m, alertname: LimitExceeded, exp_alerts: [] }
  - name: "TopicRateHigh fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="main",topic="orders",cluster="primary",direction="in"}', values: '0+3600000000x60' }
    alert_rule_test:
      - eval_time: 40m
        alertname: TopicRateHigh
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", topic: "orders", direction: "in" }
            exp_annotations:
              summary: "topic orders has much traffic (in)"
              description: "Find its clients with `pointsman usage --topic`, and limit them if this is not expected."
  - name: "TopicRateHigh stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="main",topic="orders",cluster="primary",direction="in"}', values: '0+2400000000x60' }
    alert_rule_test:
      - { eval_time: 40m, alertname: TopicRateHigh, exp_alerts: [] }
  - name: "TopicDominates fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="main",topic="orders",cluster="primary",direction="in"}', values: '0+1080000000x60' }
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="main",topic="logs",cluster="primary",direction="in"}', values: '0+120000000x60' }
    alert_rule_test:
      - eval_time: 40m
        alertname: TopicDominates
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", topic: "orders" }
            exp_annotations:
              summary: "topic orders has most of the traffic"
              description: "Find its clients with `pointsman usage --topic`, and limit it if other topics suffer."
  - name: "TopicDominates stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="main",topic="orders",cluster="primary",direction="in"}', values: '0+840000000x60' }
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="main",topic="logs",cluster="primary",direction="in"}', values: '0+360000000x60' }
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="alone",topic="orders",cluster="primary",direction="in"}', values: '0+1080000000x60' }
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="small",topic="orders",cluster="primary",direction="in"}', values: '0+480000000x60' }
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="small",topic="logs",cluster="primary",direction="in"}', values: '0+60000000x60' }
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="many",topic="(other)",cluster="primary",direction="in"}', values: '0+1080000000x60' }
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="many",topic="logs",cluster="primary",direction="in"}', values: '0+120000000x60' }
    alert_rule_test:
      - { eval_time: 40m, alertname: TopicDominates, exp_alerts: [] }
  - name: "TopicSilent fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="main",topic="orders",cluster="primary",direction="in"}', values: '0+60000000x20' }
    alert_rule_test:
      - eval_time: 40m
        alertname: TopicSilent
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", topic: "orders" }
            exp_annotations:
              summary: "topic orders gets no records any more"
              description: "Check `pointsman breaker`, and the producers that `pointsman usage --topic` lists."
  - name: "TopicSilent stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="main",topic="orders",cluster="primary",direction="in"}', values: '0+60000000x20' }
      - { series: 'pointsman_topic_bytes_total{virtual_cluster="main",topic="orders",cluster="secondary",direction="in"}', values: '_x20 0+60000000x30' }
    alert_rule_test:
      - { eval_time: 40m, alertname: TopicSilent, exp_alerts: [] }
  - name: "PrincipalRateHigh fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:a",direction="in"}', values: '0+3600000000x60' }
    alert_rule_test:
      - eval_time: 40m
        alertname: PrincipalRateHigh
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", principal: "User:a", direction: "in" }
            exp_annotations:
              summary: "User:a causes much traffic (in)"
              description: "See its topics with `pointsman usage --principal`, and limit it if this is not expected."
  - name: "PrincipalRateHigh stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:a",direction="in"}', values: '0+2400000000x60' }
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:a",direction="out"}', values: '0+2400000000x60' }
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="(other)",direction="in"}', values: '0+3600000000x60' }
    alert_rule_test:
      - { eval_time: 40m, alertname: PrincipalRateHigh, exp_alerts: [] }
  - name: "PrincipalDominates fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:a",direction="in"}', values: '0+1080000000x60' }
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:b",direction="in"}', values: '0+120000000x60' }
    alert_rule_test:
      - eval_time: 40m
        alertname: PrincipalDominates
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", principal: "User:a" }
            exp_annotations:
              summary: "User:a causes most of the traffic"
              description: "See its topics with `pointsman usage --principal`, and limit it if others suffer."
  - name: "PrincipalDominates stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:a",direction="in"}', values: '0+840000000x60' }
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:b",direction="in"}', values: '0+360000000x60' }
    alert_rule_test:
      - { eval_time: 40m, alertname: PrincipalDominates, exp_alerts: [] }
  - name: "PrincipalSilent fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:a",direction="in"}', values: '0+60000000x20' }
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:a",direction="out"}', values: '0+60000000x60' }
    alert_rule_test:
      - eval_time: 40m
        alertname: PrincipalSilent
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", principal: "User:a", direction: "in" }
            exp_annotations:
              summary: "User:a has no traffic any more (in)"
              description: "Check `pointsman breaker`, the log for failed logins, and the clients that `pointsman usage --principal` lists."
  - name: "PrincipalSilent stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:a",direction="in"}', values: '0+60000000x60' }
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="User:b",direction="in"}', values: '0+6000x20' }
      - { series: 'pointsman_principal_bytes_total{virtual_cluster="main",principal="(other)",direction="in"}', values: '0+60000000x20' }
    alert_rule_test:
      - { eval_time: 40m, alertname: PrincipalSilent, exp_alerts: [] }
  - name: "CrossZoneRateHigh fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="us",path="remote",direction="out"}', values: '0+720000000x60' }
    alert_rule_test:
      - eval_time: 40m
        alertname: CrossZoneRateHigh
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", zone: "eu", broker_zone: "us" }
            exp_annotations:
              summary: "much traffic between clients in eu and brokers in us"
              description: "Find the clients with `pointsman usage --zone`. Move them, or let them compress."
  - name: "CrossZoneRateHigh stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="us",path="remote",direction="out"}', values: '0+480000000x60' }
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="eu",path="local",direction="out"}', values: '0+5400000000x60' }
    alert_rule_test:
      - { eval_time: 40m, alertname: CrossZoneRateHigh, exp_alerts: [] }
  - name: "CrossZoneShareHigh fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="us",path="remote",direction="out"}', values: '0+540000000x60' }
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="eu",path="local",direction="out"}', values: '0+60000000x60' }
    alert_rule_test:
      - eval_time: 40m
        alertname: CrossZoneShareHigh
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", zone: "eu" }
            exp_annotations:
              summary: "clients in eu mostly use brokers elsewhere"
              description: "See with `pointsman status` whether a failover has moved them to another region."
  - name: "CrossZoneShareHigh stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="us",path="remote",direction="out"}', values: '0+360000000x60' }
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="eu",path="local",direction="out"}', values: '0+180000000x60' }
    alert_rule_test:
      - { eval_time: 40m, alertname: CrossZoneShareHigh, exp_alerts: [] }
  - name: "ZonePairSilent fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="us",path="remote",direction="out"}', values: '0+60000000x20' }
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="eu",path="local",direction="out"}', values: '0+60000000x60' }
    alert_rule_test:
      - eval_time: 40m
        alertname: ZonePairSilent
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main", zone: "eu", broker_zone: "us" }
            exp_annotations:
              summary: "no traffic any more between clients in eu and brokers in us"
              description: "See with `pointsman status` whether a switch has moved them. If not, check the network, and the clients that `pointsman usage --zone` lists."
  - name: "ZonePairSilent stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="us",path="remote",direction="out"}', values: '0+60000000x20' }
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="us",path="remote",direction="in"}', values: '0+60000000x60' }
      - { series: 'pointsman_zone_bytes_total{virtual_cluster="main",zone="eu",broker_zone="eu",path="local",direction="out"}', values: '0+6000x20' }
    alert_rule_test:
      - { eval_time: 40m, alertname: ZonePairSilent, exp_alerts: [] }
  - name: "UsageNotStored fires"
    interval: 1m
    input_series:
      - { series: 'pointsman_usage_write_failures_total{virtual_cluster="main"}', values: '0+6x60' }
    alert_rule_test:
      - eval_time: 40m
        alertname: UsageNotStored
        exp_alerts:
          - exp_labels: { severity: "warning", virtual_cluster: "main" }
            exp_annotations:
              summary: "the usage of main is not stored"
              description: "A restart would lose it. The log says why: often the disk is full or read-only."
  - name: "UsageNotStored stays silent"
    interval: 1m
    input_series:
      - { series: 'pointsman_usage_write_failures_total{virtual_cluster="main"}', values: '3+0x60' }
    alert_rule_test:
      - { eval_time: 40m, alertname: UsageNotStored, exp_alerts: [] }
