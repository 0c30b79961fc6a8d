# A real domain on one machine. docs/guides/one-machine.md has the steps.
# It can't grow: the node names itself 127.0.0.1, and publishes no port for other nodes.
name: bailiwick-serve

services:
  serve:
    image: ${BAILIWICK_IMAGE:-bailiwick:0.8.0}
    # Further flags go here, such as --host-places, --edge and --backup.
    command: [serve, --location, "${BAILIWICK_LOCATION:?name the place of this machine, such as DE}", --host, 127.0.0.1]
    # The AWS_ variables of a bucket. The file keeps them for a start from another shell.
    env_file: [{path: serve.env, required: false}]
    # A published port doesn't reach the container's loopback address.
    environment:
      BAILIWICK_ROUTER_LISTEN: 0.0.0.0:8080
      BAILIWICK_ROUTER_ADMIN_LISTEN: 0.0.0.0:9080
      BAILIWICK_NODE_LISTEN__ADMIN: 0.0.0.0:7200
    working_dir: /srv/bailiwick
    volumes:
      - pki:/srv/bailiwick/pki
      - keys:/srv/bailiwick/keys
      - data:/srv/bailiwick/data
      - ./import:/import:ro
      - ./tls:/tls:ro
    # Open the first port to others once it has TLS. The second has the console and the metrics.
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:9080:9080"]
    restart: unless-stopped
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 20s

volumes:
  pki:
  keys:
  data:
