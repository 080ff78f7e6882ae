package preview

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// This file reports the parts of ingress-nginx that the input lacks. Each of them could hold a protection.

// isMigration is false for files that have no part of ingress-nginx, such as the manifests of one team.
func (p *preview) isMigration() bool {
	return !p.in.IsFromFiles || len(p.controllers)+len(p.configMaps) > 0
}

// reportMissing makes the report incomplete, unless Request.Accepted has the name.
func (p *preview) reportMissing(name, description string) {
	if p.missing.Has(name) {
		return
	}

	p.missing.Insert(name)
	if slices.Contains(p.Accepted, name) {
		p.notChecked("%s (accepted)", description)
		return
	}

	p.notChecked("%s; add it to the input, or pass --accept %s", description, name)
	p.report.Incomplete = true
}

// requireWorkload reports that the flags of ingress-nginx are unknown.
func (p *preview) requireWorkload() {
	const description = "the flags of ingress-nginx, such as --default-ssl-certificate, because its Deployment or DaemonSet was not found"
	switch {
	case len(p.controllers) > 0:
	case p.isMigration():
		p.reportMissing("workload", description)
	default:
		p.notChecked(description)
	}
}

// findConfigMaps sets configMaps to those that the workloads of ingress-nginx name or, failing that, to the likely ones.
// A likely one does not replace a named one, which is still reported as missing.
func (p *preview) findConfigMaps() {
	const consequence = "because it was not found, and a source list or authentication in it would be lost"
	named := configMapNames(p.controllers)
	absent := sets.New(named...)
	for _, c := range p.in.ConfigMaps {
		if absent.Has(configMapObject(c)) {
			absent.Delete(configMapObject(c))
			p.configMaps = append(p.configMaps, c)
		}
	}

	if len(p.configMaps) == 0 {
		p.configMaps = slices.DeleteFunc(slices.Clone(p.in.ConfigMaps), func(c *corev1.ConfigMap) bool {
			return !mayConfigureIngressNginx(c)
		})
	}

	for _, name := range named {
		if absent.Has(name) {
			p.reportMissing("configmap/"+name.Namespace+"/"+name.Name, "the "+name.String()+" of ingress-nginx, "+consequence)
		}
	}

	isFound := len(p.controllers)+len(p.configMaps) > 0
	if !isFound {
		p.notChecked("the ConfigMap of ingress-nginx, " + consequence)
	}

	p.knowsConfigMaps = isFound && len(absent) == 0
}
