# Rendered from deploy/helm by make manifests.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: strandline-reader
spec:
  unhealthyPodEvictionPolicy: AlwaysAllow # an unready pod does not block a drain
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: reader}
---
apiVersion: v1
kind: Service
metadata:
  name: strandline-reader
spec:
  selector: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: reader}
  ports:
    - {name: http, port: 8420, targetPort: http}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: strandline-reader
  labels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: reader}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: reader}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: strandline
        app.kubernetes.io/component: reader
      annotations:
        strandline/settings: "8727bcb3b3eb54118f4a005c4fc8718223683d6024b92b26e2cebb3fdc610fe9"
    spec:
      serviceAccountName: strandline
      automountServiceAccountToken: false
      enableServiceLinks: false # Strandline rejects STRANDLINE_PORT and the like as unknown settings
      terminationGracePeriodSeconds: 60
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: reader}
      containers:
        - name: reader
          image: strandline
          args:
            - reader
          env: # kubectl exec inherits these, so commands in the pod need no flags
            - {name: STRANDLINE_CONFIG, value: /etc/strandline/strandline.yaml}
          envFrom: [{secretRef: {name: strandline-env}}]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          ports:
            - {name: http, containerPort: 8420}
          startupProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 5, failureThreshold: 60}
          readinessProbe: {httpGet: {path: /readyz, port: http, scheme: HTTPS}, periodSeconds: 5, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          volumeMounts:
            - {name: config, mountPath: /etc/strandline/strandline.yaml, subPath: strandline.yaml, readOnly: true}
            - {name: access, mountPath: /etc/strandline/access, readOnly: true}
            - {name: caller, mountPath: /etc/strandline/caller, readOnly: true}
            - {name: database-ca, mountPath: /etc/strandline/database, readOnly: true}
            - {name: database-password, mountPath: /etc/strandline/password, readOnly: true}
            - {name: tls, mountPath: /etc/strandline/tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: config, configMap: {name: strandline}}
        - {name: access, secret: {secretName: strandline-access}}
        - {name: caller, secret: {secretName: strandline-caller}}
        - {name: database-ca, secret: {secretName: strandline-database-ca}}
        - {name: database-password, secret: {secretName: strandline-database-password, optional: true}}
        - {name: tls, secret: {secretName: strandline-tls}}
        - {name: tmp, emptyDir: {sizeLimit: 5Gi}}
