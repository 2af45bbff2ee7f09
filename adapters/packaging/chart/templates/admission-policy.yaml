{{- if and (include "tenure.isEnabled" .) .Values.rollout.admissionPolicy }}
{{- $labels := dict "app.kubernetes.io/component" "rollout-policy" }}
{{- $keep := dict "helm.sh/resource-policy" "keep" "kustomize.toolkit.fluxcd.io/prune" "disabled" }}
{{- $metadata := dict "root" . "name" (print "tenure-rollout-" .Release.Namespace) "isClusterWide" true "labels" $labels "annotations" $keep -}}
# A rolling update ignores the disruption budget, and with Parallel also a pod that is down already. So this
# policy makes the controller of StatefulSets obey the budget. The controller repeats a refused deletion.
# Do not delete it. After the last such binding is gone, an API server stops reading disruption budgets for policies
# until its restart: https://github.com/kubernetes/kubernetes/issues/130887
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  {{- include "tenure.metadata" $metadata | nindent 2 }}
spec:
  failurePolicy: Fail
  paramKind: { apiVersion: policy/v1, kind: PodDisruptionBudget }
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ quote .Release.Namespace }}
    objectSelector:
      matchLabels:
        {{- include "tenure.selector" . | nindent 8 }}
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
  {{- include "tenure.metadata" $metadata | nindent 2 }}
spec:
  policyName: tenure-rollout-{{ .Release.Namespace }}
  validationActions: [Deny]
  paramRef:
    name: tenure
    namespace: {{ quote .Release.Namespace }}
    # Deny would also stop all other users, so the pods could not be deleted after their budget.
    parameterNotFoundAction: Allow
{{- end }}
