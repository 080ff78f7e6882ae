package plugin

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	withCustomHeaders = "nginx.ingress.kubernetes.io/custom-headers: headers"
	withAuthHeaders   = "nginx.ingress.kubernetes.io/auth-url: 'http://web/check', nginx.ingress.kubernetes.io/auth-proxy-set-headers: headers"
)

func siteSpec(site string) string {
	return "ingressClassName: holdfast, rules: [" + Rule(site+".example", "/", "web") + "]"
}

func annotateSite(s *Tenants, site, annotations string) {
	s.PutYAML("Ingress", site+"/web", fmt.Sprintf("{metadata: {annotations: {%s}}, spec: {%s}}", annotations, siteSpec(site)))
}

func setToken(s *Tenants, token string) {
	s.PutYAML("ConfigMap", "shop/headers", "data: {X-Token: "+token+"}")
}

func sendsToken(token string) func(Files) bool {
	return func(f Files) bool { return strings.Contains(fmt.Sprintf("%s", f), `"X-Token":"`+token) }
}

func TestHeaderConfigMap_MayFollowItsIngress(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		annotateSite(s, "shop", withCustomHeaders)
		s.Restart()
		s.KeepUp("blog")
		s.ExpectDown(0, "shop")
		s.ExpectWarning("AnnotationInvalid", "ConfigMap shop/headers does not exist")

		setToken(s, "hunter2")
		s.ExpectUp(Promptly, "shop")
		s.ExpectWeakenings()

		setToken(s, "hunter3")
		s.ExpectHosts("shop.example")
		s.ExpectCauses("ConfigMap shop/headers")
		s.ExpectNoRender(func() { s.PutYAML("ConfigMap", "shop/unused", "data: {a: b}") })

		s.Remove("ConfigMap", "shop/headers")
		s.ExpectDown(Promptly, "shop")
	})
}

func TestHeaderConfigMap_SurvivesRestartAndRollback(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		annotateSite(s, "shop", withCustomHeaders+", "+withAuthHeaders)
		setToken(s, "hunter2")
		s.RollBackAfter(func() {
			s.KeepUp("shop")
			s.Restart()
			setToken(s, "hunter3")
			s.Within(Promptly, "the token is rotated", sendsToken("hunter3"))
		}, func() {})
		s.Within(0, "the earlier token is sent again", sendsToken("hunter2"))
		s.ExpectNewPodStarts()
		ExpectPreview(t, s.PreviewResume(), "The ConfigMaps that annotations name exist", "!shop/web", "!hunter")

		s.Resume()
		s.Within(0, "the token is rotated again", sendsToken("hunter3"))
		if s.StoresAsBase("hunter") {
			t.Error("the stored inputs have a header's value")
		}
	})
}

func TestHeaderConfigMap_WithoutPermissionClosesOnlyItsUsers(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		users := []string{"news", "mail", "chat", "docs", "maps"}
		s.AddSites(users...)
		for _, site := range users {
			annotateSite(s, site, withCustomHeaders)
			s.PutYAML("ConfigMap", site+"/headers", "data: {X-A: b}")
		}

		forbidden := apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("denied"))
		s.FailRequests(forbidden, func(c fakeapi.Call) bool { return c.Resource == "configmaps" })
		s.Restart()
		s.ExpectDown(0, users...)
		s.ExpectUnblocked("wiki")

		s.Server.Hooks(fakeapi.Hooks{})
		s.ExpectUp(2*time.Minute, users...)
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")

		// A new leader is not blocked either, although most of the served routes close.
		s.FailRequests(forbidden, func(c fakeapi.Call) bool { return c.Resource == "configmaps" })
		s.Restart()
		s.ExpectDown(0, users...)
		s.ExpectUnblocked("jobs")
	})
}

func TestDryRun_ShowsHeaderConfigMaps(t *testing.T) {
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		annotateSite(s, "shop", withAuthHeaders)
		setToken(s, "hunter2")
		s.Restart()

		const configMap = "{apiVersion: v1, kind: ConfigMap, metadata: {namespace: shop, name: headers}, data: {X-Token: hunter2}}"
		s.ExpectDryRun(s.DryRun(configMap, configMap), dryrun.NoChange, "")
		s.ExpectDryRun(s.DryRun(configMap, strings.Replace(configMap, "hunter2", "old", 1)), dryrun.Changes,
			"Ingress shop/web:\n  * ConfigMap shop/headers: changed")
		s.ExpectDryRun(s.DryRun(ManifestOf("Ingress", "blog/web", withCustomHeaders, siteSpec("blog")), ""), dryrun.Changes, "headers: (none) ->")
	})
}
