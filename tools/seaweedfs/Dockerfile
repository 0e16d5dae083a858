# SeaweedFS for docker-compose.yml, built from the version that go.mod pins and the tests use.
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN CGO_ENABLED=0 go build -mod=readonly -trimpath -tags=disable_grpc_modules -ldflags=-w -o /weed github.com/seaweedfs/seaweedfs/weed

FROM debian:12-slim
# curl runs the health check and creates the bucket, and e2fsprogs has chattr.
RUN apt-get update && apt-get install -y --no-install-recommends curl e2fsprogs && rm -rf /var/lib/apt/lists/*
COPY --from=build /weed /usr/local/bin/weed
COPY serve create-bucket /usr/local/bin/
EXPOSE 8333
