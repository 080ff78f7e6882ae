//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// requestRules returns a Helm flag that adds rules to the built-in template.
func requestRules(rules string) string {
	return fmt.Sprintf(`--set-json={"spec": {"ingress": {"requestRules": %q}}}`, rules)
}

// TestHelm_WaitsForTheTemplate checks that Helm's exit code says whether the template is in use. Each
// step builds on the previous one.
func TestHelm_WaitsForTheTemplate(t *testing.T) {
	effort.Require(t, effort.Nightly)
	requireHelm(t)
	emptyCluster(t)
	before := listAllObjects(t)
	kube(t, "apply", "-k", "../../../manifests/overlays/demo/web")
	const (
		template  = "haproxytemplateconfig/edge"
		noProxies = "--set=proxy.replicaCount=0"
		// A timeout has a different message.
		rejected = "the controller rejected it: "
	)
	upgrade := []string{"upgrade", "--install", "holdfast", chart, "--namespace", system, "--create-namespace", smallFleet, noValidation, noRedirect}
	succeeds := func(what string, flags ...string) {
		t.Helper()
		began := time.Now()
		helm(t, slices.Concat(upgrade, flags)...)
		t.Logf("%s: succeeded after %.0f s", what, time.Since(began).Seconds())
		kube(t, "-n", edge, "wait", template, "--for=condition=Ready", "--timeout=0")
	}
	fails := func(what, reason string, flags ...string) {
		t.Helper()
		began := time.Now()
		checkHelmFails(t, rejected+reason, slices.Concat(upgrade, flags)...)
		t.Logf("%s: failed after %.0f s", what, time.Since(began).Seconds())
	}
	// servesNow does not retry, because Helm has waited.
	servesNow := func(want string) {
		t.Helper()
		if err := checkResponse(t.Context(), edge, "shop.example", want); err != nil {
			t.Errorf("requesting the site, want %q: %v", want, err)
		}
	}
	respondWith := func(text string) string {
		return "http-request return status 200 content-type text/plain string " + text + " if { hdr(host) shop.example }"
	}
	typo := requestRules("timeout sever 5s")

	// 1. The first installation is rejected. With --wait, Helm would time out on the proxies instead.
	fails("a first installation with a typo", "CheckFailed", typo)
	succeeds("the first valid template, without proxies", "--wait", noProxies)
	succeeds("adding a proxy", "--wait")
	servesNow("shop says hello")

	// 2. A rejected upgrade changes nothing for clients, and can be rolled back.
	fails("a typo", "CheckFailed", "--wait", typo)
	servesNow("shop says hello")
	helm(t, "rollback", "holdfast", "--namespace", system, "--wait")
	kube(t, "-n", edge, "wait", template, "--for=condition=Ready", "--timeout=0")

	// 3. A tenant's held Ingress does not fail an upgrade.
	const tenantRules = `{{ range resources "ingresses" }}{{ with dig "metadata" "annotations" "level" "" . }}
    http-request set-log-level {{ quote . }} if FALSE{{ end }}{{ end }}`
	succeeds("a valid change", "--wait", requestRules(respondWith("first")+tenantRules))
	servesNow("first")
	kube(t, "-n", "web", "annotate", "ingress/blog", "level=invalid")
	kube(t, "-n", edge, "wait", template, "--for=condition=InputsAccepted=False", "--timeout=1m")
	succeeds("a change beside a held Ingress", "--wait", requestRules(respondWith("second")+tenantRules))
	servesNow("second")
	kube(t, "-n", edge, "wait", template, "--for=condition=InputsAccepted=False", "--timeout=0")

	// 4. Only the verdict of the new controller counts. A flag stands in for a new release.
	const newController = "--set=controller.extraArgs={--allow-unsafe-directives}"
	unsafeRule := requestRules(respondWith("third") + " !{ src -f /dev/null }")
	fails("an unsafe rule with the old controller", "CheckFailed", "--wait", unsafeRule)
	succeeds("an unsafe rule with the new controller", "--wait", unsafeRule, newController)
	servesNow("third")
	fails("a controller that rejects the Ready template", "CheckFailed", unsafeRule)

	// 5. A fleet that is scaled to zero gets both verdicts too.
	succeeds("removing the proxy", "--wait", noProxies)
	eventually(t, "the proxy is gone", settleTimeout, func(ctx context.Context) error {
		pods, err := tryKube(ctx, "-n", edge, "get", "pods", "-l", "app.kubernetes.io/name=holdfast-proxy", "-o", "name")
		if pods != "" {
			return fmt.Errorf("found %s", pods)
		}
		return err
	})
	fails("a typo without proxies", "CheckFailed", "--wait", noProxies, typo)
	succeeds("a valid change without proxies", "--wait", noProxies, requestRules(respondWith("fourth")))

	helm(t, "uninstall", "holdfast", "--namespace", system)
	kube(t, "delete", "--timeout=3m", "namespace", system, logNamespace, edge, "web")
	kube(t, "delete", "--ignore-not-found", "-k", "../../../manifests/base/crd")
	awaitNoLeftovers(t, before)
}
