//go:build integration

package outages

import (
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Production's values are applied to an older release in another namespace. Production keeps its host and its certificate.
func hostClaimedByOlderIngress(s *scenario) (repair func()) {
	staging := s.newSite(tenant, "staging")
	s.serve(staging)
	time.Sleep(time.Second) // creation times are in seconds
	production := s.newHTTPSSite(bystander, "production")
	s.serve(production)

	// The edit also adds an uncontested host, which shows when the edit is served.
	marker := &site{app: staging.app, name: "marker"}
	rule := func(of *site) string {
		return fmt.Sprintf(`{host: %s, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: %s, port: {number: 80}}}}]}}`, of.host(), staging.app.name)
	}
	s.put(ingresses, fmt.Sprintf(`{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: %s, name: %s},
		spec: {ingressClassName: holdfast, rules: [%s, %s, %s]}}`, tenant, staging.name, rule(staging), rule(marker), rule(production)))
	s.await("the edit is served, and production keeps its host", s.served(marker, production))

	s.restartControllers(nil)
	s.serve(s.newSite(bystander, "later")) // shows that the new leader has deployed an output
	s.rollOut(production)
	return func() { s.put(ingresses, staging.manifest()) }
}

// The wildcard default certificate is overwritten with that of another domain. A host without spec.tls keeps the earlier one.
func defaultCertificateOfOtherDomain(s *scenario) (repair func()) {
	user := s.serveWithDefaultCertificate()

	s.issueDefaultCertificate("*.other.example")
	s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, tenant+"/default")
	s.restartControllers(nil)
	s.serve(s.newSite(bystander, "later")) // shows that the new leader has deployed an output
	s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, tenant+"/default")
	s.rollOut(user)
	return func() { s.issueDefaultCertificate("*.outages.example") }
}

// The operator misspells the name of the default certificate. The proxies keep presenting the previous certificate,
// and still follow changes of endpoints.
func defaultCertificateMisspelled(s *scenario) (repair func()) {
	user := s.serveWithDefaultCertificate()
	s.awaitNormal("the default certificate is deployed")

	s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		spec.Ingress.TLS.DefaultCertificate = &v1alpha1.NamespacedReference{Namespace: tenant, Name: "typo"}
	})
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "default certificate", tenant+"/typo")
	s.rollOut(user)
	s.restartControllers(nil)
	s.serve(s.newSite(bystander, "later")) // shows that the new leader has deployed an output
	s.awaitEarlierRevision("template")
	s.rollOut(user)
	return s.useDefaultCertificate
}

// serveWithDefaultCertificate configures a wildcard default certificate, and serves a bystander's site that relies on it.
func (s *scenario) serveWithDefaultCertificate() *site {
	s.t.Helper()
	s.issueDefaultCertificate("*.outages.example")
	s.useDefaultCertificate()
	user := s.newSite(bystander, "user")
	user.https = true
	s.serve(user)
	return user
}

// issueDefaultCertificate stores a new certificate for host in the tenant's Secret "default".
func (s *scenario) issueDefaultCertificate(host string) {
	s.t.Helper()
	certificate, key := s.authority.Issue(host, nil)
	s.putSecret(tenant, "default", certificate, key)
}
