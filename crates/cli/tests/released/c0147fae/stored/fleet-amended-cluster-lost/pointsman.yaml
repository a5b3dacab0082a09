admin: { listen: 127.0.0.2:18104 }
state: { etcd: { endpoints: ["127.0.0.1:18100"] }, fleet: { instance: 127.0.0.2, on_state_loss: fence } }
readiness: { canary: true }
clusters:
  a1: { bootstrap_servers: [127.0.0.1:36003], health: { timeout: 30s } }
  a2: { bootstrap_servers: [127.0.0.1:41043], health: { timeout: 30s } }
virtual_clusters:
  main: { listen: 127.0.0.2:18103, advertise: 127.0.0.1, usage: true, failover: { failback: manual }, replication: asynchronous, chain: [a1, a2], copy: { exclude: [wide] } }
