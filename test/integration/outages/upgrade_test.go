//go:build integration

package outages

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// previousPrograms is where containers find the binaries and the HAProxy that "make test-upgrade" provides.
const previousPrograms = "/opt/holdfast/bin/previous"

// releaseManifests are the parts of a release that an upgrade can apply at different times.
type releaseManifests struct {
	template, proxies string
	// controlPlane has the controllers and all remaining objects.
	controlPlane string
}

// Upgrades and rollbacks fail no request, open no protected site, and keep the routes of held objects.
func TestUpgrade_AdjacentReleasesWorkTogether(t *testing.T) {
	requireMode(t, "upgrade")
	requireOwnCluster(t)
	current := splitRelease(t, shippedManifests(t), "")
	previous := splitRelease(t, kubectl(t, "", "kustomize", filepath.Join(*upgradeFrom, "test/integration/outages/testdata/install")), previousPrograms)
	kubectl(t, "", "apply", "--server-side", "-f", changeLogComponent+"/namespace.yaml", "-f", changeLogComponent+"/rbac.yaml")
	applyManifests(t, previous.controlPlane+previous.proxies+previous.template)
	suite := newSuite(t)

	// The new controllers cannot render, so proxies of both releases must start from the previous release's checkpoint.
	suite.run(t, "PreviousCheckpoint", func(s *scenario) (repair func()) {
		shop := s.newHTTPSSite(bystander, "shop")
		s.serve(shop)
		rollOutProtocols := s.serveProtocolSites()
		s.dependOnHTTPResource()
		var stored string
		s.restartControllers(func() {
			stored = s.intendedPlan()
			s.switchHTTPResource("off")
			applyManifests(s.t, current.controlPlane)
		})
		s.awaitRolledOut(recoveryDeployment)
		s.awaitGauge(renderBlocked)
		s.addProxy()
		applyManifests(s.t, current.proxies)
		s.awaitRolledOut(proxyDeployment)
		s.rollOut(shop)
		rollOutProtocols()
		if intended := s.intendedPlan(); intended != stored {
			s.t.Errorf("the intent names plan %s, want the previous release's plan %s", intended, stored)
		}

		// The next scenario also starts with the previous release.
		s.switchHTTPResource("on")
		s.awaitLibraryServed(shop)
		s.useWorkloads(previous.controlPlane + previous.proxies)
		return func() { s.serve(s.newSite(bystander, "new")) }
	})

	suite.run(t, "RollbackAndDowngrade", func(s *scenario) (repair func()) {
		shop := s.newHTTPSSite(bystander, "shop")
		s.serve(shop)
		s.serveProtocolSites()
		beforeUpgrade := s.currentCheckpoint()

		s.useWorkloads(current.controlPlane + current.proxies)
		s.awaitAPIServerRolledOut()
		later := &site{app: shop.app, name: "later"}
		s.put(ingresses, later.manifest())
		s.await("a change is served after the upgrade", s.served(later))
		s.currentCheckpoint()
		newRecord := s.awaitRecordOfThisRelease()

		s.rollBack(beforeUpgrade, s.served(shop), "--reopen") // the releases have different rules
		s.awaitNotServed(later)
		s.resume()
		s.keepServing(later)
		s.currentCheckpoint()

		s.useWorkloads(previous.controlPlane + previous.proxies)
		s.awaitAPIServerRolledOut()
		s.serve(s.newSite(bystander, "downgraded"))
		s.currentCheckpoint()
		s.expectPreviousReleaseFindsNoDamage()
		s.expectPreviousReleaseVerifiesLog(newRecord)
		return func() {}
	})

	// Helm replaces all workloads at once. These scenarios pause in each state that the rollouts can pass through.
	inOrder := func(steps ...string) func(*scenario) (repair func()) {
		return func(s *scenario) (repair func()) {
			shop, repair := s.serveUpgradeSites()
			s.servePasswordSite("vault")
			rollOutProtocols := s.serveProtocolSites()
			// A downgrade closes the migrated sites again. The removal check allows that only for a minority of the backends.
			migrated := s.createMigratedSites()
			for i := range migrated.sites {
				s.serve(s.newSite(bystander, fmt.Sprint("ordinary-", i)))
			}

			var hasNewControllers, hasNewProxies bool
			s.expectMigrated(migrated, hasNewControllers, hasNewProxies)
			for _, manifests := range steps {
				s.useWorkloads(manifests)
				s.awaitLibraryServed(shop)
				rollOutProtocols()

				switch manifests {
				case current.controlPlane, previous.controlPlane:
					hasNewControllers = manifests == current.controlPlane
				default:
					hasNewProxies = manifests == current.proxies
				}
				s.expectMigrated(migrated, hasNewControllers, hasNewProxies)
			}
			return repair
		}
	}
	suite.run(t, "ControllersFirst", inOrder(current.controlPlane, current.proxies, previous.controlPlane, previous.proxies))
	suite.run(t, "ProxiesFirst", inOrder(current.proxies, current.controlPlane, previous.proxies, previous.controlPlane))
}

