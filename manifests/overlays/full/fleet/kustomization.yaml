apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: edge
resources:
- namespace.yaml
- ../../../base/controller
- ../../../base/recovery
- ../../../base/endpoints
- ../../../base/proxy
- ../../../base/served
components:
- ../../../components/issuer/fleet
# To use cert-manager, replace the component above with:
# - ../../../components/cert-manager/fleet
- ../../../components/network-policies/fleet
