# A port of each node for each slot. Point the DNS name kafka.example.com at some nodes.
# Node ports are 30000 to 32767 by default, and Pointsman listens on the same ones.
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
      listen: 0.0.0.0:30092-30094
      advertise: kafka.example.com
      chain: [primary, secondary]
      replication: asynchronous
      failover: { unavailable_after: 20s }
image: { repository: registry.example.com/pointsman }
service:
  type: NodePort
