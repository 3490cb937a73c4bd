# Three nodes on one machine. Clients need a login, and the ports are published on loopback only. See docs/deployment.md.
name: flotilla

x-container: &container
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  init: true
  restart: unless-stopped
  stop_grace_period: 60s
  # Each node sizes itself for this limit. See docs/memory.md.
  mem_limit: 1g
  ulimits:
    nofile: 65536
  depends_on:
    secret:
      condition: service_completed_successfully

# For Redis Cluster clients, add FLOTILLA_NODE_PRESET: cluster.
x-environment: &environment
  FLOTILLA_NODE_PEERS: n1=n1:7001,n2=n2:7001,n3=n3:7001
  FLOTILLA_NODE_CLUSTER_SECRET_FILE: /run/flotilla/cluster-secret
  # The published ports lead to this second port, whose Sentinel and Cluster clients are told the host's addresses.
  FLOTILLA_NODE_EXTERNAL_PORT: "7101"
  FLOTILLA_NODE_EXTERNAL_ADDRESSES: n1:7001=127.0.0.1:7001,n2:7001=127.0.0.1:7002,n3:7001=127.0.0.1:7003

services:
  # Generates the secret with which the nodes authenticate each other, at the first start.
  secret:
    <<: *container
    network_mode: none
    entrypoint: [sh, -ec]
    command:
      - |
        cd /var/lib/flotilla
        umask 077
        test -s cluster-secret || openssl rand -hex 32 > cluster-secret
    healthcheck:
      disable: true
    # A new volume takes its owner from this directory of the image.
    volumes: ["secret:/var/lib/flotilla"]

  n1:
    <<: *node
    environment:
      <<: *environment
      FLOTILLA_NODE_ID: n1
      FLOTILLA_NODE_HTTP_ADVERTISE: 127.0.0.1:8001
    ports: ["127.0.0.1:7001:7101", "127.0.0.1:8001:8001"]
    volumes: ["n1:/var/lib/flotilla", "secret:/run/flotilla:ro"]

  n2:
    <<: *node
    environment:
      <<: *environment
      FLOTILLA_NODE_ID: n2
      FLOTILLA_NODE_HTTP_ADVERTISE: 127.0.0.1:8002
    ports: ["127.0.0.1:7002:7101", "127.0.0.1:8002:8001"]
    volumes: ["n2:/var/lib/flotilla", "secret:/run/flotilla:ro"]

  n3:
    <<: *node
    environment:
      <<: *environment
      FLOTILLA_NODE_ID: n3
      FLOTILLA_NODE_HTTP_ADVERTISE: 127.0.0.1:8003
    ports: ["127.0.0.1:7003:7101", "127.0.0.1:8003:8001"]
    volumes: ["n3:/var/lib/flotilla", "secret:/run/flotilla:ro"]

volumes:
  secret:
  n1:
  n2:
  n3:
