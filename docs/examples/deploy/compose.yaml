# Three nodes on one machine. This file belongs in the project directory, beside the Dockerfile.
name: masterless
# Mount the directory, and not its files. A mount of a single file, such as a Compose secret, keeps
# the old content when an editor replaces the file, so a revoked token would stay valid.
x-credentials: &credentials ./credentials:/etc/masterless:ro
x-node: &node
  image: masterless
  restart: on-failure
  command:
    - sh
    - -c
    - >-
      exec masterless node --name $$HOSTNAME --data /data
      --gossip 0.0.0.0:7400 --http 0.0.0.0:7500 --advertise $$HOSTNAME:7400
      --join n1:7400 n2:7400 n3:7400 --profile lan --log /dev/stderr
  environment:
    MASTERLESS_SECRET_FILE: /etc/masterless/secret
    MASTERLESS_TOKEN_FILE: /etc/masterless/tokens
services:
  n1: {<<: *node, build: ., hostname: n1, volumes: ["n1:/data", *credentials], ports: ["7501:7500"]}
  n2: {<<: *node, hostname: n2, volumes: ["n2:/data", *credentials], ports: ["7502:7500"]}
  n3: {<<: *node, hostname: n3, volumes: ["n3:/data", *credentials], ports: ["7503:7500"]}
volumes: {n1: {}, n2: {}, n3: {}}
