//go:build integration

package outages

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// namedScenario is a row of the suite. Its function causes an outage, checks what must still work,
// and returns the repair. The suite itself sends the traffic, verifies the repair and cleans up.
type namedScenario struct {
	name string
	play func(*scenario) (repair func())
	// verdict is what a viewer must see before the repair.
	verdict verdict
	level   effort.Level
}

func (n namedScenario) playAndCheckVerdict(s *scenario) (repair func()) {
	repair = n.play(s)
	s.shownVerdict = s.awaitVerdict(n.verdict)
	return repair
}

// scenarios lists the scenarios that need no real kubelets, and therefore also run in the
// development cluster. A comment describes an outage, and then its result.
var scenarios = []namedScenario{
	// The template has a typo, and the controllers restart. All routes stay.
	{"TypoAndRestarts", typoAndRestarts, templateRejected, effort.PullRequest},
	{"TemplateErrorAndRollout", templateErrorAndRollout, templateRejected, effort.Nightly},
	// The default certificate is deleted. Only the hosts that use it are affected.
	{"DefaultCertificateDeleted", defaultCertificateDeleted, fleetReady, effort.Nightly},
	// A tenant adds invalid or oversized objects, or deletes a required ConfigMap. Only that tenant is affected. This also
	// describes OversizedObjectsBetweenLeaders and RequiredConfigMapDeleted.
	{"BadObjectsAmongMany", badObjectsAmongMany, fleetReady, effort.PullRequest},
	{"OversizedObjectsBetweenLeaders", oversizedObjectsBetweenLeaders, fleetReady, effort.Nightly},
	{"RejectedRenewalAndRestart", rejectedRenewalAndRestart, fleetReady, effort.PullRequest},
	{"RequiredConfigMapDeleted", requiredConfigMapDeleted, fleetReady, effort.Nightly},
	// The template is deleted and recreated. The proxies keep serving, and the new template takes them over.
	{"TemplateRecreated", templateRecreated, noView, effort.Nightly},
	// A valid template breaks the readiness path, or moves the status port or the HTTPS port. Only the canary pod is affected,
	// until it is restored. This also describes StatusPortReplaced and HTTPSPortMoved.
	{"ReadinessPathRenamed", readinessPathRenamed, templateRejected, effort.Nightly},
	{"StatusPortReplaced", statusPortReplaced, templateRejected, effort.Nightly},
	{"StatusPortMovedInSteps", statusPortMovedInSteps, fleetReady, effort.Nightly},
	{"HTTPSPortMoved", httpsPortMoved, templateRejected, effort.Nightly},
	{"GoodTemplateChange", goodTemplateChange, fleetReady, effort.Nightly},
	// A rule, a redirect, a default allow list or a default auth-url locks all visitors out. Two proxies fail requests for
	// about five seconds each, one after the other. The template is then rejected. This also describes LockoutByAllowList,
	// LockoutByAuthURL and LockoutByRedirect.
	{"LockoutByRule", lockoutByRule, templateRejected, effort.Nightly},
	{"LockoutByAllowList", lockoutByAllowList, templateRejected, effort.Nightly},
	{"LockoutByAuthURL", lockoutByAuthURL, templateRejected, effort.Nightly},
	{"LockoutByRedirect", lockoutByRedirect, templateRejected, effort.Nightly},
	// Twenty harmless templates arrive while a scanner runs and two applications fail. Each passes its first canary.
	{"HarmlessChangesAmidErrors", harmlessChangesAmidErrors, fleetReady, effort.Nightly},
	// A harmless template arrives while responses take eight seconds, or just after the busiest site was redirected. It passes
	// its canary. This also describes HarmlessChangeWithRedirect.
	{"HarmlessChangeOfSlowFleet", harmlessChangeOfSlowFleet, fleetReady, effort.Nightly},
	{"HarmlessChangeWithRedirect", harmlessChangeWithRedirect, fleetReady, effort.Nightly},
	// The fleet is rolled back while a canary observes traffic. The rollback does not wait.
	{"RollbackDuringObservation", rollbackDuringObservation, fleetPinned, effort.Nightly},
	{"BadObjectsKeepChanging", badObjectsKeepChanging, fleetReady, effort.Nightly},
	// A required HTTP resource is unreachable, and the controllers restart. Its stored content is used.
	{"HTTPResourceUnreachable", httpResourceUnreachable, fleetReady, effort.PullRequest},
	// The stored inputs are lost while the template is broken. All routes stay, and edits wait. This also describes
	// InputSecretsMissing.
	{"InputSecretsDamaged", inputSecretsDamaged, fleetFrozen, effort.Nightly},
	{"InputSecretsMissing", inputSecretsMissing, fleetFrozen, effort.Nightly},
	// Nothing can be rendered, and the leader crashes. New proxies start from the checkpoint.
	{"RenderBlockedAfterCrash", renderBlockedAfterCrash, fleetFrozen, effort.Quick},
	{"RenderBlockedAfterRestart", renderBlockedAfterRestart, fleetFrozen, effort.Nightly},
	{"RenderBlockedWithStuckProxy", renderBlockedWithStuckProxy, fleetFrozen, effort.Nightly},
	// A proxy starts from the checkpoint, and the controllers and its agent then stop. It enforces source lists,
	// authentication, client certificates and rate limits.
	{"ProtectionsAfterRecovery", protectionsAfterRecovery, fleetFrozen, effort.Nightly},
	// Sites that use ingress-nginx's annotations and snippets are deleted. A rollback restores them, also in a new proxy.
	{"MigratedSitesAfterRollback", migratedSitesAfterRollback, fleetPinned, effort.Nightly},
	{"ExpansionAndBack", expansionAndBack, templateRejected, effort.Nightly},
	// Both controllers crash in a loop, or are scaled to zero. The recovery controller sends endpoints and starts new proxies.
	// This also describes NoControllerRuns.
	{"ControllersCrashInLoop", controllersCrashInLoop, fleetReady, effort.Nightly},
	{"NoControllerRuns", noControllerRuns, fleetReady, effort.Nightly},
	{"ControllersKilledAfterChange", controllersKilledAfterChange, fleetReady, effort.Nightly},
	// Both controllers are killed when the first proxy enforces a new allow list. A new proxy enforces it too.
	{"ControllersKilledDuringChange", controllersKilledDuringChange, fleetReady, effort.Nightly},
	// Both controllers are killed during a change that has no checkpoint and has missed one proxy. A new proxy starts from the
	// delta. The missed proxy follows when the controllers return.
	{"ControllersKilledWithPodBehind", controllersKilledWithPodBehind, fleetReady, effort.Nightly},
	// All Ingresses are deleted, and 30 changes follow within a minute. The sites fail until a rollback serves them with their
	// certificates. New proxies start.
	{"RollbackAfterPrune", rollbackAfterPrune, fleetPinned, effort.Nightly},
	// A valid template denies one site, and passes its canary. The site fails until a rollback. No request fails afterwards,
	// through a restart, the repair and resuming.
	{"RollbackOfValidTemplate", rollbackOfValidTemplate, fleetPinned, effort.Nightly},
	// Both controllers crash before a change has a checkpoint, and its delta is deleted. New proxies start after a rollback,
	// which the recovery controller applies.
	{"RollbackWithoutControllers", rollbackWithoutControllers, fleetPinned, effort.Nightly},
	// One team's typo is held, the fleet is rolled back for another team, the controllers restart, and the fleet resumes. The
	// first team's site fails no request, and the undone edit never returns.
	{"RollbackWithHeldTypo", rollbackWithHeldTypo, fleetPinned, effort.Nightly},
	// A pause races with a new allow list. Once the path is closed, it stays closed.
	{"PauseRacesWithAllowList", pauseRacesWithAllowList, fleetPinned, effort.Nightly},
	// The pin is misspelled. Changes wait, which is reported. New proxies start.
	{"PinMisspelled", pinMisspelled, pinUnusable, effort.Nightly},
	// The controller that sends a proxy its endpoints is killed, frozen or cut off. The proxy changes to another one. A moved
	// application can fail for up to 15 seconds. This also describes SenderFrozen and SenderCutOff.
	{"SenderKilled", senderKilled, fleetReady, effort.Nightly},
	{"SenderFrozen", senderFrozen, fleetReady, effort.PullRequest},
	{"SenderCutOff", senderCutOff, fleetReady, effort.Nightly},
	// HAProxy or its agent restarts while no controller of either kind runs. The proxy keeps its last endpoints. This also
	// describes AgentRestartsWithoutSender.
	{"HAProxyRestartsWithoutSender", haproxyRestartsWithoutSender, fleetReady, effort.Nightly},
	{"AgentRestartsWithoutSender", agentRestartsWithoutSender, fleetReady, effort.Nightly},
	// An authentication server moves, and its old address admits everyone. Only the new address is asked.
	{"AuthServerMoved", authServerMoved, fleetFrozen, effort.Nightly},
	// A tenant mistypes a timeout, a port or a Service, or applies an Ingress before its renamed Service. The previous
	// revision stays, also after a restart. The ServedRoute names the mistake.
	{"TenantMistakes", tenantMistakes, fleetReady, effort.Nightly},
	{"ServiceSwitched", serviceSwitched, fleetReady, effort.Nightly},
	{"ServiceSwitchedWithOldWorkers", serviceSwitchedWithOldWorkers, fleetReady, effort.Nightly},
	{"AdminPortsAsEndpoints", adminPortsAsEndpoints, fleetReady, effort.Nightly},
	{"ThousandEndpointChanges", thousandEndpointChanges, fleetReady, effort.Nightly},
	// Ten Services hang under load, and a route is added. Their excess requests are shed. Other sites are not affected.
	{"TenServicesHang", tenServicesHang, fleetReady, effort.Nightly},
	// An Ingress passes haproxy -c, but needs a port that is in use in the proxies. The Ingress is held, and new proxies
	// start. No request fails.
	{"PortInUse", portInUse, fleetReady, effort.Nightly},
	// haproxy -c hangs on one Ingress. The Ingress is held. Other changes wait for each timeout of 30 seconds.
	{"CheckHangs", checkHangs, fleetFrozen, effort.Nightly},
	// A certificate is renewed with one that is invalid, expired or for another host. The previous certificate stays, also
	// after a restart.
	{"UnusableRenewals", unusableRenewals, fleetReady, effort.Nightly},
	// An older Ingress of another namespace names a served host. The host keeps its owner and its certificate, also after a
	// restart.
	{"HostClaimedByOlderIngress", hostClaimedByOlderIngress, fleetReady, effort.Nightly},
	{"DefaultCertificateMisspelled", defaultCertificateMisspelled, templateRejected, effort.Nightly},
	// The default certificate is overwritten with that of another domain. The routed hosts that it covered keep it, also after
	// a restart.
	{"DefaultCertificateOfOtherDomain", defaultCertificateOfOtherDomain, fleetReady, effort.Nightly},
	// A custom template that lists its servers has a typo that only large backends trigger. The listed servers go stale, which
	// is reported.
	{"TypoForLargeBackends", typoForLargeBackends, notRendering, effort.Nightly},
	// A valid template names the wrong Ingress class, and would remove all routes. The template is refused. All routes stay.
	{"ClassTypo", classTypo, templateRejected, effort.PullRequest},
	// Oversized Ingresses become active when the owner of their host is deleted. Only their tenant is affected.
	{"DormantIngressesActivated", dormantIngressesActivated, fleetReady, effort.Nightly},
	// The canary pod is lost while it tests a harmless template. Another pod tests the template.
	{"CanaryPodLost", canaryPodLost, fleetReady, effort.Nightly},
	// The URL of a deny list changes during a restart, and the new one is unreachable. The stored list stays in use.
	{"ListMovedBetweenLeaders", listMovedBetweenLeaders, fleetReady, effort.Nightly},
	{"EndpointsUnready", endpointsUnready, fleetReady, effort.Nightly},
	{"LeaseUpdatesDenied", leaseUpdatesDenied, reportMissing, effort.Nightly},
	// holdfast-auth hangs. It is restarted. Only routes with authentication fail meanwhile.
	{"AuthFrozen", authFrozen, fleetReady, effort.Nightly},
	{"ProxiesScaledToZero", proxiesScaledToZero, noReadyProxy, effort.Nightly},
	{"ProxiesCannotStart", proxiesCannotStart, noReadyProxy, effort.Nightly},
	{"GatewayWeightsShifted", gatewayWeightsShifted, fleetReady, effort.Nightly},
	{"GatewayTakesOverHost", gatewayTakesOverHost, fleetReady, effort.Nightly},
	{"GatewayWithoutControllers", gatewayWithoutControllers, fleetReady, effort.Nightly},
	// A Gateway is deleted, or a listener's hostname is mistyped. Its sites fail until a rollback. No request fails
	// afterwards, through a restart, the repair and resuming. This also describes GatewayListenerMistyped.
	{"GatewayDeleted", gatewayDeleted, fleetPinned, effort.Nightly},
	// One of two Gateways is deleted and recreated, while another namespace's Ingress names one of its hosts. That Ingress
	// does not get the host, even after a restart. The route serves it again.
	{"GatewayRecreated", gatewayRecreated, fleetReady, effort.Nightly},
	{"GatewayListenerMistyped", gatewayListenerMistyped, fleetPinned, effort.Nightly},
	// In a fleet with only HTTPRoutes, a template locks all visitors out, or denies a site that has a probe. The canary
	// rejects it, as with Ingresses.
	{"GatewayHarmfulTemplates", gatewayHarmfulTemplates, templateRejected, effort.Nightly},
	// An edit of an HTTPRoute is invalid, and the controllers restart. The previous revision stays, also in a new proxy. The
	// route's status says so.
	{"GatewayRouteEditHeld", gatewayRouteEditHeld, fleetReady, effort.Nightly},
	// A ListenerSet is deleted and recreated, and so is its Gateway, while a stranger names its host and the controllers
	// restart. The site returns to its owner. A new proxy serves it from the checkpoint, and a rollback restores it.
	{"ListenerSetRecreated", listenerSetRecreated, fleetPinned, effort.Nightly},
	// Passthrough is turned on, and an Ingress moves to a TLSRoute whose pod checks client certificates. The route is deleted
	// and restricted, the setting is removed, the proxies restart, and the controllers stop. No request to a decrypted site
	// fails. The removal check keeps the setting. Handshakes reach the pod after a rollback, and through a proxy that started from the
	// checkpoint.
	{"TLSPassthrough", tlsPassthrough, fleetReady, effort.Nightly},
	// The CA of a BackendTLSPolicy is rotated 20 times, while its pods are replaced. No request fails, and HAProxy does not
	// reload. A certificate of the removed CA is refused.
	{"BackendCARotated", backendCARotated, fleetReady, effort.Nightly},
	// Pods have a wrong CA, a wrong name, an expired certificate or no TLS. Their CA is deleted, their routes' edits are held,
	// and the controllers restart. They get no request, not even from a proxy that starts from the checkpoint. Modifying its
	// stored CA makes that checkpoint Damaged.
	{"BackendImpostors", backendImpostors, fleetReady, effort.Nightly},
	{"UnreachablePods", unreachablePods, fleetReady, effort.Nightly},
	// The CRD of GRPCRoute is deleted, or stops serving v1. If it is unused, changes continue. Otherwise its routes keep
	// working, and changes wait.
	{"GatewayOptionalCRD", gatewayOptionalCRD, fleetReady, effort.Nightly},
	{"GatewayCRDsDeleted", gatewayCRDsDeleted, fleetFrozen, effort.Nightly},
	// etcd is restored from a backup. The proxies follow the restored endpoints.
	{"EtcdRestored", etcdRestored, fleetReady, effort.Nightly},
}

// runScenarios runs the scenarios of the current level.
func (s *suite) runScenarios(t *testing.T, all []namedScenario) {
	for _, sc := range all {
		if sc.level <= effort.Current() {
			s.run(t, sc.name, sc.playAndCheckVerdict)
		}
	}
}

func TestOutages_KeepServing(t *testing.T) {
	requireMode(t, "outages")
	if *kubeContext == "" {
		applyManifests(t, shippedManifests(t))
	}
	newSuite(t).runScenarios(t, scenarios)
}

// A misspelled keyword, and its correction.
const (
	typo      = "timeout sever 5s"
	corrected = "timeout server 5s"
)

// setBackendOption makes the template print an option inside a range over the backends. An invalid
// option then fails every output except one that has no routes.
func (s *scenario) setBackendOption(option string) {
	s.t.Helper()
	s.editTemplate(s.expand, func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		before, after, found := strings.Cut(spec.HAProxyConfig.Template, "{{ backend (ingress).Backends }}")
		if !found {
			s.t.Fatal("the built-in template does not print its backends as expected")
		}
		spec.HAProxyConfig.Template = before + `{{ range (ingress).Backends }}
{{ backend (dict "name" .Name "options" "` + option + `" "service" .Reference) }}
{{ end }}` + after
	})
}

// All routes must still be served, including the endpoints of an earlier rollout. The error must be
// reported for the template, not for the Ingresses. A third revision of the template ends the outage.
func typoAndRestarts(s *scenario) (repair func()) {
	shop := s.newSite(bystander, "shop")
	s.serve(shop, s.newSite(bystander, "blog"), s.newSite(tenant, "wiki"))
	s.rollOut(shop)
	s.setBackendOption(typo)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "sever")
	for range 2 {
		s.restartControllers(nil)
		s.awaitLiveEndpoints()
	}
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "sever")
	s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionTrue)
	s.awaitEarlierRevision("template")
	return func() { s.setBackendOption(corrected) }
}

func addTemplateError(spec *v1alpha1.HAProxyTemplateConfigSpec) {
	setEntry(&spec.Maps, "typo.map", v1alpha1.Template{Template: "{{ .noSuchValue }}"})
}

// Endpoints stay live while the template cannot be rendered (kubernetes/kubernetes#109414).
func templateErrorAndRollout(s *scenario) (repair func()) {
	bank := s.newSite(bystander, "bank")
	s.serve(bank)
	s.editTemplate(addTemplateError)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "noSuchValue")
	s.rollOut(bank)
	s.awaitGauge(heldChanges)
	return s.restoreTemplate
}

// useDefaultCertificate makes the tenant's Secret "default" the default certificate.
func (s *scenario) useDefaultCertificate() {
	s.t.Helper()
	s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		spec.Ingress.TLS.DefaultCertificate = &v1alpha1.NamespacedReference{Namespace: tenant, Name: "default"}
	})
}

// Only the hosts that use the default certificate are affected (kubernetes/ingress-nginx#2204).
func defaultCertificateDeleted(s *scenario) (repair func()) {
	user := s.newSite(tenant, "user")
	user.https = true
	certificate, key := s.authority.Issue(user.host(), nil)
	s.putSecret(tenant, "default", certificate, key)
	s.useDefaultCertificate()
	s.put(ingresses, user.manifest())
	mill := s.newSite(bystander, "mill")
	s.serve(mill, s.newHTTPSSite(bystander, "vault"))
	s.await("the default certificate is served", s.served(user))

	s.remove(secrets, tenant, "default")
	s.await("the deleted certificate is no longer served", func(ctx context.Context) error {
		if s.served(user)(ctx) == nil {
			return errors.New("it is still served")
		}
		return ctx.Err()
	})
	if *chart != "" || *kubeContext == "" { // the demo has no fallback certificate
		s.await("the fallback certificate is served", func(ctx context.Context) error {
			return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
				connection, err := s.client.dial(ctx, proxy, httpsPort)
				if err != nil {
					return err
				}
				return checkFallbackCertificate(ctx, connection, user.host())
			})
		})
	}
	s.rollOut(mill)
	return func() {
		s.putSecret(tenant, "default", certificate, key)
		s.await("the default certificate is served again", s.served(user))
		s.restoreTemplate()
	}
}

