package build

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestCapacity_CountsPassthrough(t *testing.T) {
	const limit = 128 << 10
	fill := func(listed string, strict bool) (*BuiltOutput, Usage) {
		f := newFiller(t, limit)
		config := &v1alpha1.IngressConfig{Tenants: v1alpha1.IngressTenants{PassthroughNamespaces: []string{listed}}}
		config.Limits.Namespaces = map[string]v1alpha1.NamespaceLimits{"*": {}}
		spec := must(library.Expand(&v1alpha1.HAProxyTemplateConfigSpec{Ingress: config}, "edge"))
		spec.Controller = f.template.Spec.Controller
		f.template.Spec = *spec
		f.setStrict(strict)

		return f.fill(func(n int) application {
			name := "x" + strings.ToLower(model.Digest(fmt.Sprint(n))+model.Digest(fmt.Sprint(-n-1)))
			return application{
				namespace: "a", name: name, hosts: []string{name + ".example"}, paths: []string{"/"}, services: []string{name},
				annotations: map[string]string{"ssl-passthrough": "true"},
			}
		})
	}

	for _, strict := range []bool{false, true} {
		output, usage := fill("a", strict)
		if decrypting, _ := fill("b", strict); len(decrypting.Routes.Served) <= len(output.Routes.Served) {
			t.Errorf("strict = %t: %d hosts fit with passthrough, and only %d without it", strict, len(output.Routes.Served), len(decrypting.Routes.Served))
		}

		counted := output.Routes.Usage
		o := output.Prepared.Output
		if got := len(o.Plan.Maps[rows.PassthroughMap].Entries); got == 0 || got != len(output.Routes.Served) {
			t.Fatalf("strict = %t: %d of %d hosts pass through", strict, got, len(output.Routes.Served))
		}
		if usage.Measured > counted.Fullness(admit.Capacity{StoredBytes: limit}) || len(o.PlanJSON) > counted.PlanBytes+8<<10 {
			t.Errorf("strict = %t: the output takes %.2f of the fleet with a plan of %d bytes, but %.2f and %d were counted",
				strict, usage.Measured, len(o.PlanJSON), counted.Fullness(admit.Capacity{StoredBytes: limit}), counted.PlanBytes)
		}
	}
}
