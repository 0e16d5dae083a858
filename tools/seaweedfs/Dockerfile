# SeaweedFS for docker-compose.yml, at the version that ./install pins and the tests use.
FROM debian:12-slim
# curl runs the health check and creates the bucket, and e2fsprogs has chattr.
RUN apt-get update && apt-get install -y --no-install-recommends curl e2fsprogs && rm -rf /var/lib/apt/lists/*
COPY --from=chrislusf/seaweedfs:4.18 /usr/bin/weed /usr/local/bin/weed
COPY serve create-bucket /usr/local/bin/
EXPOSE 8333
