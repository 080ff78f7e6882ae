package preview

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// StandInClusterIP replaces the address that the API server would assign.
const StandInClusterIP = "192.0.2.1"

// withStandIns returns the input of the decision. Each Service and Secret that may exist but is not available gets a
// valid stand-in, so that its absence hides no other finding.
func (p *preview) withStandIns() (*routes.Input, error) {
	out := &routes.Input{
		Objects: routes.Objects{Classes: p.in.classesFor(&p.Request), Ingresses: p.ingresses, Services: slices.Clone(p.in.Services)},
		Now:     p.Now,
	}
	given := sets.New[model.Object]()
	for i, s := range p.in.Services {
		if s.Spec.ClusterIP == "" && s.Spec.Type != corev1.ServiceTypeExternalName {
			out.Services[i] = s.DeepCopy()
			out.Services[i].Spec.ClusterIP = StandInClusterIP
		}

		given.Insert(model.Object{Kind: "Service", Namespace: s.Namespace, Name: s.Name})
	}

	for _, s := range p.in.Secrets {
		parsed := secrets.Parse(s)
		given.Insert(parsed.Object)
		p.keyPairs[parsed.Object] = parsed.Pair
		out.Secrets = append(out.Secrets, parsed)
	}

	// needed has the uses of each object that gets a stand-in. shown has, by kind, those objects that the report counts.
	needed := map[model.Object][]routes.Dependency{}
	shown := map[string]sets.Set[model.Object]{"Service": {}, "Secret": {}}
	for _, d := range routes.Dependencies(p.ingresses, &p.options) {
		needsStandIn := !given.Has(d.Object) && p.in.IsUnknown != nil && p.in.IsUnknown(d.Object)
		if !needsStandIn {
			continue
		}

		// If the real certificate does not cover an unlisted host, neither controller uses it for that host.
		d.Hosts = append(d.Hosts, d.UnlistedHosts...)
		needed[d.Object] = append(needed[d.Object], d)
		result := p.results[d.User]
		if result == nil || p.shows(result.Namespace) {
			shown[d.Kind].Insert(d.Object)
		}
		if result != nil && !slices.Contains(result.Assumed, d.String()) {
			result.Assumed = append(result.Assumed, d.String())
		}
	}

	if count := len(shown["Service"]); count > 0 {
		p.notChecked("the type, ports and annotations of the Services that are not in the input (%d); they are assumed to be valid", count)
	}
	if count := len(shown["Secret"]); count > 0 {
		p.notChecked("the certificates and passwords of the Secrets that are not in the input (%d); they are assumed to be valid", count)
	}

	for name, uses := range needed {
		if name.Kind == "Service" {
			out.Services = append(out.Services, StandInService(uses))
			continue
		}

		p.keyPairs[name] = nil
		secret, err := StandInSecret(uses, p.Now)
		if err != nil {
			return nil, fmt.Errorf("creating a stand-in for %s: %w", name, err)
		}

		out.Secrets = append(out.Secrets, secrets.Parse(secret))
	}
	return out, nil
}

// StandInService returns a Service with the ports of its uses, of which there must be at least one.
func StandInService(uses []routes.Dependency) *corev1.Service {
	meta := metav1.ObjectMeta{Namespace: uses[0].Namespace, Name: uses[0].Name}
	s := &corev1.Service{
		ObjectMeta: meta,
		Spec:       corev1.ServiceSpec{ClusterIP: StandInClusterIP, Selector: map[string]string{"app": meta.Name}},
	}
	for _, use := range uses {
		s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{Name: use.Port.Name, Port: use.Port.Number})
	}
	return s
}

// standInKey needs no randomness, because it is never served.
var standInKey = sync.OnceValue(func() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)) })

// StandInSecret returns a password file, or a certificate for the hosts that use it, which is also a CA.
// There must be at least one use.
func StandInSecret(uses []routes.Dependency, now time.Time) (*corev1.Secret, error) {
	meta := metav1.ObjectMeta{Namespace: uses[0].Namespace, Name: uses[0].Name}
	const hash = "$apr1$stand.in$AAAAAAAAAAAAAAAAAAAAA."
	switch uses[0].PasswordFormat {
	case "auth-file":
		return &corev1.Secret{ObjectMeta: meta, Data: map[string][]byte{"auth": []byte("user:" + hash)}}, nil
	case "auth-map":
		return &corev1.Secret{ObjectMeta: meta, Data: map[string][]byte{"user": []byte(hash)}}, nil
	}

	hosts := sets.New[string]()
	for _, use := range uses {
		hosts.Insert(use.Hosts...)
	}

	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: meta.Name}, // so that a preview shows a switch to another CA
		DNSNames:              sets.List(hosts.Delete("", model.AnyHost)),
		NotBefore:             now.Add(-time.Hour),
		NotAfter:              now.Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
	}

	key := standInKey()
	certificate, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}

	encodedKey, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}

	certificate = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	return &corev1.Secret{ObjectMeta: meta, Type: corev1.SecretTypeTLS, Data: map[string][]byte{
		corev1.TLSCertKey:       certificate,
		"ca.crt":                certificate,
		corev1.TLSPrivateKeyKey: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey}),
	}}, nil
}
