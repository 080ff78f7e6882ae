package preview

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// This file handles the ConfigMaps that custom-headers and auth-proxy-set-headers name.

// readHeaderConfigMaps reads the ConfigMaps among the dependencies. It returns those that it has read or found not to exist.
// It skips the rest of a namespace after a denial.
func readHeaderConfigMaps(
	ctx context.Context, c *source.Cluster, request *Request, dependencies []routes.Dependency, in *Input,
) (sets.Set[model.Object], error) {
	lookedUp := sets.New[model.Object]()
	for _, configMap := range in.ConfigMaps {
		lookedUp.Insert(configMapObject(configMap))
	}

	denied := sets.New[string]()
	for _, d := range dependencies {
		forOtherNamespace := request.Namespace != "" && d.Namespace != request.Namespace
		if !d.HasHeaders || forOtherNamespace || lookedUp.Has(d.Object) || denied.Has(d.Namespace) {
			continue
		}

		err := getInto(ctx, c, "configmaps", d.Object, &in.ConfigMaps)
		if err == nil {
			lookedUp.Insert(d.Object)
			continue
		}

		denied.Insert(d.Namespace)
		if err := skipForbidden(in, err, "the ConfigMaps with headers in namespace "+d.Namespace); err != nil {
			return nil, err
		}
	}
	return lookedUp, nil
}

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
