admin: { listen: 127.0.0.2:18098 }
state: { file: state.json }
readiness: { canary: true }
clusters:
  a1: { bootstrap_servers: [127.0.0.1:33939], health: { timeout: 30s } }
  a2: { bootstrap_servers: [127.0.0.1:43247], health: { timeout: 30s } }
virtual_clusters:
  main: { listen: 127.0.0.2:18097, advertise: 127.0.0.1, usage: true, failover: { failback: manual }, replication: asynchronous, chain: [a1, a2], copy: { exclude: [wide] } }
