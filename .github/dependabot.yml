version: 2
updates:
- package-ecosystem: gomod
  directories: [/, /hack/certmanager, /hack/devcluster, /hack/release, /hack/tools]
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
- package-ecosystem: github-actions
  directory: /
  schedule:
    interval: weekly
  groups:
    actions:
      patterns: ['*']
