admin: { listen: 127.0.0.2:18092 }
state: { file: state.json }
clusters:
  a1: { bootstrap_servers: [127.0.0.1:43669], health: { timeout: 30s } }
  a2: { bootstrap_servers: [127.0.0.1:34977], health: { timeout: 30s } }
  b1: { bootstrap_servers: [127.0.0.1:39265], health: { timeout: 30s } }
virtual_clusters:
  main: { listen: 127.0.0.2:18091, advertise: 127.0.0.1, usage: true, failover: { failback: manual }, positions: one_log, chain: [a1, a2], routes: [{ topics: 'b-*', chain: [b1] }] }