// invalidSite returns a site whose Ingress makes HAProxy reject the configuration.
func invalidSite(app *application, name string) *site {
	return &site{app: app, name: name, annotations: map[string]string{logLevelAnnotation: "invalid"}}
}

// A new leader finds the 2 bad objects among 202 changed ones before it deploys anything.
func badObjectsAmongMany(s *scenario) (repair func()) {
	app := s.newApplication(s.t, tenant, "app")
	var sites []*site
	for i := range 200 {
		sites = append(sites, &site{app: app, name: fmt.Sprintf("site-%03d", i)})
	}
	s.serve(sites...)
	bad := []*site{invalidSite(app, "site-110-bad"), invalidSite(app, "site-160-bad")}
	s.restartControllers(func() {
		for _, site := range sites {
			site.annotations = map[string]string{"outages.example/edited": "true"}
		}
		// The bad objects are in the middle, both by name and by the order of the changes.
		for _, site := range slices.Concat(sites[:110], bad[:1], sites[110:160], bad[1:], sites[160:]) {
			s.put(ingresses, site.manifest())
		}
	})
	s.awaitLiveEndpoints()
	s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, bad[0].name, bad[1].name)
	s.awaitGauge(heldChanges)
	return func() {
		for _, site := range bad {
			site.annotations = nil
		}
		s.serve(bad...)
	}
}

