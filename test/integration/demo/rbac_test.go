//go:build integration

package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const changeLogNamespace = "holdfast-log"

// permission is a verb on a resource in a namespace.
type permission struct {
	verb, group, resource, namespace string
}

// isAllowed asks kube-apiserver's authorizer whether the user has the permission.
func isAllowed(ctx context.Context, client kubernetes.Interface, user string, r permission) (bool, error) {
	resource, subresource, _ := strings.Cut(r.resource, "/")
	review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User: user, Groups: []string{"system:authenticated"},
		ResourceAttributes: &authorizationv1.ResourceAttributes{
			Verb: r.verb, Group: r.group, Resource: resource, Subresource: subresource, Namespace: r.namespace,
		},
	}}
	result, err := client.AuthorizationV1().SubjectAccessReviews().Create(ctx, review, metav1.CreateOptions{})
	if err != nil {
		return false, err
	}
	return result.Status.Allowed, nil
}

// wantPermissions returns an error unless each permission is allowed or denied as in want.
func wantPermissions(ctx context.Context, client kubernetes.Interface, user string, want map[permission]bool) error {
	var wrong []string
	for r, allowed := range want {
		got, err := isAllowed(ctx, client, user, r)
		if err != nil {
			return err
		}
		if got != allowed {
			wrong = append(wrong, fmt.Sprintf("%s may %s %s of group %q in %s: %t, want %t", user, r.verb, r.resource, r.group, r.namespace, got, allowed))
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	slices.Sort(wrong)
	return errors.New(strings.Join(wrong, "; "))
}

// TestRBAC_BuiltInRolesGrantViewsButNotConfig checks that the built-in roles can read the views of
// a namespace. Reading a configuration needs a separate role, which even admin does not include.
func TestRBAC_BuiltInRolesGrantViewsButNotConfig(t *testing.T) {
	client := kubernetes.NewForConfigOrDie(realConfig(t))
	for role, reads := range map[string]bool{"view": false, "edit": false, "admin": false, "retained-config-reader": true} {
		user := "it-" + role
		kube(t, "-n", fleet, "create", "rolebinding", user, "--clusterrole="+role, "--user="+user)
		defer kube(t, "-n", fleet, "delete", "rolebinding", user)
		want := map[permission]bool{
			{"get", views.GroupName, "changerecords/config", fleet}:        reads,
			{"get", views.GroupName, "changerecords/content", fleet}:       reads,
			{"get", views.GroupName, "deploymentintents/publickey", fleet}: true,
			{"get", views.GroupName, "retainedcheckpoints/files", fleet}:   true,
			{"get", views.GroupName, "servedroutes/history", fleet}:        true,
			{"get", views.GroupName, "servedroutes/history", web}:          false,
			// The role is bound in the fleet's namespace, so this shows that it never grants the signing key's kind.
			{"get", "", "podtemplates", fleet}:                            false,
			{"list", "", "podtemplates", fleet}:                           false,
			{"get", "", "secrets", changeLogNamespace}:                    false,
			{"get", views.GroupName, "retainedcheckpoints/config", fleet}: reads,
			{"get", views.GroupName, "retainedcheckpoints/config", web}:   false,
			{"list", views.GroupName, "retainedcheckpoints", web}:         false,
		}
		for _, resource := range []string{"retainedcheckpoints", "deploymentintents", "servedroutes", "changerecords"} {
			for _, verb := range []string{"get", "list", "watch"} {
				want[permission{verb, views.GroupName, resource, fleet}] = true
			}
		}
		// Role aggregation and the new binding take a moment. Use the test's context, so that a
		// timeout reports the last real result instead of a canceled request.
		eventually(t, role+" grants the expected permissions", func(context.Context) error { return wantPermissions(t.Context(), client, user, want) })

		path := "/apis/retained.haproxy-haptic.org/v1alpha1/namespaces/" + fleet + "/retainedcheckpoints/" + mustNewest(t).Name + "/config"
		out, err := tryKube(t.Context(), "get", "--raw", path, "--as="+user)
		if refused := err != nil && strings.Contains(strings.ToLower(err.Error()), "forbidden"); refused == reads || reads && !strings.Contains(out, "frontend") {
			t.Errorf("%s reading a configuration: error %v, %d bytes; want allowed=%t", user, err, len(out), reads)
		}
		kube(t, "-n", fleet, "get", "retainedcheckpoints,deploymentintents", "--as="+user)
	}
}

// TestRBAC_ServiceAccountsHaveLeastPrivilege checks what an attacker could do with each of our
// ServiceAccounts.
func TestRBAC_ServiceAccountsHaveLeastPrivilege(t *testing.T) {
	client := kubernetes.NewForConfigOrDie(realConfig(t))
	account := func(namespace, name string) string { return "system:serviceaccount:" + namespace + ":" + name }
	for user, want := range map[string]map[permission]bool{
		account(fleet, "holdfast-controller"): {
			{"get", "", "secrets", changeLogNamespace}:                        false,
			{"get", "", "podtemplates", changeLogNamespace}:                   false,
			{"create", "", "secrets", changeLogNamespace}:                     false,
			{"update", "", "secrets", fleet}:                                  true,
			{"update", "", "secrets", web}:                                    false,
			{"get", "", "secrets", system}:                                    false,
			{"get", "", "secrets", "kube-system"}:                             false,
			{"create", "", "pods", fleet}:                                     false,
			{"update", "haproxy-haptic.org", "haproxytemplateconfigs", fleet}: false,
			{"update", "haproxy-haptic.org", "haproxycfgs", web}:              false,
			{"update", "coordination.k8s.io", "leases", "kube-system"}:        false,
			{"create", "rbac.authorization.k8s.io", "rolebindings", fleet}:    false,
		},
		account(fleet, "holdfast-recovery"): {
			{"watch", "", "services", web}:                                           true,
			{"watch", "discovery.k8s.io", "endpointslices", web}:                     true,
			{"list", "", "secrets", web}:                                             false,
			{"list", "networking.k8s.io", "ingresses", web}:                          false,
			{"create", "", "secrets", fleet}:                                         false,
			{"update", "", "secrets", fleet}:                                         false,
			{"update", "haproxy-haptic.org", "haproxycfgs", fleet}:                   false,
			{"update", "haproxy-haptic.org", "haproxytemplateconfigs/status", fleet}: false,
			{"delete", "coordination.k8s.io", "leases", fleet}:                       false,
		},
		account(fleet, "holdfast-proxy"): {
			{"get", "", "secrets", fleet}: false, {"get", "", "pods", fleet}: false, {"list", views.GroupName, "retainedcheckpoints", fleet}: false,
		},
		account(system, "holdfast-apiserver"): {
			{"create", "", "secrets", changeLogNamespace}:          true,
			{"create", "", "pods", changeLogNamespace}:             false,
			{"get", "", "namespaces", fleet}:                       true,
			{"get", "", "namespaces", web}:                         false,
			{"watch", "", "pods", fleet}:                           true,
			{"watch", "", "events", fleet}:                         true,
			{"list", "", "pods", web}:                              false,
			{"list", "", "events", web}:                            false,
			{"get", "", "pods/log", fleet}:                         false,
			{"delete", "", "pods", fleet}:                          false,
			{"create", "", "events", fleet}:                        false,
			{"get", "", "secrets", fleet}:                          true,
			{"get", "", "secrets", web}:                            false,
			{"get", "", "secrets", system}:                         false,
			{"update", "", "secrets", fleet}:                       false,
			{"update", "haproxy-haptic.org", "haproxycfgs", fleet}: false,
			{"delete", "haproxy-haptic.org", "haproxycfgs", fleet}: false,
			{"update", "coordination.k8s.io", "leases", fleet}:     false,
		},
		account(fleet, "holdfast-fleet-issuer"): {
			{"list", "", "secrets", fleet}: false, {"create", "", "secrets", fleet}: false, {"get", "", "pods", fleet}: false,
		},
	} {
		if err := wantPermissions(t.Context(), client, user, want); err != nil {
			t.Error(err)
		}
	}
}
