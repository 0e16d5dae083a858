# A trial deployment on one machine: MinIO, PostgreSQL, an auditor, two writers and a reader.
#
#   docker compose up --build
#
# The writers listen on 127.0.0.1:8421 and 8422, and the reader on 8423. From the host, retry a 421 on
# the other writer's port. There is no encryption or authentication, and the passwords are in this
# file. For production, see docs/deployment.md.
name: strandline

x-strandline: &strandline
  build: .
  environment: &environment
    MINIO_ACCESS_KEY: strandline
    MINIO_SECRET_KEY: strandline-secret
    PGPASSWORD: strandline-catalog
    STRANDLINE_STORE: standard=minio://minio:9000/strandline?tls=false
    STRANDLINE_CATALOG: postgres://strandline@postgres:5432/strandline?sslmode=disable
    STRANDLINE_HTTP: 0.0.0.0:8420
    STRANDLINE_ALLOW_REMOTE: "true"
  stop_grace_period: 3m # longer than --shutdown-timeout: what is on a writer's disk goes to the bucket
  restart: unless-stopped
  depends_on:
    bucket: {condition: service_completed_successfully}
    postgres: {condition: service_healthy}
  healthcheck:
    test: ["CMD", "/strandline", "ready"]
    interval: 5s
    timeout: 6s
    retries: 20

services:
  minio:
    # The last community image. If it cannot be pulled, see docs/deployment.md.
    image: quay.io/minio/minio:RELEASE.2025-09-07T16-13-09Z
    command: ["server", "/data", "--address", ":9000"]
    environment:
      MINIO_ROOT_USER: strandline
      MINIO_ROOT_PASSWORD: strandline-secret
    volumes: ["minio:/data"]
    healthcheck:
      test: ["CMD", "mc", "ready", "local"]
      interval: 5s
      timeout: 5s
      retries: 20

  bucket:
    image: quay.io/minio/minio:RELEASE.2025-09-07T16-13-09Z
    entrypoint: ["/bin/sh", "-c"]
    command: ["mc alias set s http://minio:9000 strandline strandline-secret && mc mb --ignore-existing s/strandline"]
    depends_on:
      minio: {condition: service_healthy}

  postgres:
    image: postgres:15.14-bookworm
    environment:
      POSTGRES_USER: strandline
      POSTGRES_PASSWORD: strandline-catalog
      POSTGRES_DB: strandline
    volumes: ["postgres:/var/lib/postgresql/data"]
    healthcheck:
      test: ["CMD", "pg_isready", "--username=strandline", "--dbname=strandline"]
      interval: 5s
      timeout: 5s
      retries: 20

  auditor:
    <<: *strandline
    command: ["auditor"]

  writer-0:
    <<: *strandline
    command: ["writer", "--dir=/var/lib/strandline", "--shard-index=0", "--shard-count=2", "--advertise=http://writer-0:8420"]
    ports: ["127.0.0.1:8421:8420"]
    volumes: ["writer-0:/var/lib/strandline"]

  writer-1:
    <<: *strandline
    command: ["writer", "--dir=/var/lib/strandline", "--shard-index=1", "--shard-count=2", "--advertise=http://writer-1:8420"]
    ports: ["127.0.0.1:8422:8420"]
    volumes: ["writer-1:/var/lib/strandline"]

  reader:
    <<: *strandline
    command: ["reader"]
    ports: ["127.0.0.1:8423:8420"]

volumes:
  minio: {}
  postgres: {}
  writer-0: {}
  writer-1: {}
