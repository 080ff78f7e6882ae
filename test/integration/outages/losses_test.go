//go:build integration

package outages

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// This file has the scenarios in which a change that looks valid would remove something that is
// served, or would keep other changes from being deployed.

// An Ingress passes haproxy -c, but the proxies cannot load it because its port is in use.
func portInUse(s *scenario) (repair func()) {
	const portAnnotation = "outages.example/port"
	s.editTemplate(s.expand, func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		spec.HAProxyConfig.Template += `
{{- range resources "ingresses" }}
{{- with dig "metadata" "annotations" "` + portAnnotation + `" "" . }}
frontend port_{{ . }}
    bind "${POD_IP}:{{ . }}"
{{- end }}
{{- end }}
`
	})
	shop := s.newSite(bystander, "shop")
	greedy := s.newSite(tenant, "greedy")
	s.serve(shop)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionTrue)
	greedy.annotations = map[string]string{portAnnotation: agentMetricsPort}

	began := time.Now()
	s.put(ingresses, greedy.manifest())
	s.awaitOnlyTenantHeld()
	s.reportWithin(30*time.Second, time.Since(began), "until the Ingress was held")
	s.awaitLiveEndpoints()
	s.rollOut(shop)

	s.restartControllers(nil)
	must(s.t, s.scale(s.t.Context(), proxyDeployment, proxyReplicas+1))
	s.awaitRolledOut(proxyDeployment)
	s.rollOut(shop)
	return func() {
		greedy.annotations = nil
		s.serve(greedy)
	}
}

// slowChecker is a stand-in for HAProxy that never finishes the check of the log level "emerg".
const slowChecker = `#!/bin/sh
PATH=/opt/holdfast/bin/containers:%s
for config; do :; done
if [ "$1" = -c ] && grep -q 'set-log-level .\?emerg' "$config"; then exec sleep 3600; fi
exec haproxy "$@"
`

// haproxy -c hangs on one Ingress. Endpoint changes must not wait for it. A deletion may.
func checkHangs(s *scenario) (repair func()) {
	if *kubeContext != "" {
		s.t.Skip("the controller's image may have no shell")
	}
	s.useChecker(fmt.Sprintf(slowChecker, os.Getenv("PATH")))
	shop := s.newSite(bystander, "shop")
	old := s.newSite(bystander, "old")
	slow := s.newSite(tenant, "slow")
	s.put(ingresses, old.manifest())
	s.serve(shop)
	s.await(old.host()+" is served", s.served(old))

	slow.annotations = map[string]string{logLevelAnnotation: "emerg"}
	s.put(ingresses, slow.manifest())
	began := time.Now()
	s.rollOut(shop)
	s.remove(ingresses, bystander, old.name)
	s.reportWithin(moveLimit, time.Since(began), "until an endpoint change was served during the check")

	time.Sleep(time.Until(began.Add(checkTimeout + time.Second)))
	s.rollOut(shop)
	if s.served(slow)(s.t.Context()) == nil {
		s.t.Errorf("%s is served although its check has not finished", slow.host())
	}
	return func() {
		slow.annotations = nil
		s.serve(slow)
		s.awaitNotServed(old)
	}
}

// checkTimeout is how long the controller waits for haproxy -c.
const checkTimeout = 30 * time.Second

// useChecker makes the controllers run a script instead of HAProxy, until the scenario ends.
func (s *scenario) useChecker(script string) {
	s.t.Helper()
	s.put(configMaps, object{
		"apiVersion": "v1", "kind": "ConfigMap", "metadata": object{"namespace": fleetNamespace, "name": "checker"}, "data": object{"haproxy": script},
	}.String())
	s.restartControllers(func() {
		kubectl(s.t, "", "-n", fleetNamespace, "patch", "deployment", controllerDeployment, "--type=json", "-p", `[
			{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--haproxy=/etc/checker/haproxy"},
			{"op": "add", "path": "/spec/template/spec/containers/0/volumeMounts/-", "value": {"name": "checker", "mountPath": "/etc/checker"}},
			{"op": "add", "path": "/spec/template/spec/volumes/-", "value": {"name": "checker", "configMap": {"name": "checker", "defaultMode": 493}}}]`)
	})
	s.t.Cleanup(func() {
		kubectl(s.t, "", "-n", fleetNamespace, "rollout", "undo", "deployment", controllerDeployment)
		kubectl(s.t, "", "-n", fleetNamespace, "rollout", "status", "deployment", controllerDeployment)
	})
}

func (s *scenario) awaitNotServed(site *site) {
	s.t.Helper()
	s.awaitStatus(site, http.StatusNotFound)
}

