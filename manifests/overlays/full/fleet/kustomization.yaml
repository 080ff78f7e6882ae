apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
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
# This component must be last, because it does not affect the objects of later ones.
- ../../../components/fleet-namespace
