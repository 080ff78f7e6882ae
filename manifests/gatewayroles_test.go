package manifests

import (
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// permission is one verb of one role. Name is empty unless the rule has resourceNames.
type permission struct{ Role, Verb, Resource, Name string }

// The roles for the Gateway API.
const controller, apiserver, previewer = "controller", "apiserver", "previewer"

// A missing permission blocks a fleet or hides its routes, and a spare one breaks least privilege.
func TestGatewayRoles_MatchTheTableOfKinds(t *testing.T) {
	want := sets.New[permission]()
	allow := func(role string, resource schema.GroupResource, verbs ...string) {
		for _, verb := range verbs {
			want.Insert(permission{Role: role, Verb: verb, Resource: resource.String()})
		}
	}

	for _, kind := range model.GatewayKinds {
		resource := kind.GroupVersionResource().GroupResource()
		allow(controller, resource, "list", "watch")
		if kind.HasStatus {
			allow(controller, schema.GroupResource{Group: resource.Group, Resource: resource.Resource + "/status"}, "patch")
		}

		switch {
		case kind.Role == model.RoleRoutes:
			allow(apiserver, resource, "get", "list", "watch")
		case kind.Role == model.RoleGateways, kind.Name == model.KindClass:
			allow(apiserver, resource, "list", "watch")
		}
	}

	for _, kind := range model.InputKinds {
		resource := kind.GroupVersionResource().GroupResource()
		allow(previewer, resource, "list")
		for _, role := range []string{controller, previewer} {
			want.Insert(permission{Role: role, Verb: "get", Resource: "customresourcedefinitions.apiextensions.k8s.io", Name: resource.String()})
		}
	}

	allow(controller, schema.GroupResource{Resource: "configmaps"}, "list", "watch")
	for _, policy := range gateway.PolicyKinds {
		allow(controller, policy.GroupResource(), "list", "watch")
		allow(previewer, policy.GroupResource(), "list")
	}

	for _, dir := range []string{"components", "../charts/holdfast/templates"} {
		got := gatewayPermissions(t, os.DirFS(dir))
		for missing := range want.Difference(got) {
			t.Errorf("%s: missing permission %+v", dir, missing)
		}
		for spare := range got.Difference(want) {
			t.Errorf("%s: spare permission %+v", dir, spare)
		}
	}
}

func TestChart_RequiresOnlyMandatoryKinds(t *testing.T) {
	var required []string
	for _, kind := range model.GatewayKinds {
		if !kind.Optional {
			required = append(required, strconv.Quote(kind.Version+"/"+kind.Name))
		}
	}

	want := "{{- range list " + strings.Join(required, " ") + " }}"
	if text, err := os.ReadFile("../charts/holdfast/templates/validate.yaml"); !strings.Contains(string(text), want) {
		t.Errorf("validate.yaml lacks %s; error: %v", want, err)
	}
}

// roleText matches the name and the rules of a ClusterRole. The chart's rules have no template actions, so Helm is not needed.
var roleText = regexp.MustCompile(`(?m)^kind: ClusterRole\nmetadata:\n  name: (.*)\n(?:  .*\n)*rules:\n((?:(?:- |  |#).*\n)+)`)

// gatewayPermissions returns the permissions of all ClusterRoles that mention the Gateway API.
func gatewayPermissions(t *testing.T, files fs.FS) sets.Set[permission] {
	t.Helper()
	found := sets.New[permission]()
	err := fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		text, err := fs.ReadFile(files, path)
		for _, match := range roleText.FindAllStringSubmatch(string(text), -1) {
			if name, rules := match[1], match[2]; strings.Contains(rules, model.GatewayGroup) {
				found.Insert(permissionsOf(t, name, rules)...)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func permissionsOf(t *testing.T, roleName, text string) (all []permission) {
	t.Helper()
	var rules []rbacv1.PolicyRule
	if err := yaml.UnmarshalStrict([]byte(text), &rules); err != nil {
		t.Fatalf("rules of %s: %v", roleName, err)
	}

	role := controller // the chart computes that role's name
	for _, other := range []string{apiserver, previewer} {
		if strings.Contains(roleName, other) {
			role = other
		}
	}

	for _, rule := range rules {
		if len(rule.ResourceNames) == 0 {
			rule.ResourceNames = []string{""}
		}

		for _, resource := range rule.Resources {
			qualified := schema.GroupResource{Group: strings.Join(rule.APIGroups, ","), Resource: resource}.String()
			for _, verb := range rule.Verbs {
				for _, name := range rule.ResourceNames {
					all = append(all, permission{Role: role, Verb: verb, Resource: qualified, Name: name})
				}
			}
		}
	}
	return all
}
