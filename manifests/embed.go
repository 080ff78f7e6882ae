// Package manifests embeds the manifests that programs need.
package manifests

import _ "embed"

// TemplateCRD is the CustomResourceDefinition of HAProxyTemplateConfig, as YAML.
//
//go:embed base/crd/haproxy-haptic.org_haproxytemplateconfigs.yaml
var TemplateCRD []byte
