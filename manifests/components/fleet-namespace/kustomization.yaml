# The namespace of the fleet. overlays/full and examples both use it, and copy it to the flags and
# role bindings that name the fleet. Edit it here: in a kustomization that has the API server, this
# component would move the API server too.
#
# The template is still named edge. The namespaces holdfast-system and holdfast-log cannot be changed.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
namespace: edge
