# Three servers of a further group. Replace the name of its namespace, which is in capitals.
# Generated from the chart: see docs/KUBERNETES.md.
---
# A rolling update ignores the disruption budget, and with Parallel also a pod that is down already. So this
# policy makes the controller of StatefulSets obey the budget. The controller repeats a refused deletion.
# Do not delete it. After the last such binding is gone, an API server stops reading disruption budgets for policies
# until its restart: https://github.com/kubernetes/kubernetes/issues/130887
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: tenure-rollout-GROUP
  labels:
    app.kubernetes.io/component: rollout-policy
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  paramKind: { apiVersion: policy/v1, kind: PodDisruptionBudget }
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: "GROUP"
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: tenure
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods] }
  matchConditions:
    - name: is-controller
      expression: request.userInfo.username == 'system:serviceaccount:kube-system:statefulset-controller'
    # The controller also deletes pods that have failed, to start them again.
    - name: is-running
      expression: oldObject.status.phase == 'Running'
  variables:
    - name: isReady
      expression: oldObject.status.?conditions.orValue([]).exists(it, it.type == 'Ready' && it.status == 'True')
    - name: isScaledAway
      expression: int(oldObject.metadata.name.split('-')[1]) >= params.status.expectedPods
    - name: areOthersReady
      expression: >-
        variables.isReady ? params.status.disruptionsAllowed > 0 : params.status.currentHealthy >= params.status.desiredHealthy
  validations:
    - expression: has(params.status.observedGeneration) && (variables.areOthersReady || variables.isScaledAway)
      message: another pod of Tenure is not ready, so the update waits until it is
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: tenure-rollout-GROUP
  labels:
    app.kubernetes.io/component: rollout-policy
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: tenure-rollout-GROUP
  validationActions: [Deny]
  paramRef:
    name: tenure
    namespace: "GROUP"
    # Deny would also stop all other users, so the pods could not be deleted after their budget.
    parameterNotFoundAction: Allow
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: tenure
  namespace: "GROUP"
# Each pod has its own file, since a pod that has lost its volume returns under a new id.
# `bind` lets a server listen before its own name resolves. In a cluster with only IPv6, write "::".
data:
  tenure-0.toml: |
    data = "/var/lib/tenure/data"
    token_key = "/etc/tenure/key/token.key"
    bind = "0.0.0.0"
    names = ["tenure", "tenure.GROUP", "tenure.GROUP.svc", "tenure.GROUP.svc.cluster.local"]
    [listen]
    http = "tenure-0.members.GROUP.svc:7600"
    client = "tenure-0.members.GROUP.svc:7601"
    peer = "tenure-0.members.GROUP.svc:7602"
    [join]
    addresses = ["tenure.tenure.svc:7600"]
    token_file = "/etc/tenure/key/invitation"
  tenure-1.toml: |
    data = "/var/lib/tenure/data"
    token_key = "/etc/tenure/key/token.key"
    bind = "0.0.0.0"
    names = ["tenure", "tenure.GROUP", "tenure.GROUP.svc", "tenure.GROUP.svc.cluster.local"]
    [listen]
    http = "tenure-1.members.GROUP.svc:7600"
    client = "tenure-1.members.GROUP.svc:7601"
    peer = "tenure-1.members.GROUP.svc:7602"
    [join]
    addresses = ["tenure.tenure.svc:7600"]
    token_file = "/etc/tenure/key/invitation"
  tenure-2.toml: |
    data = "/var/lib/tenure/data"
    token_key = "/etc/tenure/key/token.key"
    bind = "0.0.0.0"
    names = ["tenure", "tenure.GROUP", "tenure.GROUP.svc", "tenure.GROUP.svc.cluster.local"]
    [listen]
    http = "tenure-2.members.GROUP.svc:7600"
    client = "tenure-2.members.GROUP.svc:7601"
    peer = "tenure-2.members.GROUP.svc:7602"
    [join]
    addresses = ["tenure.tenure.svc:7600"]
    token_file = "/etc/tenure/key/invitation"
---
# The names by which servers find each other.
apiVersion: v1
kind: Service
metadata:
  name: members
  namespace: "GROUP"
  labels:
    app.kubernetes.io/name: tenure
    app.kubernetes.io/component: members
spec:
  clusterIP: None
  # A server is ready only after it has reached others.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: tenure
  ports:
    - { name: https, port: 7600 }
    - { name: native, port: 7601 }
    - { name: peer, port: 7602 }
---
# The address for clients. It leads to ready servers.
apiVersion: v1
kind: Service
metadata:
  name: tenure
  namespace: "GROUP"
spec:
  selector:
    app.kubernetes.io/name: tenure
  ports:
    - { name: https, port: 7600 }
    - { name: native, port: 7601 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tenure
  namespace: "GROUP"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: tenure
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tenure
  namespace: "GROUP"
spec:
  serviceName: members
  # The number of servers in the ConfigMap. Scaling adds and removes no member.
  replicas: 3
  # No server becomes ready alone.
  podManagementPolicy: Parallel
  updateStrategy:
    # Safe only with the ValidatingAdmissionPolicy.
    type: RollingUpdate
    # Server-side apply removes only what it has set, and OnDelete is refused beside this field.
    rollingUpdate: { partition: 0 }
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: tenure
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tenure
      annotations:
        # A change of the servers' files replaces the pods.
        checksum/config: "0f1d001ded0779180fc80b3e2266de25ec295551ac4d178b02c299789bad2cfd"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7600
        runAsGroup: 7600
        # The group that may write the volume and read the secret.
        fsGroup: 7600
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: tenure
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tenure
      containers:
        - name: tenure
          image: tenure
          command: ["tenure"]
          args: ["serve", "--config", "/etc/tenure/config/$(POD).toml"]
          # A server may read a long log before it answers.
          startupProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 150
          # It needs no majority, so the loss of other servers restarts no pod.
          livenessProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: https, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - { name: https, containerPort: 7600 }
            - { name: native, containerPort: 7601 }
            - { name: peer, containerPort: 7602 }
          # Kubernetes removes a pod from the service while it stops the pod, not before.
          # The pause keeps the server running until new clients go elsewhere.
          lifecycle:
            preStop:
              exec:
                command: ["sleep", "5"]
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: data, mountPath: /var/lib/tenure }
            - { name: config, mountPath: /etc/tenure/config, readOnly: true }
            - { name: key, mountPath: /etc/tenure/key, readOnly: true }
      volumes:
        - name: config
          configMap:
            name: tenure
        - name: key
          secret:
            secretName: "token-key"
            defaultMode: 288 # 0440, in a form that YAML 1.1 and 1.2 read alike
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 4Gi
