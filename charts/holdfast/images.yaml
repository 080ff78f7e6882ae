# The images of this chart version. hack/release/release.sh replaces this file. They are not defaults in
# values.yaml, because "helm upgrade --reuse-values" keeps the defaults of the previous chart.
registry: ""
images:
  haproxy: {repository: haproxy, tag: "3.4"}
  agent: {repository: holdfast-agent}
  controller: {repository: holdfast-controller}
  apiserver: {repository: holdfast-apiserver}
  issuer: {repository: holdfast-issuer}