// While no controller runs, a tenant adds two Ingresses that are too large to be stored together.
// The search ends, and spares an edited Ingress that has the same name as its Service.
func oversizedObjectsBetweenLeaders(s *scenario) (repair func()) {
	shop := s.newSite(bystander, "shop")
	evil := s.newApplication(s.t, tenant, "evil")
	s.serve(shop, s.newSite(bystander, "blog"))
	names := []string{"large-1", "large-2"}
	s.restartControllers(func() {
		shop.annotations = map[string]string{"outages.example/edited": "true"}
		s.put(ingresses, shop.manifest())
		for _, name := range names {
			// Random paths cannot be compressed much.
			paths := make([]string, 90)
			for i := range paths {
				random := make([]byte, 6000)
				_, _ = rand.Read(random) // never fails
				paths[i] = "/" + base64.RawURLEncoding.EncodeToString(random)
			}
			s.put(ingresses, (&site{app: evil, name: name}).manifest(paths...))
		}
	})
	s.rollOut(shop)
	s.awaitOnlyTenantHeld(noRoom)
	return func() {
		for _, name := range names {
			s.remove(ingresses, tenant, name)
		}
	}
}

// noRoom is a part of the message about a change that exceeds the capacity of its namespace.
const noRoom = "would exceed its limit"

func (s *scenario) awaitOnlyTenantHeld(contains ...string) {
	s.t.Helper()
	if message := s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, append(contains, tenant)...); strings.Contains(message, bystander) {
		s.t.Errorf("a bystander is blamed: %s", message)
	}
}

// The previous certificate stays, whether HAProxy or the controller rejects its successor
// (projectcontour/contour#2019).
func rejectedRenewalAndRestart(s *scenario) (repair func()) {
	weak := s.newHTTPSSite(tenant, "weak")
	mismatched := s.newHTTPSSite(tenant, "mismatched")
	s.serve(weak, mismatched)
	s.renewWithWeakKey(weak)
	certificate, _ := s.authority.Issue(mismatched.host(), nil)
	_, otherKey := s.authority.Issue(mismatched.host(), nil)
	s.putSecret(tenant, mismatched.secret, certificate, otherKey)
	s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, weak.secret, mismatched.secret)
	s.restartControllers(nil)
	s.rollOut(weak)
	s.awaitEarlierRevision(weak.secret)
	s.awaitEarlierRevision(mismatched.secret)
	return func() { s.renew(weak, mismatched) }
}

