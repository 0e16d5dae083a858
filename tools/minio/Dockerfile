# MinIO for deploy/compose/minio.yml, built from the version that go.mod pins and the tests use.
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN CGO_ENABLED=0 go build -mod=readonly -trimpath -o /minio github.com/minio/minio

FROM debian:12-slim
# curl runs the health check.
RUN apt-get update && apt-get install -y --no-install-recommends curl && rm -rf /var/lib/apt/lists/*
COPY --from=build /minio /usr/local/bin/minio
ENV MINIO_UPDATE=off MINIO_BROWSER=off
EXPOSE 9000
ENTRYPOINT ["minio"]
