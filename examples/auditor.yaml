# This RoleBinding lets the user alice audit the fleet in the namespace edge. She can read its configuration, but no
# private keys.
#
#   $ kubectl apply -f examples/auditor.yaml
#
# Ask Kubernetes what she may do:
#
#   $ kubectl auth can-i list retainedcheckpoints -n edge --as=alice
#   $ kubectl auth can-i get retainedcheckpoints --subresource=config -n edge --as=alice
#   $ kubectl auth can-i get secrets -n edge --as=alice
#   $ kubectl auth can-i patch haproxytemplateconfigs -n edge --as=alice
#   yes
#   yes
#   no
#   no
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: alice-auditor
  # The namespace of the fleet, not that of an application.
  namespace: edge
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: retained-auditor
subjects:
- apiGroup: rbac.authorization.k8s.io
  kind: User
  name: alice