// The deletion of a ConfigMap that an Ingress needs is held, also by the next leader. Every site stays up.
func requiredConfigMapDeleted(s *scenario) (repair func()) {
	putSettings := func(namespace string) {
		s.put(configMaps, fmt.Sprintf(`{apiVersion: v1, kind: ConfigMap, metadata: {namespace: %s, name: settings}, data: {level: info}}`, namespace))
	}
	putSettings(tenant)
	putSettings(bystander)
	s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		setEntry(&spec.WatchedResources, "settings", v1alpha1.WatchedResource{APIVersion: "v1", Resources: "configmaps", Namespaces: []string{tenant, bystander}})
		addRequestRules(spec, `
{{- range resources "ingresses" }}
{{- if hasPrefix "outages-" .metadata.namespace }}
    http-request set-log-level {{ (required "no settings" (resource "settings" .metadata.namespace "settings")).data.level }} if FALSE
{{- end }}
{{- end }}`)
	})
	wiki := s.newSite(tenant, "wiki")
	shop := s.newSite(bystander, "shop")
	s.serve(shop, wiki)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionTrue)

	s.remove(configMaps, tenant, "settings")
	s.awaitOnlyTenantHeld()
	s.restartControllers(nil)
	s.awaitEarlierRevision(tenant + "/settings")
	s.rollOut(shop)
	s.serve(s.newSite(bystander, "new"))
	return func() { putSettings(tenant) }
}

// A GitOps tool prunes the template and applies it again. The new template takes over the running
// pods.
func templateRecreated(s *scenario) (repair func()) {
	shop := s.newHTTPSSite(bystander, "shop")
	s.serve(shop)
	s.deleteTemplate()
	return func() {
		s.createTemplate()
		s.rollOut(shop)
	}
}

// deleteTemplate deletes the template, and waits until the objects that it owns are gone.
func (s *scenario) deleteTemplate() {
	s.t.Helper()
	must(s.t, s.templates.Delete(s.t.Context(), templateName, metav1.DeleteOptions{}))
	s.await("the template's objects are deleted", func(ctx context.Context) error {
		stored, err := s.inputSecrets(ctx)
		if err == nil && len(stored) > 0 {
			return fmt.Errorf("%s still exists", stored[0].Name)
		}
		return err
	})
}

// createTemplate creates the template from the baseline with the given edits.
func (s *scenario) createTemplate(edits ...func(*v1alpha1.HAProxyTemplateConfigSpec)) {
	s.t.Helper()
	template := &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: templateName}, Spec: *s.baseline.DeepCopy()}
	for _, edit := range edits {
		edit(&template.Spec)
	}
	_, err := s.templates.Create(s.t.Context(), template, metav1.CreateOptions{})
	must(s.t, err)
}

// A new leader's search for invalid objects ends although those objects never stop changing.
func badObjectsKeepChanging(s *scenario) (repair func()) {
	const count, interval = 20, 50 * time.Millisecond
	app := s.newApplication(s.t, tenant, "app")
	valid := s.newSite(bystander, "valid")
	var stop func()
	s.restartControllers(func() {
		changes := 0
		change := func(ctx context.Context) {
			bad := invalidSite(app, fmt.Sprint("bad-", changes%count))
			bad.annotations[logLevelAnnotation] += strconv.Itoa(changes)
			changes++
			if err := s.apply(context.WithoutCancel(ctx), ingresses, bad.manifest()); err != nil {
				s.t.Errorf("changing a bad object: %v", err)
			}
		}
		for range count {
			change(s.t.Context())
		}
		stop = inBackground(s.t, func(ctx context.Context) { wait.NonSlidingUntilWithContext(ctx, change, interval) })
		s.put(ingresses, valid.manifest())
	})
	s.keepServing(valid)
	s.rollOut(valid)
	s.serve(s.newSite(bystander, "new"))
	s.awaitOnlyTenantHeld()
	return func() {
		stop()
		for i := range count {
			s.remove(ingresses, tenant, fmt.Sprint("bad-", i))
		}
	}
}

