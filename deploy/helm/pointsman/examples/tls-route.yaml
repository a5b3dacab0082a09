# One port of a gateway (Gateway API) for all slots. The gateway passes TLS on by server name, and Pointsman ends it.
# The gateway needs a listener with protocol TLS and mode Passthrough, on the port of `listen`, because clients connect to that port.
# TLSRoute is part of Gateway API from 1.5 on.
# kubectl create secret tls kafka-tls --cert=tls.crt --key=tls.key      # for kafka.example.com and *.kafka.example.com
# kubectl create secret generic kafka-users --from-file=users.scram     # pointsman users add billing -f users.scram
# kubectl create secret generic kafka-clusters --from-file=primary --from-file=secondary     # a password in each file
config:
  clusters:
    primary:
      bootstrap_servers: [kafka-a0:9093, kafka-a1:9093, kafka-a2:9093]
      health: { unhealthy_after: 32, edge_interval: 250ms }
      tls: {}
      sasl: { mechanism: SCRAM-SHA-512, username: pointsman, password: { env: PRIMARY_PASSWORD } }
    secondary:
      bootstrap_servers: [kafka-b0:9093, kafka-b1:9093, kafka-b2:9093]
      health: { unhealthy_after: 32, edge_interval: 250ms }
      tls: {}
      sasl: { mechanism: SCRAM-SHA-512, username: pointsman, password: { env: SECONDARY_PASSWORD } }
  virtual_clusters:
    main:
      listen: 0.0.0.0:9093
      advertise: "b{slot}.kafka.example.com"
      chain: [primary, secondary]
      replication: asynchronous
      failover: { unavailable_after: 20s }
      tls:
        cert_file: /etc/pointsman/secrets/kafka-tls/tls.crt
        key_file: /etc/pointsman/secrets/kafka-tls/tls.key
      sasl:
        mechanisms: [SCRAM-SHA-512]
        users_file: /etc/pointsman/secrets/kafka-users/users.scram
      authorization: allow_everything
secrets: [kafka-tls, kafka-users]
env:
  - name: PRIMARY_PASSWORD
    valueFrom: { secretKeyRef: { name: kafka-clusters, key: primary } }
  - name: SECONDARY_PASSWORD
    valueFrom: { secretKeyRef: { name: kafka-clusters, key: secondary } }
image: { repository: registry.example.com/pointsman }
tlsRoute:
  enabled: true
  gateways: [{ name: kafka, namespace: gateways }]
  hostnames: [kafka.example.com, "*.kafka.example.com"]
