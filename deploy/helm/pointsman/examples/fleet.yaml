# The recommended set-up: three pods that decide as one, on an etcd that you run. See docs/reference/kubernetes.md.
# kubectl create secret tls kafka-tls --cert=tls.crt --key=tls.key      # for the name in `advertise`
# kubectl create secret generic kafka-users --from-file=users.scram --from-file=acls.yaml     # docs/guide/security.md
# kubectl create secret generic kafka-clusters --from-file=primary --from-file=secondary     # a password in each file
# helm install kafka deploy/helm/pointsman -f fleet.yaml
replicas: 3
preStopSeconds: 5
serviceAccount: { create: true }
fleet:
  enabled: true
  onStateLoss: fence
  waitForProtection: true
  networkPolicy: { enabled: true }
  etcd:                       # add `username`, `password` and `tls` as in docs/reference/fleet.md
    endpoints: [etcd-0.etcd:2379, etcd-1.etcd:2379, etcd-2.etcd:2379]
config:
  clusters:
    primary:
      bootstrap_servers: [kafka-a0:9093, kafka-a1:9093, kafka-a2:9093]
      health: { unhealthy_after: 32, edge_interval: 250ms }       # waits out a stall of 9 s
      tls: {}                 # with a CA of your own, add `ca_file`
      sasl: { mechanism: SCRAM-SHA-512, username: pointsman, password: { file: /etc/pointsman/secrets/kafka-clusters/primary } }
    secondary:
      bootstrap_servers: [kafka-b0:9093, kafka-b1:9093, kafka-b2:9093]
      health: { unhealthy_after: 32, edge_interval: 250ms }
      tls: {}
      sasl: { mechanism: SCRAM-SHA-512, username: pointsman, password: { file: /etc/pointsman/secrets/kafka-clusters/secondary } }
  virtual_clusters:
    main:
      listen: 0.0.0.0:9092-9094
      advertise: kafka-pointsman.default.svc
      chain: [primary, secondary]
      replication: asynchronous                   # for payments: synchronous
      failover: { unavailable_after: 20s }        # also leaves a cluster that fails in part
      tls:
        cert_file: /etc/pointsman/secrets/kafka-tls/tls.crt
        key_file: /etc/pointsman/secrets/kafka-tls/tls.key
      sasl:
        mechanisms: [SCRAM-SHA-512]
        users_file: /etc/pointsman/secrets/kafka-users/users.scram
      authorization:
        acls_file: /etc/pointsman/secrets/kafka-users/acls.yaml
  readiness: { canary: true }
secrets: [kafka-tls, kafka-users, kafka-clusters]
image: { repository: registry.example.com/pointsman }
