# Three nodes on one machine, with TLS and tokens: docker compose -f deploy/compose.yaml up --wait
# docs/install.md explains the use. The nodes share this machine's fate, so production needs three machines.
name: roomkeeper

x-node: &node
  image: roomkeeper:0.8.0
  pull_policy: never
  # node1 creates the cluster's authority in the shared volume of --keys. If no node has data, it restores from RESTORE.
  entrypoint: >-
    roomkeeper init
    --keys=/var/lib/roomkeeper-keys
    --peers=node1,node2,node3
    --alias=localhost,127.0.0.1
    ${TOKEN_KEYS:+"--token-keys=${TOKEN_KEYS}"}
    ${RESTORE:+"--restore=${RESTORE}"}
    ${RESTORE_BACKUP:+"--backup=${RESTORE_BACKUP}"}
    ${RESTORE_SHARDS:+"--shards=${RESTORE_SHARDS}"}
    --serve
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    # Proxies drop unhealthy containers, so this judges the node and not the cluster. The image has no curl.
    test:
      - CMD
      - bash
      - -c
      - exec 3<>/dev/tcp/127.0.0.1/7700 && printf 'GET /routez HTTP/1.0\r\n\r\n' >&3 && head -n 1 <&3 | grep -w 200
    interval: 10s
    start_period: 2m

services:
  node1:
    <<: *node
    command: [node1]
    ports: ["127.0.0.1:7700:7700", "127.0.0.1:7702:7702"]
    volumes: ["node1:/var/lib/roomkeeper", "keys:/var/lib/roomkeeper-keys"]
  node2:
    <<: *node
    command: [node2]
    ports: ["127.0.0.1:7710:7700", "127.0.0.1:7712:7702"]
    volumes: ["node2:/var/lib/roomkeeper", "keys:/var/lib/roomkeeper-keys:ro"]
  node3:
    <<: *node
    command: [node3]
    ports: ["127.0.0.1:7720:7700", "127.0.0.1:7722:7702"]
    volumes: ["node3:/var/lib/roomkeeper", "keys:/var/lib/roomkeeper-keys:ro"]

volumes:
  keys:
  node1:
  node2:
  node3:
