# The values from which make manifests renders deploy/kubernetes.
image:
  repository: strandline
store:
  - standard=s3://strandline-example?region=eu-central-1
catalog: postgres://strandline@postgres.example.com:5432/strandline?sslmode=verify-full
