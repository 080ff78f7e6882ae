version: 2
updates:
- package-ecosystem: gomod
  directories: [/, /hack/neighbors/certmanager, /hack/devcluster, /hack/release, /hack/tools, /test/integration/gateway, /test/integration/gitops]
  schedule:
    interval: weekly
  groups:
    # The Kubernetes libraries only work together at the same version.
    kubernetes:
      patterns: [k8s.io/*, sigs.k8s.io/*]
    other:
      patterns: ['*']
      exclude-patterns: [k8s.io/*, sigs.k8s.io/*]
      update-types: [minor, patch]
# Flagger does not compile with the newest Kubernetes libraries, so only Flagger itself is updated.
- package-ecosystem: gomod
  directory: /hack/neighbors/flagger
  schedule:
    interval: weekly
  allow:
  - dependency-name: github.com/fluxcd/flagger
    dependency-type: all
- package-ecosystem: github-actions
  directory: /
  schedule:
    interval: weekly
  groups:
    actions:
      patterns: ['*']
