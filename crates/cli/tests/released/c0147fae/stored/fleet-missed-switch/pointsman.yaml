admin: { listen: 127.0.0.2:18969 }
state: { etcd: { endpoints: ["127.0.0.1:18965"] }, fleet: { instance: 127.0.0.2, on_state_loss: serve } }
clusters:
  a1: { bootstrap_servers: [127.0.0.1:41437], health: { timeout: 30s } }
  a2: { bootstrap_servers: [127.0.0.1:41515], health: { timeout: 30s } }
virtual_clusters:
  main: { listen: 127.0.0.2:18968, advertise: 127.0.0.1, usage: true, failover: { failback: manual }, chain: [a1, a2] }
