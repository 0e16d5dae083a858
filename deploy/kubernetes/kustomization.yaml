# kubectl apply -k deploy/kubernetes, after the bucket, the database and the secrets exist: see README.md
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: strandline
resources:
  - namespace.yaml
  - config.yaml
  - serviceaccount.yaml
  - auditor.yaml
  - writer.yaml
  - reader.yaml
images:
  - name: strandline
    newName: registry.example.com/strandline
    newTag: 0.1.0
# Copies the settings into the pod templates, so that a change to config.yaml restarts the pods.
replacements:
  - source: {kind: ConfigMap, name: strandline, fieldPath: "data.[strandline.yaml]"}
    targets:
      - select: {group: apps}
        fieldPaths: [spec.template.metadata.annotations.strandline/settings]
