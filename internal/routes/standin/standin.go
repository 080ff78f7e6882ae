// Package standin makes valid replacements for the Services, Secrets and ConfigMaps that a prediction cannot read.
package standin

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// ClusterIP replaces the address that the API server would assign.
const ClusterIP = "192.0.2.1"

// Service returns a Service with the ports of its uses, of which there must be at least one.
func Service(uses []routes.Dependency) *corev1.Service {
	meta := metav1.ObjectMeta{Namespace: uses[0].Namespace, Name: uses[0].Name}
	s := &corev1.Service{
		ObjectMeta: meta,
		Spec:       corev1.ServiceSpec{ClusterIP: ClusterIP, Selector: map[string]string{"app": meta.Name}},
	}
	for _, use := range uses {
		s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{Name: use.Port.Name, Port: use.Port.Number})
	}
	return s
}

// standInKey needs no randomness, because it is never served.
var standInKey = sync.OnceValue(func() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)) })

// Secret returns a Secret that suits all of its uses, of which there must be at least one. It has a password file, or a
// certificate for the hosts that use it, which is also a CA, or both.
func Secret(uses []routes.Dependency, now time.Time) (*corev1.Secret, error) {
	meta := metav1.ObjectMeta{Namespace: uses[0].Namespace, Name: uses[0].Name}
	secret := &corev1.Secret{ObjectMeta: meta, Data: map[string][]byte{}}
	const hash = "$apr1$stand.in$AAAAAAAAAAAAAAAAAAAAA."
	for _, use := range uses {
		switch use.PasswordFormat {
		case "auth-file":
			secret.Data["auth"] = []byte("user:" + hash)
		case "auth-map":
			secret.Data["user"] = []byte(hash)
		default:
			secret.Type = corev1.SecretTypeTLS
		}
	}
	if secret.Type != corev1.SecretTypeTLS {
		return secret, nil
	}

	hosts := sets.New[string]()
	for _, use := range uses {
		hosts.Insert(use.Hosts...).Insert(use.UnlistedHosts...)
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
	secret.Data[corev1.TLSCertKey] = certificate
	secret.Data[corev1.TLSPrivateKeyKey] = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey})
	secret.Data["ca.crt"] = certificate
	return secret, nil
}
