# Rendered from deploy/helm by make manifests.
# The settings of all processes. docs/reference/settings.md lists the keys.
# The catalog's password belongs in the secret strandline-database-password, not in its URL.
apiVersion: v1
kind: ConfigMap
metadata:
  name: strandline
data:
  strandline.yaml: |
    store:
      - "standard=s3://strandline-example?region=eu-central-1"
    catalog: "postgres://strandline@postgres.example.com:5432/strandline?sslmode=verify-full&sslrootcert=/etc/strandline/database/ca.crt&passfile=/etc/strandline/password/pgpass"
    http: 0.0.0.0:8420
    token-file: /etc/strandline/access/tokens
    tls-cert: /etc/strandline/tls/tls.crt
    tls-key: /etc/strandline/tls/tls.key
    # For requests to other pods.
    token-from: /etc/strandline/caller/token
    ca: /etc/strandline/tls/ca.crt
    catalog-max-conns: 8
    drain-delay: 10s
    reader:
      shutdown-timeout: 45s
