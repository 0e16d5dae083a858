# A trial deployment on one machine: MinIO, PostgreSQL, an auditor, two writers and a reader.
#
#   docker compose up --build
#
# Each writer gets a port from 8431 up (see `docker compose ps`) and accepts requests for any stream.
# The reader listens on 127.0.0.1:8423. There is no encryption or authentication, and the passwords
# are in this file. For production, see docs/deployment.md.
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
    build: tools/minio
    command: ["server", "/data", "--address", ":9000"]
    environment:
      MINIO_ROOT_USER: strandline
      MINIO_ROOT_PASSWORD: strandline-secret
    volumes: ["minio:/data"]
    healthcheck:
      test: ["CMD", "curl", "-sf", "http://127.0.0.1:9000/minio/health/cluster"]
      interval: 5s
      timeout: 5s
      retries: 20

  bucket:
    build: tools/minio
    entrypoint: ["/bin/sh", "-c"]
    command: # 409 means that the bucket exists
      - >-
        curl -sS --retry 10 -o /dev/null -w '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 -u strandline:strandline-secret
        -X PUT http://minio:9000/strandline | grep -E '^(200|409)'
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
      # Over TCP, because the temporary server of the first start listens only on the socket.
      test: ["CMD", "pg_isready", "--host=127.0.0.1", "--username=strandline", "--dbname=strandline"]
      interval: 5s
      timeout: 5s
      retries: 20

  auditor:
    <<: *strandline
    command: ["auditor"]

  writer:
    <<: *strandline
    command: ["writer", "--dir=/var/lib/strandline", "--shards=auto"]
    deploy: {replicas: 2}
    ports: ["127.0.0.1:8431-8446:8420"]
    volumes: ["/var/lib/strandline"] # anonymous, so that each replica has its own

  reader:
    <<: *strandline
    command: ["reader"]
    ports: ["127.0.0.1:8423:8420"]

volumes:
  minio: {}
  postgres: {}
