# The recovery controller. It sends endpoints and starts new proxies while no controller runs.
#
# Give the recovery controller the same image, --template and --allow-unsafe-directives as the controllers. To run
# none, omit this directory from the overlay.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- rbac.yaml
- deployment.yaml
