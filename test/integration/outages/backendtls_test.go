//go:build integration

package outages

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

var backendTLSPolicies = gateways.GroupVersion().WithResource("backendtlspolicies")

const (
	// verifiedName is the hostname of all policies.
	verifiedName = "pod.outages.internal"
	caRotations  = 20
)

// A CA is rotated many times, while the pods that it verifies are replaced.
func backendCARotated(s *scenario) (repair func()) {
	s.enableBackendTLS()
	current := certificates.NewAuthority(s.t, "first")
	shop := s.newSite(tenant, "shop")
	// The pod of this site gets each CA first, and so shows when the proxies trust it.
	pilot := s.newSite(tenant, "pilot")
	s.putCA("ca", current)
	for _, site := range []*site{shop, pilot} {
		s.moveToPod(site, current.Pair(verifiedName, nil))
		s.putTLSPolicy(site, "ca")
	}

	s.putRoutes(shop, pilot)
	s.keepServing(shop)
	s.awaitRecoverable()
	before := s.proxyReloads()
	stop := s.requestWithoutFailures(shop)

	// Each round removes the CA before the current one, and adds the next.
	var previous *certificates.Authority
	for round := range caRotations {
		next := certificates.NewAuthority(s.t, fmt.Sprint("rotation ", round))
		s.putCA("ca", current, next)
		s.moveToPod(shop, current.Pair(verifiedName, nil))
		s.moveToPod(pilot, next.Pair(verifiedName, nil))
		s.await("the next CA is trusted", withoutRetries(s.served(pilot)))

		s.moveToPod(shop, next.Pair(verifiedName, nil))
		s.await("the pod of the next CA is served", s.served(shop))
		shop.app.stopOldEndpoints(rolloutGrace)
		previous = current
		current = next
	}

	s.moveToPod(pilot, previous.Pair(verifiedName, nil))
	s.await("the previous CA is still trusted", s.served(pilot))
	s.putCA("ca", current)
	s.awaitStatus(pilot, http.StatusServiceUnavailable)
	s.awaitVerifiedView(shop, true)
	stop()

	if reloads := s.proxyReloads() - before; reloads != 0 {
		s.t.Errorf("%.0f reloads, want none", reloads)
	}
	return func() {}
}

// withoutRetries ends a check before HAProxy retries a failed handshake.
func withoutRetries(check func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return check(ctx)
	}
}

