# Three domains on one machine, each with three nodes and a router. Run ./invite first.
name: bailiwick

x-process: &process
  image: ${BAILIWICK_IMAGE:-bailiwick:0.8.0}
  # A published port doesn't reach the container's loopback address. Only this machine reaches those below.
  environment:
    BAILIWICK_ROUTER_LISTEN: 0.0.0.0:8080
    BAILIWICK_ROUTER_ADMIN_LISTEN: 0.0.0.0:9080
    BAILIWICK_NODE_LISTEN__ADMIN: 0.0.0.0:7200
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 20s

services:
  eu-west-1:
    <<: *process
    secrets: [{source: eu-west-1, target: invitation}]
    volumes: ["eu-west-1-identity:/etc/bailiwick", "eu-west-1-data:/var/lib/bailiwick"]
  eu-west-2:
    <<: *process
    secrets: [{source: eu-west-2, target: invitation}]
    volumes: ["eu-west-2-identity:/etc/bailiwick", "eu-west-2-data:/var/lib/bailiwick"]
  eu-west-3:
    <<: *process
    secrets: [{source: eu-west-3, target: invitation}]
    volumes: ["eu-west-3-identity:/etc/bailiwick", "eu-west-3-data:/var/lib/bailiwick"]
  eu-west-router-1:
    <<: *process
    secrets: [{source: eu-west-router-1, target: invitation}]
    volumes: ["eu-west-router-1-identity:/etc/bailiwick"]
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:9080:9080"]

  us-west-1:
    <<: *process
    secrets: [{source: us-west-1, target: invitation}]
    volumes: ["us-west-1-identity:/etc/bailiwick", "us-west-1-data:/var/lib/bailiwick"]
  us-west-2:
    <<: *process
    secrets: [{source: us-west-2, target: invitation}]
    volumes: ["us-west-2-identity:/etc/bailiwick", "us-west-2-data:/var/lib/bailiwick"]
  us-west-3:
    <<: *process
    secrets: [{source: us-west-3, target: invitation}]
    volumes: ["us-west-3-identity:/etc/bailiwick", "us-west-3-data:/var/lib/bailiwick"]
  us-west-router-1:
    <<: *process
    secrets: [{source: us-west-router-1, target: invitation}]
    volumes: ["us-west-router-1-identity:/etc/bailiwick"]
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:9081:9080"]

  in-south-1:
    <<: *process
    secrets: [{source: in-south-1, target: invitation}]
    volumes: ["in-south-1-identity:/etc/bailiwick", "in-south-1-data:/var/lib/bailiwick"]
  in-south-2:
    <<: *process
    secrets: [{source: in-south-2, target: invitation}]
    volumes: ["in-south-2-identity:/etc/bailiwick", "in-south-2-data:/var/lib/bailiwick"]
  in-south-3:
    <<: *process
    secrets: [{source: in-south-3, target: invitation}]
    volumes: ["in-south-3-identity:/etc/bailiwick", "in-south-3-data:/var/lib/bailiwick"]
  in-south-router-1:
    <<: *process
    secrets: [{source: in-south-router-1, target: invitation}]
    volumes: ["in-south-router-1-identity:/etc/bailiwick"]
    ports: ["127.0.0.1:8082:8080", "127.0.0.1:9082:9080"]

  # The operator's commands need the nodes' names: docker compose run --rm --user "$(id -u)" operator status
  operator:
    <<: *process
    profiles: [operator]
    restart: "no"
    working_dir: /operator
    volumes: ["./pki:/operator/pki"]
    command: [status]

secrets:
  eu-west-1: {file: invitations/eu-west-1}
  eu-west-2: {file: invitations/eu-west-2}
  eu-west-3: {file: invitations/eu-west-3}
  eu-west-router-1: {file: invitations/eu-west-router-1}
  us-west-1: {file: invitations/us-west-1}
  us-west-2: {file: invitations/us-west-2}
  us-west-3: {file: invitations/us-west-3}
  us-west-router-1: {file: invitations/us-west-router-1}
  in-south-1: {file: invitations/in-south-1}
  in-south-2: {file: invitations/in-south-2}
  in-south-3: {file: invitations/in-south-3}
  in-south-router-1: {file: invitations/in-south-router-1}

volumes:
  eu-west-1-identity:
  eu-west-1-data:
  eu-west-2-identity:
  eu-west-2-data:
  eu-west-3-identity:
  eu-west-3-data:
  eu-west-router-1-identity:
  us-west-1-identity:
  us-west-1-data:
  us-west-2-identity:
  us-west-2-data:
  us-west-3-identity:
  us-west-3-data:
  us-west-router-1-identity:
  in-south-1-identity:
  in-south-1-data:
  in-south-2-identity:
  in-south-2-data:
  in-south-3-identity:
  in-south-3-data:
  in-south-router-1-identity:
