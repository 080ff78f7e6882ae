package preview

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// This file handles the ConfigMaps that custom-headers and auth-proxy-set-headers name.

func parseConfigMap(c *corev1.ConfigMap) *secrets.Secret {
	return secrets.FromConfigMap(c.Namespace, c.Name, string(c.UID), c.Data)
}

const (
	keyAllowedHeaders = "global-allowed-response-headers"
	// maxListedHeaders keeps a finding short.
	maxListedHeaders = 5
)

// checkAllowedHeaders reports the Ingresses that ingress-nginx closes because custom-headers has a header that it does not allow.
func (p *preview) checkAllowedHeaders() {
	allowed := sets.New[string]()
	for _, c := range p.configMaps {
		allowed.Insert(listOf[string](c.Data[keyAllowedHeaders])...)
	}

	for _, i := range p.ingresses {
		if len(p.configMaps) == 0 || !hasAnnotation(i, "custom-headers") {
			continue
		}

		custom := parse.NewIngress(i, &p.options).CustomHeaders
		at := slices.IndexFunc(p.in.ConfigMaps, func(c *corev1.ConfigMap) bool { return custom != nil && configMapObject(c) == custom.ConfigMap })
		if at < 0 {
			continue
		}

		if refused := slices.DeleteFunc(slices.Sorted(maps.Keys(p.in.ConfigMaps[at].Data)), allowed.Has); len(refused) > 0 {
			message := fmt.Sprintf("ingress-nginx responds with 503 because %s lacks %s, but Holdfast has no such list",
				keyAllowedHeaders, textutil.List(refused, maxListedHeaders))
			p.resultOf(i).add(newFinding(Differs, findingSetting, message, "delete the Ingress if it must not be served").about(keyAllowedHeaders))
		}
	}
}
