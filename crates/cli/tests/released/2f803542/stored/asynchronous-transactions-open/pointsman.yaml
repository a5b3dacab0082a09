admin: { listen: 127.0.0.2:16326 }
state: { file: state.json }
readiness: { canary: true }
clusters:
  a1: { bootstrap_servers: [127.0.0.1:46253], health: { timeout: 30s } }
  a2: { bootstrap_servers: [127.0.0.1:43965], health: { timeout: 30s } }
virtual_clusters:
  main: { listen: 127.0.0.2:16325, advertise: 127.0.0.1, usage: true, failover: { failback: manual }, replication: asynchronous, chain: [a1, a2] }
