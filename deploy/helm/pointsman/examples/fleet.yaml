# Three pods that decide as one, on an etcd that you run: docs/guide/fleet.md.
# helm install kafka deploy/helm/pointsman -f fleet.yaml
replicas: 3
preStopSeconds: 5
fleet:
  enabled: true
  onStateLoss: fence
  networkPolicy: { enabled: true }
  etcd:
    endpoints: [etcd-0.etcd:2379, etcd-1.etcd:2379, etcd-2.etcd:2379]
config:
  clusters:
    primary:   { bootstrap_servers: [kafka-a0:9092, kafka-a1:9092, kafka-a2:9092] }
    secondary: { bootstrap_servers: [kafka-b0:9092, kafka-b1:9092, kafka-b2:9092] }
  virtual_clusters:
    main: { listen: 0.0.0.0:9092-9094, advertise: kafka-pointsman.default.svc, chain: [primary, secondary], replication: asynchronous }
image: { repository: registry.example.com/pointsman }
