# Keeps a deployment on the MinIO volume that docker-compose.yml used up to 0.5.0:
#
#   docker compose -f docker-compose.yml -f deploy/compose/minio.yml up --build --wait
#
# SeaweedFS runs too, as the target of the move in docs/guides/move-bucket.md.
x-on-minio: &on-minio
  environment:
    STRANDLINE_STORE: standard=minio://minio:9000/strandline?tls=false
  depends_on:
    minio: {condition: service_healthy}

services:
  minio:
    build: tools/minio
    command: ["server", "/data", "--address", ":9000"]
    environment:
      MINIO_ROOT_USER: strandline
      MINIO_ROOT_PASSWORD: strandline-secret
    volumes: ["minio:/data"]
    restart: unless-stopped
    healthcheck:
      test: ["CMD", "curl", "-sf", "http://127.0.0.1:9000/minio/health/cluster"]
      interval: 5s
      timeout: 5s
      retries: 20

  bucket:
    environment:
      KEEP_MINIO: "true"

  writer-0: *on-minio
  writer-1: *on-minio
  writer-2: *on-minio
  auditor: *on-minio
  reader: *on-minio
