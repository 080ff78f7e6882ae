apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- haproxy-haptic.org_haproxycfgs.yaml
- haproxy-haptic.org_haproxycrtlistfiles.yaml
- haproxy-haptic.org_haproxygeneralfiles.yaml
- haproxy-haptic.org_haproxymapfiles.yaml
- haproxy-haptic.org_haproxytemplateconfigs.yaml
- pin-policy.yaml
- priority.yaml
