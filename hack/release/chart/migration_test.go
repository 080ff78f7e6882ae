package chart

import (
	"os"
	"strings"
	"testing"
)

func TestChart_RunsBesideIngressNginxWithDocumentedValues(t *testing.T) {
	page, err := os.ReadFile("../../../docs/tasks/migrate-from-ingress-nginx.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Run both controllers\n")
	_, values, _ := strings.Cut(section, "```yaml\n")
	values, _, _ = strings.Cut(values, "```")
	all := render(t, values)
	check(t, all, map[string]string{template + settings + "class": "nginx", template + settings + "publish.service": `{name: ""}`})
	for key := range all {
		if strings.Contains(key, "nginx") {
			t.Errorf("the chart creates %s, which belongs to ingress-nginx", key)
		}
	}
}

func TestChart_AcceptsValuesOfPreview(t *testing.T) {
	values, err := os.ReadFile("../../../cmd/kubectl-retained/testdata/estate.values.golden")
	if err != nil {
		t.Fatal(err)
	}

	check(t, render(t, string(values)), map[string]string{
		template + settings + "class":                                "nginx",
		template + settings + "publish.service":                      `{name: ""}`,
		template + settings + "defaults.annotations.proxy-body-size": "1m",
		template + settings + "tenants.hostOwners":                   "{shop.example.com: shop}",
		"Service/edge/proxy spec.externalTrafficPolicy":              "Local",
	})
}
