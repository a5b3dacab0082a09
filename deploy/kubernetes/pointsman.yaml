# Made from deploy/helm/pointsman with examples/load-balancer.yaml. Change the configuration, the image and the service, then:
#   kubectl apply -f pointsman.yaml
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kafka-pointsman
  labels:
    app.kubernetes.io/name: pointsman
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "1.0.0"
data:
  pointsman.yaml: |
    clusters:
      primary:
        bootstrap_servers:
        - kafka-a0:9092
        - kafka-a1:9092
        - kafka-a2:9092
        health:
          edge_interval: 250ms
          unhealthy_after: 32
      secondary:
        bootstrap_servers:
        - kafka-b0:9092
        - kafka-b1:9092
        - kafka-b2:9092
        health:
          edge_interval: 250ms
          unhealthy_after: 32
    metrics:
      listen: '[::]:9902'
    state:
      file: /var/lib/pointsman/state.json
    virtual_clusters:
      main:
        advertise: kafka.example.com
        chain:
        - primary
        - secondary
        failover:
          unavailable_after: 20s
        listen: 0.0.0.0:9092-9094
        replication: asynchronous

---
apiVersion: v1
kind: Service
metadata:
  name: kafka-pointsman
  labels:
    app.kubernetes.io/name: pointsman
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "1.0.0"
spec:
  type: LoadBalancer
  selector:
    app.kubernetes.io/name: pointsman
    app.kubernetes.io/instance: kafka
  externalTrafficPolicy: Local
  ports:
    - name: kafka-9092
      port: 9092
      targetPort: 9092
    - name: kafka-9093
      port: 9093
      targetPort: 9093
    - name: kafka-9094
      port: 9094
      targetPort: 9094
---
apiVersion: v1
kind: Service
metadata:
  name: kafka-pointsman-metrics
  labels:
    app.kubernetes.io/name: pointsman
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "1.0.0"
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: pointsman
    app.kubernetes.io/instance: kafka
  # Also of a pod that cannot serve clients.
  publishNotReadyAddresses: true
  ports:
    - name: metrics
      port: 9902
      targetPort: metrics

---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka-pointsman
  labels:
    app.kubernetes.io/name: pointsman
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "1.0.0"
spec:
  # A StatefulSet never runs the old and the new pod at once: two instances would decide separately.
  replicas: 1
  # With the default policy Kubernetes keeps a pod that never became ready, also when its configuration is corrected.
  podManagementPolicy: Parallel
  serviceName: kafka-pointsman-metrics
  selector:
    matchLabels:
      app.kubernetes.io/name: pointsman
      app.kubernetes.io/instance: kafka
  template:
    metadata:
      labels:
        app.kubernetes.io/name: pointsman
        app.kubernetes.io/instance: kafka
      annotations:
        checksum/config: c8a096263e36624de4929928cf58a997bf5e63496617f2b7e117b9fe55cb13e3
        kubectl.kubernetes.io/default-container: pointsman
    spec:
      automountServiceAccountToken: false
      # The wait before the end, 10 s for requests in flight, and some to store the state.
      terminationGracePeriodSeconds: 20
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: pointsman
          image: registry.example.com/pointsman:1.0.0
          imagePullPolicy: IfNotPresent
          args: [run]
          env:
            - name: POINTSMAN_CONFIG
              value: /etc/pointsman/config/pointsman.yaml
          ports:
            - name: kafka-9092
              containerPort: 9092
            - name: kafka-9093
              containerPort: 9093
            - name: kafka-9094
              containerPort: 9094
            - name: metrics
              containerPort: 9902
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            # One virtual cluster without a cluster must not cut off the clients of the others.
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 2
          resources:
            requests:
              cpu: 250m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/pointsman/config, readOnly: true }
            - { name: state, mountPath: /var/lib/pointsman }
      volumes:
        - name: config
          configMap: { name: kafka-pointsman }
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 1Gi }
