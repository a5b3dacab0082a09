admin: { listen: 127.0.0.2:16329 }
state: { file: state.json }
readiness: { canary: true }
clusters:
  a1: { bootstrap_servers: [127.0.0.1:36685], health: { timeout: 30s } }
  a2: { bootstrap_servers: [127.0.0.1:34083], health: { timeout: 30s } }
virtual_clusters:
  main: { listen: 127.0.0.2:16328, advertise: 127.0.0.1, usage: true, failover: { automatic: false, failback: manual }, replication: asynchronous, chain: [a1, a2] }
