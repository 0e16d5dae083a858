# Any number of auditors share the work. Two, so that one may be lost.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: strandline-auditor
  labels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: auditor}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: auditor}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: auditor}
    spec:
      serviceAccountName: strandline
      automountServiceAccountToken: false
      enableServiceLinks: false # their STRANDLINE_PORT and the like would be taken for settings, and refused
      terminationGracePeriodSeconds: 180
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: auditor
          image: strandline
          args: [auditor, --config=/etc/strandline/strandline.yaml]
          envFrom: [{secretRef: {name: strandline-env}}]
          ports: [{name: http, containerPort: 8420}]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 2Gi}
          readinessProbe: {httpGet: {path: /readyz, port: http, scheme: HTTPS}, periodSeconds: 5, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          startupProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 5, failureThreshold: 60}
          volumeMounts:
            - {name: config, mountPath: /etc/strandline/strandline.yaml, subPath: strandline.yaml, readOnly: true}
            - {name: access, mountPath: /etc/strandline/access, readOnly: true}
            - {name: caller, mountPath: /etc/strandline/caller, readOnly: true}
            - {name: database-ca, mountPath: /etc/strandline/database, readOnly: true}
            - {name: database-password, mountPath: /etc/strandline/password, readOnly: true}
            - {name: tls, mountPath: /etc/strandline/tls, readOnly: true}
            - {name: spool, mountPath: /tmp} # settle's spool
      volumes:
        - {name: config, configMap: {name: strandline}}
        - {name: access, secret: {secretName: strandline-access}}
        - {name: caller, secret: {secretName: strandline-caller}}
        - {name: database-ca, secret: {secretName: strandline-database-ca}}
        - {name: database-password, secret: {secretName: strandline-database-password, optional: true}}
        - {name: tls, secret: {secretName: strandline-tls}}
        - {name: spool, emptyDir: {sizeLimit: 4Gi}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: strandline-auditor
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: strandline, app.kubernetes.io/component: auditor}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: strandline
automountServiceAccountToken: false
