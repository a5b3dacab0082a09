# The configuration of Pointsman, as docs/reference/configuration.md describes it. The chart adds `metrics` and `state`.
# The services get their ports from `listen`.
config: {}
#  clusters:
#    primary:   { bootstrap_servers: [kafka-a0:9092, kafka-a1:9092, kafka-a2:9092] }
#    secondary: { bootstrap_servers: [kafka-b0:9092, kafka-b1:9092, kafka-b2:9092] }
#  virtual_clusters:
#    main: { listen: 0.0.0.0:9092-9096, advertise: kafka.example.com, chain: [primary, secondary], replication: asynchronous }

# Secrets with certificates, keys and passwords. Each is mounted at /etc/pointsman/secrets/NAME.
secrets: []
# Environment variables, for `{ env: NAME }` in the configuration.
env: []

# More than one needs `fleet`.
replicas: 1
# A Deployment whose pods decide as one, with their state in your etcd: docs/reference/fleet.md.
fleet:
  enabled: false
  etcd: {}                    # as `state.etcd`, e.g. { endpoints: [etcd-0.etcd:2379] }; empty: `config.state` has it
  decide: majority            # or leader
  onStateLoss: ""             # fence or serve; empty: fence with replication or one log, and otherwise serve
  peerPort: 9903              # the pods talk to each other here; 0: they do not
  failsafeTimeout: 1h         # with fence: how long they serve without etcd, see docs/reference/failsafe.md
  # An upgrade stops each old pod only while `pointsman readiness` says ready: docs/reference/kubernetes.md.
  waitForProtection: false
  # Opens the peer port to these pods only, and the ports of clients, metrics and the console to `from`. It closes all others.
  networkPolicy:
    enabled: false
    from: []                  # as in a NetworkPolicy; empty: everybody
  maxUnavailable: 1           # of the PodDisruptionBudget
  spreadOver: [topology.kubernetes.io/zone, kubernetes.io/hostname]
# Replace the pod when `config` changes. With false, reload it: docs/reference/kubernetes.md.
restartOnChange: true

image:
  repository: pointsman
  tag: ""                     # the version of the chart
  pullPolicy: IfNotPresent
  pullSecrets: []

service:
  type: ClusterIP             # or LoadBalancer, NodePort
  annotations: {}
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  externalTrafficPolicy: ""

# A Service for the console and the admin API. It needs `listen` and `users_file` in `config.admin`.
console:
  enabled: false
  type: ClusterIP             # or LoadBalancer, NodePort
  annotations: {}

# Pointsman does not use the API of Kubernetes, so the account has no role and no token.
serviceAccount:
  create: false
  name: ""                    # empty: the name of the release with `create`, and otherwise the namespace's default account
  annotations: {}

# A route of the Gateway API that passes TLS on, by server name.
tlsRoute:
  enabled: false
  gateways: []                # e.g. [{ name: kafka, namespace: gateways }]
  hostnames: []               # e.g. ["*.kafka.example.com"]

# Slots, consumer groups and the active cluster survive a restart here. A fleet has no volume.
persistence:
  enabled: true
  size: 1Gi
  storageClass: ""

# For the Prometheus operator, and for the sidecar of Grafana's chart.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
alerts:
  enabled: false
  labels: {}
dashboards:
  enabled: false
  labels: { grafana_dashboard: "1" }

# Seconds until a pod that is being replaced gets SIGTERM. In a fleet set 5, so that the service stops sending it clients first.
# Without a fleet the next pod starts only after its end, so a wait prolongs the pause for clients.
preStopSeconds: 0
resources:
  requests: { cpu: 250m, memory: 64Mi }
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
