admin: { listen: 127.0.0.2:18089 }
state: { file: state.json }
clusters:
  a1: { bootstrap_servers: [127.0.0.1:35483], health: { timeout: 30s } }
  b1: { bootstrap_servers: [127.0.0.1:38817], health: { timeout: 30s } }
virtual_clusters:
  main: { listen: 127.0.0.2:18088, advertise: 127.0.0.1, usage: true, failover: { failback: manual }, chain: [a1] }