func (s *scenario) awaitStatus(site *site, want int) {
	s.t.Helper()
	s.await(fmt.Sprint(site.host(), " responds with ", want), func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			got, err := s.client.get(ctx, proxy, site, "/")
			if err == nil && got.Status != want {
				return fmt.Errorf("%s responds with %d", proxy.Name, got.Status)
			}
			return err
		})
	})
}

// recreateTemplate deletes the template and its stored objects, and creates the baseline with the given edits.
func (s *scenario) recreateTemplate(edits ...func(*v1alpha1.HAProxyTemplateConfigSpec)) {
	s.t.Helper()
	s.deleteTemplate()
	s.createTemplate(edits...)
}

// Certificates are renewed with ones that clients would reject, also while no controller runs. The
// served ones stay, even if the template is recreated.
func unusableRenewals(s *scenario) (repair func()) {
	foreign := s.newHTTPSSite(tenant, "foreign")
	expired := s.newHTTPSSite(tenant, "expired")
	unseen := s.newHTTPSSite(tenant, "unseen")
	s.serve(foreign, expired, unseen)
	certificate, key := s.authority.Issue("other.example", nil)
	s.putSecret(tenant, foreign.secret, certificate, key)
	certificate, key = s.authority.Issue(expired.host(), func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })
	s.putSecret(tenant, expired.secret, certificate, key)
	s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, foreign.secret, expired.secret)

	s.restartControllers(func() {
		certificate, _ := s.authority.Issue(unseen.host(), nil)
		s.putSecret(tenant, unseen.secret, certificate, key)
	})
	s.rollOut(unseen)
	// Wait until the new leader has read the checkpoint, which is deleted with the template.
	s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, foreign.secret, expired.secret, unseen.secret)
	s.recreateTemplate()
	s.rollOut(unseen)
	s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, foreign.secret, expired.secret, unseen.secret)
	return func() { s.renew(foreign, expired, unseen) }
}

// listServers returns a template edit that serves the tenant's site "large" from listed servers. The option is printed
// only if there are several.
func listServers(option string) func(*v1alpha1.HAProxyTemplateConfigSpec) {
	return func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		setEntry(&spec.WatchedResources, "slices", v1alpha1.WatchedResource{APIVersion: "discovery.k8s.io/v1", Resources: "endpointslices", Namespaces: []string{tenant}})
		const route = "use_backend %[var(txn.backend)]"
		spec.HAProxyConfig.Template = strings.Replace(spec.HAProxyConfig.Template, route, "use_backend listed if { req.hdr(Host) -m beg large. }\n    "+route, 1)
		spec.HAProxyConfig.Template += `
{{- $servers := list }}
{{- range resources "slices" }}
{{- $servers = append $servers (dict "name" .metadata.name "address" (index (index .endpoints 0).addresses 0) "port" (index .ports 0).port) }}
{{- end }}
{{- $options := list }}
{{- if gt (len $servers) 1 }}{{ $options = list "` + option + `" }}{{ end }}
{{ backend (dict "name" "listed" "options" $options "servers" $servers) }}
`
	}
}

// The template has a typo in a branch that only large backends take. It is reported for the
// template, and no backend loses its servers, even if the last known good template is lost.
// Listed servers go stale, while streamed ones do not.
func typoForLargeBackends(s *scenario) (repair func()) {
	shop := s.newSite(bystander, "shop")
	large := s.newSite(tenant, "large")
	s.editTemplate(s.expand, listServers(typo))
	s.serve(shop, large)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionTrue)
	must(s.t, large.app.addSecondEndpoint(s.t.Context(), s.cluster, s.backendIP))
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "sever")
	s.rollOut(shop)
	s.editTemplate(s.expand, listServers(corrected))
	s.awaitNormal("the repaired template is deployed")

	s.recreateTemplate(s.expand, listServers(typo))
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "sever")
	time.Sleep(reloadPause) // leaves time to deploy an output without the large backend's servers
	return func() { s.editTemplate(s.expand, listServers(corrected)) }
}

// The template names the wrong class. Its output is valid and passes all probes, but has no routes.
func classTypo(s *scenario) (repair func()) {
	shop := s.newSite(bystander, "shop")
	s.serve(shop, s.newSite(tenant, "wiki"))
	s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) { spec.Ingress.Class = "holdfst" })
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "WouldRemoveRoutes", v1alpha1.AnnotationOverride+"=")
	s.rollOut(shop)
	s.restartControllers(nil)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "WouldRemoveRoutes")
	s.rollOut(shop)
	return s.restoreTemplate
}

