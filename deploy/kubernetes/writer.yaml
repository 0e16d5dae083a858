# Writers share the shards among themselves: to scale, change replicas. Each keeps its unpublished
# rows on its own volume. See docs/writers.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: strandline-writer
  labels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
spec:
  replicas: 3
  serviceName: strandline-writer
  podManagementPolicy: Parallel
  minReadySeconds: 40 # a new pod gets shards only once its name resolves, and DNS is cached for 30 s
  selector:
    matchLabels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
    spec:
      serviceAccountName: strandline
      automountServiceAccountToken: false
      enableServiceLinks: false # their STRANDLINE_PORT and the like would be taken for settings, and refused
      terminationGracePeriodSeconds: 180 # longer than --shutdown-timeout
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
            - --config=/etc/strandline/strandline.yaml
            - --shards=auto
            - --dir=/var/lib/strandline
            - --advertise=https://$(POD_NAME).strandline-writer.$(POD_NAMESPACE).svc:8420
            - --otlp-grpc=0.0.0.0:4317
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          envFrom: [{secretRef: {name: strandline-env}}]
          ports:
            - {name: http, containerPort: 8420}
            - {name: otlp, containerPort: 4317}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 3Gi}
          startupProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 5, failureThreshold: 120} # HTTP opens once recovery is complete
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
        - {name: tmp, emptyDir: {sizeLimit: 1Gi}}
  volumeClaimTemplates:
    - metadata: {name: log}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 50Gi}}
---
# The names of the writers, also of those that are not ready: others are sent to them by these.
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
# Rows in: any writer forwards a request to the owner of the stream's shard.
apiVersion: v1
kind: Service
metadata:
  name: strandline
spec:
  selector: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
  ports:
    - {name: http, port: 8420, targetPort: http}
    - {name: otlp, port: 4317, targetPort: otlp}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: strandline-writer
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: writer}
