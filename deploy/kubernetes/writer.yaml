# Rendered from deploy/helm by make manifests.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: strandline-writer
spec:
  unhealthyPodEvictionPolicy: IfHealthyBudget # a long catalog outage makes every writer unready, and a drain must then wait
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
---
# Gives each writer a name, also while it is not ready.
apiVersion: v1
kind: Service
metadata:
  name: strandline-writer
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
  ports:
    - {name: http, port: 8420, targetPort: http}
    - {name: otlp, port: 4317, targetPort: otlp}
---
# The address for clients. Any writer forwards a request to the owner of the stream's shard.
apiVersion: v1
kind: Service
metadata:
  name: strandline
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
  ports:
    - {name: http, port: 8420, targetPort: http}
    - {name: otlp, port: 4317, targetPort: otlp}
---
# The writers share the shards. Each keeps its unpublished rows on its own volume.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: strandline-writer
  labels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
spec:
  replicas: 3
  serviceName: strandline-writer
  podManagementPolicy: Parallel
  minReadySeconds: 40 # ignored before Kubernetes 1.34; readiness alone keeps a rollout safe
  selector:
    matchLabels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: strandline
        app.kubernetes.io/component: writer
      annotations:
        strandline/settings: "8727bcb3b3eb54118f4a005c4fc8718223683d6024b92b26e2cebb3fdc610fe9"
    spec:
      serviceAccountName: strandline
      automountServiceAccountToken: false
      enableServiceLinks: false # Strandline rejects STRANDLINE_PORT and the like as unknown settings
      terminationGracePeriodSeconds: 180
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
      containers:
        - name: writer
          image: strandline
          args:
            - writer
            - --advertise=https://$(POD_NAME).strandline-writer.$(POD_NAMESPACE).svc:8420
            - --otlp-grpc=0.0.0.0:4317
          env: # kubectl exec inherits these, so commands in the pod need no flags
            - {name: STRANDLINE_CONFIG, value: /etc/strandline/strandline.yaml}
            - {name: STRANDLINE_DIR, value: /var/lib/strandline}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          envFrom: [{secretRef: {name: strandline-env}}]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources:
            limits:
              memory: 3Gi
            requests:
              cpu: "1"
              memory: 1Gi
          ports:
            - {name: http, containerPort: 8420}
            - {name: otlp, containerPort: 4317}
          startupProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 5, failureThreshold: 120}
          readinessProbe: {httpGet: {path: /readyz, port: http, scheme: HTTPS}, periodSeconds: 5, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          volumeMounts:
            - {name: config, mountPath: /etc/strandline/strandline.yaml, subPath: strandline.yaml, readOnly: true}
            - {name: access, mountPath: /etc/strandline/access, readOnly: true}
            - {name: caller, mountPath: /etc/strandline/caller, readOnly: true}
            - {name: database-ca, mountPath: /etc/strandline/database, readOnly: true}
            - {name: database-password, mountPath: /etc/strandline/password, readOnly: true}
            - {name: tls, mountPath: /etc/strandline/tls, readOnly: true}
            - {name: log, mountPath: /var/lib/strandline}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: config, configMap: {name: strandline}}
        - {name: access, secret: {secretName: strandline-access}}
        - {name: caller, secret: {secretName: strandline-caller}}
        - {name: database-ca, secret: {secretName: strandline-database-ca}}
        - {name: database-password, secret: {secretName: strandline-database-password, optional: true}}
        - {name: tls, secret: {secretName: strandline-tls}}
        - {name: tmp, emptyDir: {sizeLimit: 5Gi}}
  volumeClaimTemplates:
    - metadata: {name: log}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 50Gi}}
