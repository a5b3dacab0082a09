# The console at https://kafka-pointsman-console.default.svc:9901/console/, with logins.
# The certificate also needs the name localhost, for commands in the pod. `pointsman admins add` writes admin.users.
# kubectl create secret generic kafka-console --from-file=tls.crt --from-file=tls.key --from-file=ca.pem --from-file=admin.users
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
  admin:
    listen: 0.0.0.0:9901
    tls:
      cert_file: /etc/pointsman/secrets/kafka-console/tls.crt
      key_file: /etc/pointsman/secrets/kafka-console/tls.key
    users_file: /etc/pointsman/secrets/kafka-console/admin.users
console: { enabled: true }
secrets: [kafka-console]
env:
  - { name: POINTSMAN_ADMIN, value: "https://localhost:9901" }
  - { name: POINTSMAN_CA_FILE, value: /etc/pointsman/secrets/kafka-console/ca.pem }
image: { repository: registry.example.com/pointsman }
