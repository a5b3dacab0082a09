# For clients in the same Kubernetes cluster: kafka-pointsman.default.svc:9092.
# helm install kafka deploy/helm/pointsman -f inside.yaml
config:
  clusters:
    primary:
      bootstrap_servers: [kafka-a0:9092, kafka-a1:9092, kafka-a2:9092]
      health: { unhealthy_after: 32, edge_interval: 250ms }
    secondary:
      bootstrap_servers: [kafka-b0:9092, kafka-b1:9092, kafka-b2:9092]
      health: { unhealthy_after: 32, edge_interval: 250ms }
  virtual_clusters:
    main:
      listen: 0.0.0.0:9092-9094
      advertise: kafka-pointsman.default.svc
      chain: [primary, secondary]
      replication: asynchronous
      failover: { unavailable_after: 20s }
image: { repository: registry.example.com/pointsman }
