# The development cluster has no images, so cert-manager's solver pods need a command.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: solver-command}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    objectSelector:
      matchLabels: {acme.cert-manager.io/http01-solver: "true"}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        [JSONPatch{op: "add", path: "/spec/containers/0/command", value: ["certmanager", "solver"]},
         JSONPatch{op: "add", path: "/spec/containers/0/env", value: [
           {"name": dyn("POD_IP"), "valueFrom": dyn({"fieldRef": {"fieldPath": "status.podIP"}})}]}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: solver-command}
spec: {policyName: solver-command}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: selfsigned, namespace: web}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: web-tls, namespace: web}
spec:
  secretName: web-tls
  commonName: shop.example
  dnsNames: [shop.example, blog.example, store.example, team-store.example]
  issuerRef: {name: selfsigned}
---
apiVersion: v1
kind: Secret
metadata: {name: users, namespace: web}
stringData:
  auth: "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=" # the password is "secret"
---
apiVersion: v1
kind: Namespace
metadata: {name: team}
---
apiVersion: v1
kind: Secret
metadata: {name: users, namespace: team}
stringData:
  auth: "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=" # the password is "secret"
