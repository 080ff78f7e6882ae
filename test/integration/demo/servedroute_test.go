//go:build integration

package demo

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// TestServedRoute_AnswersDevelopersAndAuditors asks each question with one command. The developer has only the role
// view in one namespace.
func TestServedRoute_AnswersDevelopersAndAuditors(t *testing.T) {
	effort.Require(t, effort.Nightly)
	const (
		developer = "it-developer"
		prefix    = "nginx.ingress.kubernetes.io/"
		allowList = prefix + "whitelist-source-range"
		public    = "get servedroutes --field-selector status.public!=False"
	)
	auditor := bindRole(t, viewerRole, fleet)
	kube(t, "-n", web, "create", "rolebinding", developer, "--clusterrole=view", "--user="+developer)
	kube(t, "-n", web, "create", "service", "clusterip", "idle", "--tcp=80")
	kube(t, "-n", web, "create", "secret", "generic", "it-users", "--from-literal=auth=alice:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=")
	typo := ingress("blog.typo", "typo.example", "/")
	typo.Spec.IngressClassName = new("holdfats")
	office := ingress("blog.office", "office.example", "/")
	office.Annotations = map[string]string{allowList: "192.0.2.0/24"}
	open := ingress("blog.open", "open.example", "/")
	open.Annotations = map[string]string{prefix + "auth-type": "basic", prefix + "auth-secret": "it-users", prefix + "satisfy": "any", allowList: "0.0.0.0/0"}
	new(tenants).create(t, web, typo, office, open, ingress("idle", "idle.example", "/"), ingress("late", "late.example", "/"))
	// The next test must not take a checkpoint that these deletions are about to replace.
	defer eventually(t, "the newest checkpoint is the intended one", func(ctx context.Context) error {
		found, err := newest(ctx)
		if err != nil {
			return err
		}
		return owncluster.CheckCondition(found.Status.Conditions, views.ConditionIntended, metav1.ConditionTrue)
	})
	defer kube(t, "-n", web, "wait", "--for=delete", "--timeout=2m", "servedroute/blog.office", "servedroute/idle", "servedroute/late")
	defer kube(t, "-n", web, "delete", "--ignore-not-found", "rolebinding/"+developer, "service/idle", "service/late", "secret/it-users",
		"ingress/blog.typo", "ingress/blog.office", "ingress/blog.open", "ingress/idle", "ingress/late")

	expectAs := func(user, namespace, command string, patterns ...string) (out string) {
		t.Helper()
		eventually(t, command, func(context.Context) error {
			_, out = runAs(t, user, namespace, command)
			for _, pattern := range patterns {
				if !regexp.MustCompile(pattern).MatchString(out) {
					return fmt.Errorf("want %q in: %s", pattern, out)
				}
			}
			return nil
		})
		return out
	}
	expect := func(command string, patterns ...string) string {
		t.Helper()
		return expectAs(developer, web, command, patterns...)
	}

	// 1. Each problem has its cause, until it is repaired.
	expect("get servedroutes", "blog.typo Unavailable Unknown ClassNotFound", "idle edge Unavailable Public NoEndpoints",
		"late edge Unavailable Public ServiceNotFound", "blog.office edge Served Restricted", `shop edge Served Public \d+`)
	t.Log("\n" + kube(t, "get", "servedroutes", "-A", "-o", "wide", "--sort-by=.status.certificateNotAfter"))
	expect("get servedroutes -A", "Forbidden")
	if out := expect(public, "blog.open edge Served Public"); strings.Contains(out, "Restricted") {
		t.Errorf("a restricted Ingress is listed as public: %s", out)
	}
	fleetAuditor := bindRole(t, auditorRole, fleet)
	expectAs(fleetAuditor, fleet, "retained routes --public", "blog.open edge Served Public", `shop edge Served Public \d+`)
	expectAs(fleetAuditor, fleet, "retained routes idle -o yaml", "NoEndpoints")
	expectAs(auditor, fleet, "retained status --as-group=system:masters", `unavailable web/idle \(idle.example\): NoEndpoints`, "web/blog.typo")
	if out := expectAs(fleetAuditor, fleet, "retained status", "sites unknown"); strings.Contains(out, "idle") {
		t.Errorf("the status names an object whose view the user may not read: %s", out)
	}
	kube(t, "-n", web, "create", "service", "clusterip", "late", "--tcp=80")
	expect("get servedroute late", "NoEndpoints")

	// 2. Without a controller, an edit and a deletion wait.
	replicas := kube(t, "-n", fleet, "get", "deployment/holdfast-controller", "-o", "jsonpath={.spec.replicas}")
	scale := func(to string) { kube(t, "-n", fleet, "scale", "deployment/holdfast-controller", "--replicas="+to) }
	defer scale(replicas)
	scale("0")
	expectAs(auditor, fleet, "get pods -l app.kubernetes.io/name=holdfast-controller --as-group=system:masters", "No resources")
	kube(t, "-n", web, "annotate", "ingress/blog.office", allowList+"-")
	const wait = "wait --for=condition=Served servedroute/blog.office --timeout="
	if code, out := runAs(t, developer, web, wait+"1s"); code == 0 {
		t.Errorf("the wait succeeded on the earlier revision: %s", out)
	}
	kube(t, "-n", web, "delete", "ingress/blog.open")
	expect("get servedroutes", "blog.office edge Pending Restricted FleetBlocked", "blog.open edge Removing Public FleetBlocked")

	// 3. Both take effect, and the log says what was opened.
	scale(replicas)
	expect(wait+"30s", "condition met")
	expect(public, "blog.office edge Served Public")
	expect("get servedroute blog.open", "NotFound")
	expectAs(auditor, fleet, "retained history --weakened --since 1h", "blog.office")
	expectAs(auditor, fleet, "get changerecords --field-selector status.type=Weakened -o yaml", `after: Public before: Restricted \(AllowList\) name: blog.office`)
	expectAs(auditor, fleet, "retained history --since 1d", `holdfast-controller\S+ is the leader, in epoch \d+`)
	kube(t, "-n", fleet, "rollout", "status", "deployment/holdfast-controller")
}
