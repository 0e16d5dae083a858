# Rendered from deploy/helm by make manifests.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: strandline
automountServiceAccountToken: false
