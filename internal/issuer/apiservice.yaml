# holdfast-issuer creates this APIService once the API server is available. It is not part of the
# manifests, because an APIService without a working server blocks namespace deletion in the whole
# cluster. The issuer adds the caBundle, without which the aggregator rejects the serving
# certificate. manifests/base/apiserver/admission.yaml pins the other fields of the spec.
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1alpha1.retained.haproxy-haptic.org
  labels:
    # Velero would restore the APIService before the server that backs it.
    velero.io/exclude-from-backup: "true"
spec:
  group: retained.haproxy-haptic.org
  version: v1alpha1
  groupPriorityMinimum: 1000
  versionPriority: 15
  service:
    name: holdfast-apiserver
    namespace: holdfast-system
    port: 443
