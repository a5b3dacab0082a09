admin: { listen: 127.0.0.2:16317 }
state: { file: state.json }
readiness: { canary: true }
clusters:
  a1: { bootstrap_servers: [127.0.0.1:33761], health: { timeout: 30s } }
  a2: { bootstrap_servers: [127.0.0.1:43389], health: { timeout: 30s } }
virtual_clusters:
  main: { listen: 127.0.0.2:16316, advertise: 127.0.0.1, usage: true, failover: { failback: manual }, replication: synchronous, chain: [a1, a2], copy: { synchronous: { timeout: 15s } } }
