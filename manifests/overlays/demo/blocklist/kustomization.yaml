# The HTTP resource that the demo's template fetches.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: web
resources:
- deployment.yaml
configMapGenerator:
- name: blocklist
  files:
  - haproxy.cfg
  - denied.txt