// splitRelease sorts manifests into their parts, and turns the change log on. Unless path is empty, it becomes the PATH
// of all containers.
func splitRelease(t *testing.T, manifests, path string) (r releaseManifests) {
	t.Helper()
	const separator = "\n---\n"
	for manifest := range strings.SplitSeq(manifests, separator) {
		var o metav1.PartialObjectMetadata
		must(t, yaml.Unmarshal([]byte(manifest), &o))
		if o.Kind == "Deployment" && o.Name == apiServerWorkload.deployment {
			manifest = withChangeLog(t, manifest)
		}
		if o.Kind == "Deployment" && path != "" {
			manifest = withPath(t, manifest, path)
		}
		switch {
		case o.Kind == "HAProxyTemplateConfig":
			r.template = manifest
		case o.Kind == "Deployment" && o.Name == proxyDeployment:
			r.proxies = manifest + separator
		default:
			r.controlPlane += manifest + separator
		}
	}
	return r
}

func withPath(t *testing.T, deployment, path string) string {
	t.Helper()
	var d appsv1.Deployment
	must(t, yaml.Unmarshal([]byte(deployment), &d))
	for _, containers := range [][]corev1.Container{d.Spec.Template.Spec.InitContainers, d.Spec.Template.Spec.Containers} {
		for i := range containers {
			containers[i].Env = append(containers[i].Env, corev1.EnvVar{Name: "PATH", Value: path})
		}
	}
	text, err := yaml.Marshal(d)
	must(t, err)
	return string(text)
}

// serveUpgradeSites serves one site whose source list admits the clients, and one whose list does not. It also gets two
// objects held, of which only one was served before.
func (s *scenario) serveUpgradeSites() (shop *site, repair func()) {
	const prefix = "nginx.ingress.kubernetes.io/"
	shop = s.newSite(bystander, "shop")
	shop.annotations = map[string]string{prefix + "denylist-source-range": "192.0.2.0/24", prefix + "proxy-read-timeout": "120"}
	office := s.newSite(bystander, "office")
	office.annotations = map[string]string{prefix + "allowlist-source-range": "192.0.2.0/24", prefix + "proxy-read-timeout": "120"}
	office.deniedPath = "/"
	kiosk := s.newHTTPSSite(tenant, "kiosk")
	sites := []*site{kiosk, shop, office}
	// Releases can differ in how many backends they need for these.
	for _, seconds := range []string{"10", "20", "30", "40"} {
		sites = append(sites, &site{app: office.app, name: "timeout-" + seconds, annotations: map[string]string{prefix + "proxy-read-timeout": seconds}})
	}
	s.serve(sites...)

	never := invalidSite(kiosk.app, "never")
	s.put(ingresses, never.manifest())
	s.renewWithWeakKey(kiosk)
	s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, kiosk.secret, never.name)
	return shop, func() {
		s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, kiosk.secret, never.name)
		s.renew(kiosk)
		never.annotations = nil
		s.serve(never)
	}
}

// backendProtocol is how a site's pods must be reached.
type backendProtocol struct {
	// name is the value of the annotation backend-protocol.
	name    string
	version int
	usesTLS bool
}

// serveProtocolSites serves sites with h2c, HTTPS and GRPCS backends, whose server keywords the agents of both releases
// must accept. The returned function replaces their pods, which makes the agents add servers with those keywords.
func (s *scenario) serveProtocolSites() (rollOut func()) {
	protocols := []backendProtocol{{"GRPC", 2, false}, {"HTTPS", 1, true}, {"GRPCS", 2, true}}
	var sites []*site
	for _, protocol := range protocols {
		site := s.newSite(bystander, strings.ToLower(protocol.name))
		site.annotations = map[string]string{"nginx.ingress.kubernetes.io/backend-protocol": protocol.name}
		s.moveToProtocolPod(site, protocol)
		sites = append(sites, site)
	}
	s.serve(sites...)

	return func() {
		for i, site := range sites {
			s.moveToProtocolPod(site, protocols[i])
		}

		s.await("the new pods of all protocols are served", s.served(sites...))
		for _, site := range sites {
			site.app.stopOldEndpoints(rolloutGrace)
		}
	}
}

// moveToProtocolPod replaces the endpoint of a site with a server that refuses other protocols and server names.
func (s *scenario) moveToProtocolPod(site *site, protocol backendProtocol) {
	s.t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(s.backendIP, "0"))
	must(s.t, err)
	port := listener.Addr().(*net.TCPAddr).Port

	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor != protocol.version || (protocol.usesTLS && r.TLS.ServerName != site.host()) {
			w.WriteHeader(http.StatusMisdirectedRequest)
		}
		_, _ = fmt.Fprint(w, port)
	})
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler, Protocols: new(http.Protocols)}}
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetHTTP2(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	if protocol.usesTLS {
		server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
		server.StartTLS()
	} else {
		server.Start()
	}
	s.t.Cleanup(func() {
		s.stopTraffic()
		_ = server.Config.Close()
	})

	site.app.mu.Lock()
	site.app.endpoints = append(site.app.endpoints, endpoint{port: port})
	site.app.mu.Unlock()
	s.put(endpointSlices, site.app.endpointSlice(site.app.name, s.backendIP, port))
}