// Large Ingresses have no effect while another namespace owns their host. When that owner is
// deleted, they no longer fit into a checkpoint.
func dormantIngressesActivated(s *scenario) (repair func()) {
	const domain = ".dormant.outages.example"
	names := []string{"large-1", "large-2", "large-3", "large-4"}
	putIngress := func(namespace, name string, tls []object) {
		path := object{"path": "/" + name, "pathType": "Prefix", "backend": object{"service": object{"name": "app", "port": object{"number": 80}}}}
		s.put(ingresses, object{
			"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": object{"namespace": namespace, "name": name},
			"spec": object{"ingressClassName": "holdfast", "tls": tls, "rules": []object{{"host": "*" + domain, "http": object{"paths": []object{path}}}}},
		}.String())
	}
	s.newApplication(s.t, bystander, "app")
	s.newApplication(s.t, tenant, "app")
	putIngress(bystander, "owner", nil)
	shop := s.newSite(bystander, "shop")
	old := s.newSite(bystander, "old")
	s.put(ingresses, old.manifest())
	s.serve(shop)
	time.Sleep(time.Second) // the oldest Ingress owns a host, and creation times are in seconds
	for _, name := range names {
		// Random names cannot be compressed much.
		hosts := make([]string, 9000)
		for i := range hosts {
			hosts[i] = strings.ToLower(rand.Text()+rand.Text()) + domain
		}
		putIngress(tenant, name, []object{{"hosts": hosts}})
	}
	s.serve(s.newSite(bystander, "later"))
	s.awaitOnlyTenantHeld(noRoom) // they count although they are dormant

	s.remove(ingresses, bystander, "owner")
	s.awaitOnlyTenantHeld(noRoom)
	s.rollOut(shop)
	s.remove(ingresses, bystander, old.name)
	s.awaitNotServed(old)
	s.restartControllers(nil)
	s.rollOut(shop)
	return func() {
		for _, name := range names {
			s.remove(ingresses, tenant, name)
		}
	}
}

// The canary pod is lost while it tests a harmless template. Another pod must take over.
func canaryPodLost(s *scenario) (repair func()) {
	// The retries of a probe that already fails before the canary leave time to delete the pod.
	probed := s.newSite(tenant, "probed")
	addProbe := func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		spec.Rollout.Probes = append(spec.Rollout.Probes, v1alpha1.RolloutProbe{Name: "probed", Protocol: v1alpha1.ProbeProtocolHTTP, Port: httpPort, Host: probed.host()})
	}
	s.put(ingresses, probed.manifest())
	s.serve(s.newSite(bystander, "shop"))
	s.editTemplate(addProbe)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionTrue)
	s.remove(ingresses, tenant, probed.name)
	s.awaitNotServed(probed)
	s.awaitRolledOut(proxyDeployment)

	s.editTemplate(addProbe, func(spec *v1alpha1.HAProxyTemplateConfigSpec) { addMarker(spec, "harmless") })
	var canary string
	must(s.t, wait.PollUntilContextTimeout(s.t.Context(), canaryRequestInterval, *waitLimit, true, func(ctx context.Context) (bool, error) {
		lease, err := s.leases.Leases(fleetNamespace).Get(ctx, checkpoint.RetainedStateLeaseName(templateName), metav1.GetOptions{})
		if err != nil {
			return false, err
		}
		if record := convert.RetainedLease(lease).Intent.Value.Canary; record != nil {
			canary = record.PodName
		}
		return canary != "", nil
	}))
	s.stopTraffic() // requests through the deleted pod itself would fail
	must(s.t, s.core.Pods(fleetNamespace).Delete(s.t.Context(), canary, metav1.DeleteOptions{GracePeriodSeconds: new(int64)}))
	s.startTraffic()
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionTrue)
	s.awaitRolledOut(proxyDeployment)
	s.awaitMarker("harmless")
	return s.restoreTemplate
}

// The URL of a deny list changes while the controllers are replaced, and the first fetch fails. The
// list is not critical, but its stored content must stay in use.
func listMovedBetweenLeaders(s *scenario) (repair func()) {
	useList := func(query string) {
		s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
			s.addHTTPResource(spec, nil)
			list := spec.HTTPResources["denied"]
			list.URL += query
			list.Critical = false
			spec.HTTPResources["denied"] = list
		})
	}
	s.switchHTTPResource("on")
	useList("?token=1")
	shop := s.newSite(bystander, "shop")
	s.serve(shop, &site{app: shop.app, name: "guarded", deniedPath: "/denied"})
	s.restartControllers(func() {
		s.switchHTTPResource("off")
		useList("?token=2")
	})
	s.awaitCondition(v1alpha1.ConditionHTTPResources, metav1.ConditionFalse, "denied")
	s.rollOut(shop)
	return func() { s.switchHTTPResource("on") }
}
