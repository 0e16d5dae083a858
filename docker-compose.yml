# Strandline on one machine: three writers behind nginx, an auditor, a reader, SeaweedFS and
# PostgreSQL. It needs Compose 2.32 or newer.
#
#   docker compose up --build --wait --remove-orphans
#   export STRANDLINE_TOKEN="$(docker compose run --rm -T token print)"
#
# nginx listens on 127.0.0.1:8420, the reader on 8423, and Kafka on 9091 to 9093. This is a trial: there is no TLS,
# and the passwords of the database and the bucket are in this file.
# See docs/guides/walkthrough.md. If you ran an earlier version of this file, read the upgrade steps in CHANGELOG.md first.
name: strandline

x-strandline: &strandline
  build: .
  environment: &environment
    AWS_ACCESS_KEY_ID: strandline
    AWS_SECRET_ACCESS_KEY: strandline-secret
    PGPASSWORD: strandline-catalog
    STRANDLINE_STORE: standard=s3://strandline?region=us-east-1&endpoint=http://seaweedfs:8333&path-style=true
    STRANDLINE_CATALOG: postgres://strandline@postgres:5432/strandline?sslmode=disable
    STRANDLINE_HTTP: 0.0.0.0:8420
    STRANDLINE_ALLOW_REMOTE: "true"
    STRANDLINE_ALLOW_PLAIN_TOKEN: "true"
    STRANDLINE_TOKEN_FILE: /etc/strandline/tokens
    STRANDLINE_TOKEN_FROM: /etc/strandline/token
    # Docker stops all containers together when it restarts, so a longer wait for the database or the
    # bucket would be in vain. Rows that are not uploaded in time stay in PostgreSQL and on the volumes.
    STRANDLINE_SHUTDOWN_TIMEOUT: 5s
  volumes: ["access:/etc/strandline:ro"]
  tmpfs: ["/var/lib/strandline"] # otherwise the image's VOLUME becomes an anonymous volume
  stop_grace_period: 10s # longer than the shutdown timeout
  restart: unless-stopped
  depends_on:
    bucket: {condition: service_completed_successfully}
    postgres: {condition: service_healthy}
    token: {condition: service_completed_successfully}
  healthcheck:
    test: ["CMD", "/strandline", "ready"]
    interval: 5s
    timeout: 6s
    retries: 20

# Each writer is a service with a named volume, so that it gets its disk back. To add one, copy both.
x-writer: &writer
  <<: *strandline
  environment:
    <<: *environment
    STRANDLINE_DIR: /var/lib/strandline # not a flag, so that commands in the container have it too
    STRANDLINE_KAFKA: 0.0.0.0:9092
  tmpfs: []
  networks: {default: {aliases: [writers]}}

services:
  seaweedfs:
    build: tools/seaweedfs
    command: ["serve", "/data", "-s3.ip.bind=0.0.0.0"]
    environment: &seaweedfs-environment
      AWS_ACCESS_KEY_ID: strandline
      AWS_SECRET_ACCESS_KEY: strandline-secret
      SEAWEEDFS_ALLOW_UNSYNCED: ${SEAWEEDFS_ALLOW_UNSYNCED:-false}
    volumes: ["seaweedfs:/data"]
    restart: unless-stopped
    healthcheck:
      test: ["CMD", "curl", "-sf", "http://127.0.0.1:8333/healthz"]
      interval: 5s
      timeout: 5s
      retries: 20

  # This fails while the data is in the MinIO volume of an earlier version. Its log says what to do.
  bucket:
    build: tools/seaweedfs
    command: ["create-bucket", "http://127.0.0.1:8333", "http://127.0.0.1:8888", "/minio"]
    environment: *seaweedfs-environment
    network_mode: service:seaweedfs
    volumes: ["minio:/minio:ro"]
    restart: on-failure:3
    depends_on:
      seaweedfs: {condition: service_healthy}

  postgres:
    image: postgres:15.14-bookworm
    environment:
      POSTGRES_USER: strandline
      POSTGRES_PASSWORD: strandline-catalog
      POSTGRES_DB: strandline
    volumes: ["postgres:/var/lib/postgresql/data"]
    restart: unless-stopped
    healthcheck:
      # Over TCP, because the temporary server of the first start listens only on the socket.
      test: ["CMD", "pg_isready", "--host=127.0.0.1", "--username=strandline", "--dbname=strandline"]
      interval: 5s
      timeout: 5s
      retries: 20

  # Generates the admin token on the first start, and keeps it in a volume.
  token:
    image: busybox:1.37.0
    entrypoint: ["sh", "/create-token", "/etc/strandline", "/extra-tokens"]
    configs: [{source: create-token, target: /create-token}, {source: tokens, target: /extra-tokens}]
    volumes: ["access:/etc/strandline"]
    network_mode: none
    restart: on-failure:3

  writer-0:
    <<: *writer
    command: ["writer", "--advertise=http://writer-0:8420", "--kafka-advertise=127.0.0.1:9091"]
    ports: ["127.0.0.1:9091:9092"]
    volumes: ["writer-0:/var/lib/strandline", "access:/etc/strandline:ro"]

  writer-1:
    <<: *writer
    command: ["writer", "--advertise=http://writer-1:8420", "--kafka-advertise=127.0.0.1:9092"]
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["writer-1:/var/lib/strandline", "access:/etc/strandline:ro"]

  writer-2:
    <<: *writer
    command: ["writer", "--advertise=http://writer-2:8420", "--kafka-advertise=127.0.0.1:9093"]
    ports: ["127.0.0.1:9093:9092"]
    volumes: ["writer-2:/var/lib/strandline", "access:/etc/strandline:ro"]

  auditor:
    <<: *strandline
    command: ["auditor"]

  reader:
    <<: *strandline
    command: ["reader"]
    ports: ["127.0.0.1:8423:8420"]

  nginx:
    image: nginx:1.28.0-alpine
    configs: [{source: nginx, target: /etc/nginx/nginx.conf}]
    ports: ["127.0.0.1:8420:8420"]
    restart: unless-stopped
    depends_on:
      writer-0: {condition: service_healthy}
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:8420/readyz"]
      interval: 5s
      timeout: 5s
      retries: 20

configs:
  create-token: {file: deploy/compose/create-token}
  nginx: {file: deploy/compose/nginx.conf}
  tokens: {file: deploy/compose/tokens}

volumes:
  access: {}
  minio: {} # empty, unless an earlier version of this file used it
  postgres: {}
  seaweedfs: {}
  writer-0: {}
  writer-1: {}
  writer-2: {}
