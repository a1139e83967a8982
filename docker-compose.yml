# Five independent Redis nodes to play with: `docker compose up -d --wait`, then
#   HOLDFAST_NODES=redis://127.0.0.1:7101,redis://127.0.0.1:7102,redis://127.0.0.1:7103,redis://127.0.0.1:7104,redis://127.0.0.1:7105
# The first lock on new servers waits for a quarantine of about 10 s, unless you run `holdfast init` first.
# With `--profile sentinel` also a master with a replica and a Sentinel, for single mode and its failovers:
#   createLocker({ mode: "single", nodes: [{ sentinels: [{ host: "127.0.0.1", port: 27001 }], name: "locks" }] })
# With `--profile cluster` also a Redis Cluster of three masters with a replica each:
#   createLocker({ mode: "cluster", nodes: ["redis://127.0.0.1:7301"] })
# The last two use the host's network, since their servers tell clients addresses, and those must be true outside, too.
# They share one machine, so they show how the library behaves, not how available it is: in production every
# node stands on its own host, with its own disk and its own power.

x-node: &node
  image: redis:8-alpine
  # No replication and no cluster: a quorum lock counts independent nodes, and a replica is not one.
  command:
    - redis-server
    # No persistence. A node that restarts comes back empty and has forgotten its votes; the restart guard of
    # the library is what deals with that, and here it can be watched at work.
    - --save
    - ""
    - --appendonly
    - "no"
    # A full node must refuse new locks. Any other policy would evict a lock that somebody holds.
    - --maxmemory-policy
    - noeviction
  healthcheck:
    test: ["CMD", "redis-cli", "ping"]
    interval: 2s
    timeout: 1s
    retries: 10
  # A node killed on purpose stays down until somebody starts it again.
  restart: "no"

# Loopback only: the nodes have no password. Fixed ports, so that a node keeps its address over a restart.
services:
  node1:
    <<: *node
    ports: ["127.0.0.1:7101:6379"]
  node2:
    <<: *node
    ports: ["127.0.0.1:7102:6379"]
  node3:
    <<: *node
    ports: ["127.0.0.1:7103:6379"]
  node4:
    <<: *node
    ports: ["127.0.0.1:7104:6379"]
  node5:
    <<: *node
    ports: ["127.0.0.1:7105:6379"]

  master:
    <<: *node
    profiles: [sentinel]
    network_mode: host
    command: [redis-server, --port, "7201", --bind, "127.0.0.1", --save, "", --maxmemory-policy, noeviction]
    healthcheck: &there
      test: ["CMD", "redis-cli", "-p", "7201", "ping"]
      interval: 2s
      timeout: 1s
      retries: 10
  replica:
    <<: *node
    profiles: [sentinel]
    network_mode: host
    command:
      - redis-server
      - --port
      - "7202"
      - --bind
      - "127.0.0.1"
      - --save
      - ""
      - --replicaof
      - 127.0.0.1 7201
    depends_on:
      master: { condition: service_healthy }
    healthcheck:
      <<: *there
      test: ["CMD", "redis-cli", "-p", "7202", "ping"]
  sentinel:
    <<: *node
    profiles: [sentinel]
    network_mode: host
    # A Sentinel rewrites its own configuration, so it is made in the container.
    entrypoint: ["sh", "-c"]
    command:
      - |
        printf 'port 27001\nbind 127.0.0.1\nsentinel monitor locks 127.0.0.1 7201 1\nsentinel down-after-milliseconds locks 2000\nsentinel failover-timeout locks 10000\n' > /tmp/sentinel.conf
        exec redis-server /tmp/sentinel.conf --sentinel
    depends_on:
      replica: { condition: service_healthy }
    healthcheck:
      <<: *there
      test: ["CMD", "redis-cli", "-p", "27001", "ping"]

  # One container for all six: they show how a cluster behaves, and are made into one when they run.
  cluster:
    <<: *node
    profiles: [cluster]
    network_mode: host
    entrypoint: ["sh", "-c"]
    command:
      - |
        for port in 7301 7302 7303 7304 7305 7306; do
          mkdir -p /data/$$port && cd /data/$$port
          redis-server --port $$port --bind 127.0.0.1 --save "" --maxmemory-policy noeviction \
            --cluster-enabled yes --cluster-node-timeout 2000 --daemonize yes
        done
        until redis-cli -p 7306 ping; do sleep 0.1; done
        redis-cli --cluster create 127.0.0.1:7301 127.0.0.1:7302 127.0.0.1:7303 \
          127.0.0.1:7304 127.0.0.1:7305 127.0.0.1:7306 --cluster-replicas 1 --cluster-yes
        exec tail -f /dev/null
    healthcheck:
      <<: *there
      test: ["CMD-SHELL", "redis-cli -p 7301 cluster info | grep -q cluster_state:ok"]
