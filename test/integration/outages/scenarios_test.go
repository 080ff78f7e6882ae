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
)

// namedScenario is a row of the suite. Its function causes an outage, checks what must still work,
// and returns the repair. The suite itself sends the traffic, verifies the repair and cleans up.
type namedScenario struct {
	name string
	play func(*scenario) (repair func())
	// verdict is what a viewer must see before the repair.
	verdict verdict
}

func (n namedScenario) playAndCheckVerdict(s *scenario) (repair func()) {
	repair = n.play(s)
	s.shownVerdict = s.awaitVerdict(n.verdict)
	return repair
}

// scenarios lists the scenarios that need no real kubelets, and therefore also run in the
// development cluster.
var scenarios = []namedScenario{
	{"TypoAndRestarts", typoAndRestarts, templateRejected},
	{"TemplateErrorAndRollout", templateErrorAndRollout, templateRejected},
	{"DefaultCertificateDeleted", defaultCertificateDeleted, fleetReady},
	{"BadObjectsAmongMany", badObjectsAmongMany, fleetReady},
	{"OversizedObjectsBetweenLeaders", oversizedObjectsBetweenLeaders, fleetReady},
	{"RejectedRenewalAndRestart", rejectedRenewalAndRestart, fleetReady},
	{"RequiredConfigMapDeleted", requiredConfigMapDeleted, fleetReady},
	{"TemplateRecreated", templateRecreated, noView},
	{"ReadinessPathRenamed", readinessPathRenamed, templateRejected},
	{"StatusPortReplaced", statusPortReplaced, templateRejected},
	{"StatusPortMovedInSteps", statusPortMovedInSteps, fleetReady},
	{"HTTPSPortMoved", httpsPortMoved, templateRejected},
	{"GoodTemplateChange", goodTemplateChange, fleetReady},
	{"LockoutByRule", lockoutByRule, templateRejected},
	{"LockoutByAllowList", lockoutByAllowList, templateRejected},
	{"LockoutByAuthURL", lockoutByAuthURL, templateRejected},
	{"LockoutByRedirect", lockoutByRedirect, templateRejected},
	{"HarmlessChangesAmidErrors", harmlessChangesAmidErrors, fleetReady},
	{"HarmlessChangeOfSlowFleet", harmlessChangeOfSlowFleet, fleetReady},
	{"HarmlessChangeWithRedirect", harmlessChangeWithRedirect, fleetReady},
	{"RollbackDuringObservation", rollbackDuringObservation, fleetPinned},
	{"BadObjectsKeepChanging", badObjectsKeepChanging, fleetReady},
	{"HTTPResourceUnreachable", httpResourceUnreachable, fleetReady},
	{"InputSecretsDamaged", inputSecretsDamaged, fleetFrozen},
	{"InputSecretsMissing", inputSecretsMissing, fleetFrozen},
	{"RenderBlockedAfterCrash", renderBlockedAfterCrash, fleetFrozen},
	{"RenderBlockedAfterRestart", renderBlockedAfterRestart, fleetFrozen},
	{"RenderBlockedWithStuckProxy", renderBlockedWithStuckProxy, fleetFrozen},
	{"ProtectionsAfterRecovery", protectionsAfterRecovery, fleetFrozen},
	{"ExpansionAndBack", expansionAndBack, templateRejected},
	{"ControllersCrashInLoop", controllersCrashInLoop, fleetReady},
	{"NoControllerRuns", noControllerRuns, fleetReady},
	{"ControllersKilledAfterChange", controllersKilledAfterChange, fleetReady},
	{"ControllersKilledDuringChange", controllersKilledDuringChange, fleetReady},
	{"ControllersKilledWithPodBehind", controllersKilledWithPodBehind, fleetReady},
	{"RollbackAfterPrune", rollbackAfterPrune, fleetPinned},
	{"RollbackOfValidTemplate", rollbackOfValidTemplate, fleetPinned},
	{"RollbackWithoutControllers", rollbackWithoutControllers, fleetPinned},
	{"RollbackWithHeldTypo", rollbackWithHeldTypo, fleetPinned},
	{"PauseRacesWithAllowList", pauseRacesWithAllowList, fleetPinned},
	{"PinMisspelled", pinMisspelled, pinUnusable},
	{"SenderKilled", senderKilled, fleetReady},
	{"SenderFrozen", senderFrozen, fleetReady},
	{"SenderCutOff", senderCutOff, fleetReady},
	{"HAProxyRestartsWithoutSender", haproxyRestartsWithoutSender, fleetReady},
	{"AgentRestartsWithoutSender", agentRestartsWithoutSender, fleetReady},
	{"AuthServerMoved", authServerMoved, fleetFrozen},
	{"TenantMistakes", tenantMistakes, fleetReady},
	{"ServiceSwitched", serviceSwitched, fleetReady},
	{"ServiceSwitchedWithOldWorkers", serviceSwitchedWithOldWorkers, fleetReady},
	{"AdminPortsAsEndpoints", adminPortsAsEndpoints, fleetReady},
	{"ThousandEndpointChanges", thousandEndpointChanges, fleetReady},
	{"TenServicesHang", tenServicesHang, fleetReady},
	{"PortInUse", portInUse, fleetReady},
	{"CheckHangs", checkHangs, fleetFrozen},
	{"UnusableRenewals", unusableRenewals, fleetReady},
	{"HostClaimedByOlderIngress", hostClaimedByOlderIngress, fleetReady},
	{"DefaultCertificateMisspelled", defaultCertificateMisspelled, templateRejected},
	{"DefaultCertificateOfOtherDomain", defaultCertificateOfOtherDomain, fleetReady},
	{"TypoForLargeBackends", typoForLargeBackends, notRendering},
	{"ClassTypo", classTypo, templateRejected},
	{"DormantIngressesActivated", dormantIngressesActivated, fleetReady},
	{"CanaryPodLost", canaryPodLost, fleetReady},
	{"ListMovedBetweenLeaders", listMovedBetweenLeaders, fleetReady},
	{"EndpointsUnready", endpointsUnready, fleetReady},
	{"LeaseUpdatesDenied", leaseUpdatesDenied, reportMissing},
	{"AuthFrozen", authFrozen, fleetReady},
	{"ProxiesScaledToZero", proxiesScaledToZero, noReadyProxy},
	{"ProxiesCannotStart", proxiesCannotStart, noReadyProxy},
	{"GatewayWeightsShifted", gatewayWeightsShifted, fleetReady},
	{"GatewayTakesOverHost", gatewayTakesOverHost, fleetReady},
	{"GatewayWithoutControllers", gatewayWithoutControllers, fleetReady},
	{"GatewayDeleted", gatewayDeleted, fleetPinned},
	{"GatewayRecreated", gatewayRecreated, fleetReady},
	{"GatewayListenerMistyped", gatewayListenerMistyped, fleetPinned},
	{"GatewayHarmfulTemplates", gatewayHarmfulTemplates, templateRejected},
	{"GatewayRouteEditHeld", gatewayRouteEditHeld, fleetReady},
	{"ListenerSetRecreated", listenerSetRecreated, fleetPinned},
	{"TLSPassthrough", tlsPassthrough, fleetReady},
	{"BackendCARotated", backendCARotated, fleetReady},
	{"BackendImpostors", backendImpostors, fleetReady},
	{"UnreachablePods", unreachablePods, fleetReady},
	{"GatewayOptionalCRD", gatewayOptionalCRD, fleetReady},
	{"GatewayCRDsDeleted", gatewayCRDsDeleted, fleetFrozen},
	{"EtcdRestored", etcdRestored, fleetReady},
}

func TestOutages_KeepServing(t *testing.T) {
	if *kubeContext == "" {
		applyManifests(t, shippedManifests(t))
	}
	s := newSuite(t)
	for _, sc := range scenarios {
		s.run(t, sc.name, sc.playAndCheckVerdict)
	}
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
			s.t.Fatal("the Ingress library does not print its backends as expected")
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
