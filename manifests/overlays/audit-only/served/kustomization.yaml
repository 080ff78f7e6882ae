# Set this to a namespace that contains HAProxyTemplateConfigs.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: haptic
resources:
- ../../../base/served
