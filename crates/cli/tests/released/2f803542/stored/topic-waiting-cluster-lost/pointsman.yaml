admin: { listen: 127.0.0.2:16320 }
state: { file: state.json }
readiness: { canary: true }
clusters:
  a1: { bootstrap_servers: [127.0.0.1:33263], health: { timeout: 30s } }
  a2: { bootstrap_servers: [127.0.0.1:41915], health: { timeout: 30s } }
virtual_clusters:
  main: { listen: 127.0.0.2:16319, advertise: 127.0.0.1, usage: true, failover: { failback: manual }, replication: synchronous, chain: [a1, a2], copy: { synchronous: { timeout: 15s } } }
