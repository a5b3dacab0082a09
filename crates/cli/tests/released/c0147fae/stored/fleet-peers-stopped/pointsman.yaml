admin: { listen: 127.0.0.2:18963 }
state: { etcd: { endpoints: ["127.0.0.1:18959"] }, fleet: { instance: 127.0.0.2, on_state_loss: fence, peer_listen: 127.0.0.2:18964 } }
readiness: { canary: true }
clusters:
  a1: { bootstrap_servers: [127.0.0.1:33503], health: { timeout: 30s } }
  a2: { bootstrap_servers: [127.0.0.1:45627], health: { timeout: 30s } }
  b1: { bootstrap_servers: [127.0.0.1:46835], health: { timeout: 30s } }
virtual_clusters:
  main: { listen: 127.0.0.2:18962, advertise: 127.0.0.1, usage: true, failover: { failback: manual }, replication: asynchronous, chain: [a1, a2] }
