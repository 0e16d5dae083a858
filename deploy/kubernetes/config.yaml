# What all processes have in common. Flags by their names; docs/settings.md has them all.
apiVersion: v1
kind: ConfigMap
metadata:
  name: strandline
data:
  strandline.yaml: |
    store:
      - standard=s3://strandline-example?region=eu-central-1
    catalog: postgres://strandline@postgres.example.com:5432/strandline?sslmode=verify-full&sslrootcert=/etc/strandline/database/ca.crt&passfile=/etc/strandline/password/pgpass
    # 7 pods, and 2 more during a rolling update, use at most 72 of PostgreSQL's default 100 connections.
    catalog-max-conns: 8
    http: 0.0.0.0:8420
    token-file: /etc/strandline/access/tokens
    tls-cert: /etc/strandline/tls/tls.crt
    tls-key: /etc/strandline/tls/tls.key
    drain-delay: 10s
    # What processes show each other: writers forward OTLP records to the owner of a shard.
    token-from: /etc/strandline/caller/token
    ca: /etc/strandline/tls/ca.crt
