# An example for Alertmanager: it sends Pointsman's alerts to a webhook. Replace the URL.
route:
  receiver: platform-team
  group_by: [alertname, virtual_cluster]
  group_wait: 30s
  repeat_interval: 4h
receivers:
  - name: platform-team
    webhook_configs:
      - url: https://alerts.example.com/pointsman
inhibit_rules:
  # Without a cluster every topic is silent.
  - source_matchers: [alertname="NoClusterAvailable"]
    target_matchers: [alertname="TopicSilent"]
    equal: [virtual_cluster]