// servePasswordSite puts a secret file into the output. The site must stay closed even if a release cannot check passwords.
func (s *scenario) servePasswordSite(name string) {
	s.put(secrets, object{
		"apiVersion": "v1", "kind": "Secret", "metadata": object{"namespace": bystander, "name": "users"},
		"data": object{"auth": []byte(passwordFile)},
	}.String())
	vault := s.newSite(bystander, name)
	vault.annotations = map[string]string{"nginx.ingress.kubernetes.io/auth-type": "basic", "nginx.ingress.kubernetes.io/auth-secret": "users"}
	s.put(ingresses, vault.manifest())
	s.await("the password is accepted", func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			return s.client.checkProtection(ctx, proxy, protectionCheck{site: vault, password: "secret", status: http.StatusOK})
		})
	})
	inBackground(s.t, func(ctx context.Context) {
		wait.UntilWithContext(ctx, func(ctx context.Context) {
			// The other clients report proxies that do not respond.
			_ = s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
				if got, err := s.client.get(ctx, proxy, vault, "/"); err == nil && got.Status == http.StatusOK {
					s.t.Errorf("%s serves %s without a password", proxy.Name, vault.host())
				}
				return nil
			})
		}, trafficInterval)
	})
}

// expectPreviousReleaseFindsNoDamage asks the running API server and the previous release's plugin. Either may be unable to
// read a newer checkpoint, which is Unknown.
func (s *scenario) expectPreviousReleaseFindsNoDamage() {
	s.t.Helper()
	served := kubectl(s.t, "", "get", "retainedcheckpoints", "--namespace="+fleetNamespace, "-o", "json")
	s.expectNoDamage("the API server", []byte(served), views.ConditionRecoverable)

	verify := owncluster.Command(s.t.Context(), "previous/kubectl-retained", "verify", "--namespace="+fleetNamespace, "-o", "json")
	verified, err := verify.Output()
	if exit, failed := errors.AsType[*exec.ExitError](err); failed { // it also fails for Unknown
		s.t.Logf("the plugin: %v: %s", exit, exit.Stderr)
	} else {
		must(s.t, err)
	}
	s.expectNoDamage("the plugin", verified, views.ConditionVerified)
}

// expectNoDamage requires that a JSON list of views has a checkpoint with the true condition, and none that is Damaged.
func (s *scenario) expectNoDamage(source string, listJSON []byte, condition string) {
	s.t.Helper()
	var list struct{ Items []json.RawMessage }
	must(s.t, json.Unmarshal(listJSON, &list))

	var isHealthy, isDamaged bool
	for _, item := range list.Items {
		var typeMeta metav1.TypeMeta
		must(s.t, json.Unmarshal(item, &typeMeta))
		if typeMeta.Kind != "RetainedCheckpoint" {
			continue // the plugin also prints intents
		}

		var view views.RetainedCheckpoint
		must(s.t, json.Unmarshal(item, &view))
		isHealthy = isHealthy || meta.IsStatusConditionTrue(view.Status.Conditions, condition)
		isDamaged = isDamaged || view.Status.State == views.CheckpointDamaged
	}
	if isDamaged || !isHealthy {
		s.t.Errorf("want a checkpoint that is %s, and none that is Damaged, but %s reports:\n%s", condition, source, listJSON)
	}
}

// intendedPlan returns the plan ID of the intent.
func (s *scenario) intendedPlan() (id string) {
	s.t.Helper()
	s.awaitView("the view shows an intent", func(status *views.DeploymentIntentStatus) error {
		if status.Intent == nil {
			return errors.New("it shows none")
		}
		id = status.Intent.PlanID
		return nil
	})
	return id
}

func (s *scenario) useWorkloads(manifests string) {
	s.t.Helper()
	applyManifests(s.t, manifests)
	s.awaitRolledOut(controllerDeployment, proxyDeployment)
	// A terminating leader would still report on its own built-in template.
	s.await("the replaced controllers have stopped", func(ctx context.Context) error {
		pods, err := s.pods(ctx, controllerSelector)
		if err == nil && len(pods) != controllerReplicas {
			return errors.New("one still exists")
		}
		return err
	})
	s.awaitValidation()
}

// awaitValidation logs the condition Validated of the template's current generation.
func (s *scenario) awaitValidation() {
	s.t.Helper()
	s.await("the template is accepted or rejected", func(ctx context.Context) error {
		template, err := s.templates.Get(ctx, templateName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		c, err := currentCondition(template, v1alpha1.ConditionValidated)
		if err == nil {
			s.t.Logf("Validated is %s: %s: %s", c.Status, c.Reason, c.Message)
		}
		return err
	})
}

func (s *scenario) awaitLibraryServed(changing *site) {
	s.t.Helper()
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionTrue)
	s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionTrue)
	s.rollOut(changing)
}

func (s *scenario) awaitAPIServerRolledOut() {
	s.t.Helper()
	kubectl(s.t, "", "rollout", "status", "--namespace="+systemNamespace, "deployment/"+apiServerWorkload.deployment)
}