// A new leader that cannot fetch a critical HTTP resource renders with the stored content.
func httpResourceUnreachable(s *scenario) (repair func()) {
	s.switchHTTPResource("on")
	s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) { s.addHTTPResource(spec, nil) })
	shop := s.newSite(bystander, "shop")
	s.serve(shop, &site{app: shop.app, name: "guarded", deniedPath: "/denied"})
	s.restartControllers(func() { s.switchHTTPResource("off") })
	s.rollOut(shop)
	s.serve(s.newSite(bystander, "new"))
	s.awaitEarlierRevision("denied")
	s.awaitGauge(heldChanges)
	return func() { s.switchHTTPResource("on") }
}

func (s *scenario) inputSecrets(ctx context.Context) ([]corev1.Secret, error) {
	list, err := s.core.Secrets(fleetNamespace).List(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelInputsFor})
	if err != nil {
		return nil, err
	}
	return list.Items, nil
}

func inputSecretsMissing(s *scenario) (repair func()) {
	return s.loseInputSecrets(func(*corev1.Secret) {})
}

func inputSecretsDamaged(s *scenario) (repair func()) {
	// The Secrets with the stored inputs are immutable, so this scenario damages them by recreating
	// them.
	return s.loseInputSecrets(func(deleted *corev1.Secret) {
		for _, value := range deleted.Data {
			value[len(value)/2] ^= 0xff
		}
		deleted.UID = ""
		deleted.ResourceVersion = ""
		_, err := s.core.Secrets(fleetNamespace).Create(s.t.Context(), deleted, metav1.CreateOptions{})
		must(s.t, err)
	})
}

// loseInputSecrets deletes the stored inputs while the template and a certificate depend on them,
// and calls replace for each Secret. The next leader must report the loss and remove no route.
func (s *scenario) loseInputSecrets(replace func(deleted *corev1.Secret)) (repair func()) {
	kiosk := s.newHTTPSSite(tenant, "kiosk")
	s.serve(kiosk, s.newSite(bystander, "shop"))
	s.renewWithWeakKey(kiosk)
	s.setBackendOption(typo)
	s.awaitEarlierRevision("template")
	s.awaitEarlierRevision(kiosk.secret)
	s.restartControllers(func() {
		stored, err := s.inputSecrets(s.t.Context())
		must(s.t, err)
		for i := range stored {
			s.remove(secrets, fleetNamespace, stored[i].Name)
			replace(&stored[i])
		}
	})
	s.awaitCondition(v1alpha1.ConditionInputsStored, metav1.ConditionFalse, "Secret")
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse)
	s.awaitGauge(renderBlocked)
	return func() {
		s.restoreTemplate()
		s.renew(kiosk)
	}
}

// The leader crashes, and its successor cannot render. An application moves, and a new proxy starts with its
// new endpoint.
func renderBlockedAfterCrash(s *scenario) (repair func()) {
	s.dependOnHTTPResource()
	s.switchHTTPResource("off")
	s.killControllers()
	s.moveApplication()
	s.addProxy()
	return func() { s.switchHTTPResource("on") }
}

// A leader that stops gracefully stores its newest route, although the template has an error.
func renderBlockedAfterRestart(s *scenario) (repair func()) {
	s.dependOnHTTPResource()
	s.editTemplate(s.unretainedHTTPResource, addTemplateError)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "noSuchValue")
	s.switchHTTPResource("off")
	s.serve(s.newSite(bystander, "new"))
	s.restartControllers(nil)
	s.awaitGauge(renderBlocked)
	s.moveApplication()
	s.addProxy()
	return func() {
		s.switchHTTPResource("on")
		s.editTemplate(s.unretainedHTTPResource)
	}
}

// A proxy pod whose image cannot be pulled does not keep other pods from starting.
func renderBlockedWithStuckProxy(s *scenario) (repair func()) {
	s.dependOnHTTPResource()
	remove := s.addStuckProxy()
	s.restartControllers(func() { s.switchHTTPResource("off") })
	s.addProxy()
	remove()
	return func() { s.switchHTTPResource("on") }
}