// Four pods cannot be verified. They get no request while their policies, their CA and their routes change.
func backendImpostors(s *scenario) (repair func()) {
	s.enableBackendTLS(withRule(strings.Replace(logLevelRules, `"ingresses"`, `"holdfast.httproutes"`, 1)))
	ca := certificates.NewAuthority(s.t, "ca")
	s.putCA("ca", ca)
	s.putCA("copy", ca)

	var impostors []*site
	for name, certificate := range map[string]*tls.Certificate{
		"other-ca":   certificates.NewAuthority(s.t, "ca").Pair(verifiedName, nil),
		"other-name": ca.Pair("other.outages.internal", nil),
		"expired":    ca.Pair(verifiedName, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }),
		"no-tls":     nil,
	} {
		impostor := s.newSite(tenant, name)
		requests := s.moveToPod(impostor, certificate)
		s.t.Cleanup(func() {
			if got := requests.Load(); got > 0 {
				s.t.Errorf("the pod %s got %d requests", name, got)
			}
		})
		impostors = append(impostors, impostor)
	}

	// The valid site comes last, so the other policies have been deployed once it is served.
	shop := s.newSite(tenant, "shop")
	s.moveToPod(shop, ca.Pair(verifiedName, nil))
	all := append(slices.Clone(impostors), shop)
	putPolicies := func(configMap string) {
		for _, site := range all {
			s.putTLSPolicy(site, configMap)
		}
	}
	putPolicies("ca")
	s.putRoutes(all...)
	s.await("the valid pod is served", s.served(shop))
	stopImpostors := s.requestImpostors(impostors)

	// 1. The CA is deleted. The policies then name another one.
	s.remove(configMaps, tenant, "ca")
	s.awaitStatus(shop, http.StatusInternalServerError)
	s.awaitVerifiedView(shop, false)
	s.awaitPolicyReason(shop, "NoValidCACertificate")
	putPolicies("copy")
	s.keepServing(shop)
	s.awaitVerifiedView(shop, true)
	s.awaitPolicyReason(shop, "Accepted")

	// 2. The edits of the routes are held. The CA changes meanwhile, and so does the leader.
	for _, impostor := range impostors {
		s.putRoute(&site{app: impostor.app, name: impostor.name, annotations: map[string]string{logLevelAnnotation: "invalid"}}, impostor.app.backendRef(1))
		s.awaitEarlierRevision(tenant + "/" + impostor.name)
	}

	next := certificates.NewAuthority(s.t, "next")
	s.restartControllers(func() { s.putCA("copy", ca, next) })
	pilot := s.newSite(tenant, "pilot")
	s.moveToPod(pilot, next.Pair(verifiedName, nil))
	s.putTLSPolicy(pilot, "copy")
	s.putGateway(append(all, pilot)...)
	s.putRoute(pilot, pilot.app.backendRef(1))
	s.keepServing(pilot)
	good := s.currentCheckpoint()

	// 3. A new proxy starts from the checkpoint. Then a stored CA is modified.
	s.restartControllers(func() {
		s.addProxyWithoutLeader()
		stopImpostors()
		stopImpostors = s.requestImpostors(impostors) // now also through the new proxy

		s.awaitCheckpointState(good, views.CheckpointRecoverable)
		restore := s.replaceStoredCAs(certificates.NewAuthority(s.t, "intruder"))
		s.awaitCheckpointState(good, views.CheckpointDamaged)
		restore()
		s.awaitCheckpointState(good, views.CheckpointRecoverable)
	})

	return func() {
		stopImpostors()
		for _, impostor := range impostors {
			s.putRoute(impostor, impostor.app.backendRef(1))
		}
	}
}

// requestImpostors counts a failed request whenever a proxy does not refuse one of the sites.
func (s *scenario) requestImpostors(impostors []*site) (stop func()) {
	s.t.Helper()
	var stops []func() map[string]*requestLog
	for _, impostor := range impostors {
		s.awaitStatus(impostor, http.StatusServiceUnavailable)
		stops = append(stops, s.requestEveryProxy(trafficInterval, func(ctx context.Context, proxy *corev1.Pod) error {
			got, err := s.client.get(ctx, proxy, impostor, "/")
			if err == nil && got.Status != http.StatusInternalServerError && got.Status != http.StatusServiceUnavailable {
				err = fmt.Errorf("%s through %s: status %d, want 500 or 503", impostor.host(), proxy.Name, got.Status)
			}

			s.traffic.record(err)
			return nil
		}))
	}

	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

func (s *scenario) enableBackendTLS(edits ...templateEdit) {
	s.t.Helper()
	s.enableGatewayAPI(edits...)
	s.t.Cleanup(func() {
		s.stopTraffic()
		kubectl(s.t, "", "-n", tenant, "delete", "backendtlspolicies", "--all")
	})
}

// moveToPod replaces the endpoint of a site with a server that has the certificate, or no TLS if that is nil. It returns
// the server's count of requests.
func (s *scenario) moveToPod(site *site, certificate *tls.Certificate) *atomic.Int64 {
	s.t.Helper()
	var config *tls.Config
	if certificate != nil {
		config = &tls.Config{Certificates: []tls.Certificate{*certificate}}
	}

	requests := &atomic.Int64{}
	s.moveToServer(site, config, func(http.ResponseWriter, *http.Request) { requests.Add(1) })
	return requests
}

// moveToServer replaces the endpoint of a site with a server that calls handle, and then responds with its port.
// It uses TLS unless config is nil.
func (s *scenario) moveToServer(site *site, config *tls.Config, handle http.HandlerFunc) {
	s.t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(s.backendIP, "0"))
	must(s.t, err)
	port := listener.Addr().(*net.TCPAddr).Port
	if config != nil {
		listener = tls.NewListener(listener, config)
	}

	server := &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handle(w, r)
		_, _ = fmt.Fprint(w, port)
	})}
	go func() { _ = server.Serve(listener) }()
	s.t.Cleanup(func() {
		s.stopTraffic()
		_ = server.Close()
	})

	site.app.mu.Lock()
	site.app.endpoints = append(site.app.endpoints, endpoint{port: port})
	site.app.mu.Unlock()
	s.put(endpointSlices, site.app.endpointSlice(site.app.name, s.backendIP, port))
}

