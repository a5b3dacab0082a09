# Two virtual clusters, watched by the Prometheus operator, with alerts, and dashboards for the sidecar of Grafana's chart.
config:
  clusters:
    orders-a:
      bootstrap_servers: [orders-a0:9092, orders-a1:9092, orders-a2:9092]
      health: { unhealthy_after: 32, edge_interval: 250ms }
    orders-b:
      bootstrap_servers: [orders-b0:9092, orders-b1:9092, orders-b2:9092]
      health: { unhealthy_after: 32, edge_interval: 250ms }
    logs:
      bootstrap_servers: [logs-0:9092, logs-1:9092, logs-2:9092]
  virtual_clusters:
    orders:
      listen: 0.0.0.0:9092-9094
      advertise: kafka-pointsman.default.svc
      chain: [orders-a, orders-b]
      replication: asynchronous
      failover: { unavailable_after: 20s }
    logs:
      listen: 0.0.0.0:9192-9194
      advertise: kafka-pointsman.default.svc
      chain: [logs]
image: { repository: registry.example.com/pointsman }
restartOnChange: false
serviceMonitor: { enabled: true, labels: { release: prometheus } }
alerts: { enabled: true, labels: { release: prometheus } }
dashboards: { enabled: true }
resources:
  requests: { cpu: "1", memory: 256Mi }
  limits: { memory: 512Mi }