func (s *scenario) putCA(name string, authorities ...*certificates.Authority) {
	s.t.Helper()
	var content []byte
	for _, authority := range authorities {
		content = append(content, authority.PEM...)
	}

	s.put(configMaps, object{
		"apiVersion": "v1", "kind": "ConfigMap", "metadata": object{"namespace": tenant, "name": name}, "data": object{"ca.crt": string(content)},
	}.String())
}

func (s *scenario) putTLSPolicy(site *site, configMap string) {
	s.t.Helper()
	s.put(backendTLSPolicies, object{
		"apiVersion": backendTLSPolicies.GroupVersion().String(), "kind": "BackendTLSPolicy", "metadata": object{"namespace": tenant, "name": site.name},
		"spec": object{
			"targetRefs": []object{{"group": "", "kind": "Service", "name": site.app.name}},
			"validation": object{"hostname": verifiedName, "caCertificateRefs": []object{{"group": "", "kind": "ConfigMap", "name": configMap}}},
		},
	}.String())
}

// replaceStoredCAs modifies the CAs of all checkpoints.
func (s *scenario) replaceStoredCAs(intruder *certificates.Authority) (restore func()) {
	s.t.Helper()
	ctx := s.t.Context()
	client := s.core.Secrets(fleetNamespace)
	stored, err := client.List(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelType + "=" + v1alpha1.SecretTypeCA})
	must(s.t, err)
	write := func(secret *corev1.Secret) {
		secret.ResourceVersion = ""
		_, err := client.Update(ctx, secret, metav1.UpdateOptions{})
		must(s.t, err)
	}

	for i := range stored.Items {
		modified := stored.Items[i].DeepCopy()
		modified.Data[v1alpha1.SecretKeyCA] = intruder.PEM
		write(modified)
	}
	return func() {
		for i := range stored.Items {
			write(&stored.Items[i])
		}
	}
}

func (s *scenario) awaitCheckpointState(name string, want views.CheckpointState) {
	s.t.Helper()
	s.await("the checkpoint is "+string(want), func(ctx context.Context) error {
		view, err := s.views.RetainedCheckpoints(fleetNamespace).Get(ctx, name, metav1.GetOptions{})
		if err == nil && view.Status.State != want {
			return fmt.Errorf("it is %s: %s", view.Status.State, view.Status.Reason)
		}
		return err
	})
}

// awaitVerifiedView waits until a site's view says that its backend is verified, or else that its policy closes it.
func (s *scenario) awaitVerifiedView(site *site, verified bool) {
	s.t.Helper()
	want := "Forward true"
	if !verified {
		want = "BackendTLSInvalid"
	}

	s.awaitField("servedroute/httproute:"+site.name, "{.status.fleets[0].routes[0]['action','backendVerified']} {.status.fleets[0].problems[*].reason}", want)
}

func (s *scenario) awaitPolicyReason(site *site, want string) {
	s.t.Helper()
	s.awaitField("backendtlspolicy/"+site.name, `{.status.ancestors[0].conditions[?(@.type=="Accepted")].reason}`, want)
}

// awaitField waits until the fields that a JSONPath selects in an object of the tenant contain a text.
func (s *scenario) awaitField(name, path, want string) {
	s.t.Helper()
	s.await(name+" has "+want, func(ctx context.Context) error {
		got, err := owncluster.Output(kubectlCommand(ctx, "-n", tenant, "get", name, "-o", "jsonpath="+path))
		if err == nil && !strings.Contains(got, want) {
			return fmt.Errorf("it has %q", got)
		}
		return err
	})
}
