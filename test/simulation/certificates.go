package simulation

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// Schedules with certificates have one Ingress with two TLS names and one Secret. world.objects holds
// the Secret's revisions under secretKey, with one of these contents in place of a route.
const (
	renewalValid     = "valid"
	renewalFirstName = "first name" // Valid, but only for the first TLS name.
	renewalOtherName = "other name"
	renewalExpired   = "expired"
	renewalMalformed = "malformed"
	// renewalRecreated deletes the Secret and creates a malformed one, which must not inherit the served certificate.
	renewalRecreated = "recreated"

	siteNamespace = "n1"
	secretName    = "tls"
	secretKey     = siteNamespace + "/" + secretName
	ingressClass  = "simulated"
	// certificateList is the name of the crt-list.
	certificateList = "certificates.txt"
)

var (
	tlsNames = []string{"a.example", "b.example"}
	// siteKey is the key of all certificates. It is fixed, so that outputs are repeatable.
	siteKey = sync.OnceValue(func() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)) })
)

// certificate is the certificate that an output serves for a TLS name.
type certificate struct {
	// serial is that of the Secret's revision.
	serial  int
	expired bool
}

// isUsableFor reports whether a revision of the Secret has a valid certificate for a TLS name.
func isUsableFor(r revision, name string) bool {
	return r.route == renewalValid || r.route == renewalFirstName && name == tlsNames[0]
}

// addCertificates makes a template serve the certificates of Ingresses, as the built-in template does.
func (i inputs) addCertificates(spec *v1alpha1.HAProxyTemplateConfigSpec) {
	class := ingressClass
	if i.state == inputsWrongClass {
		class = "misspelled"
	}
	all := []string{"*"}
	spec.WatchedResources["ingresses"] = v1alpha1.WatchedResource{APIVersion: "networking.k8s.io/v1", Resources: resourceIngresses, Namespaces: all}
	spec.WatchedResources["secrets"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: resourceSecrets, Namespaces: all, LabelSelector: "site=yes"}
	spec.WatchedResources["services"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "services", Namespaces: all}
	spec.TemplatingSettings.ExtraContext = &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"ingress":{"class":%q}}`, class)}
	spec.Files[certificateList] = v1alpha1.Template{Template: `{{ (ingress).Certificates | join "\n" }}` + "\n"}
	spec.HAProxyConfig.Template += siteTemplate + `frontend secure{{ certificates (ingress).Certificates }}
{{ if (ingress).Certificates }}  bind :8443 ssl crt-list {{ filePath "` + certificateList + `" }} strict-sni
{{ end }}`
}

// createSite creates the Ingress, its Service and its Secret.
func (s *schedule) createSite() {
	s.must(s.createSiteService(siteName))
	s.must(s.setSite(siteValid))
	s.must(s.renew(renewalValid))
}

// renewals returns the subjects of the renewCertificate fault.
func (s *schedule) renewals() []string {
	if !s.profile.certificates {
		return nil
	}
	return []string{renewalValid, renewalValid, renewalFirstName, renewalOtherName, renewalExpired, renewalMalformed, renewalRecreated, deleted}
}

// renew creates, updates or deletes the Secret.
func (s *schedule) renew(content string) error {
	if content == renewalRecreated {
		return errors.Join(s.renew(deleted), s.renew(renewalMalformed))
	}
	existed := s.objects.exists(secretKey)
	if content == deleted && !existed {
		return nil
	}
	serial := s.addRevision(secretKey, content)
	client := s.core.CoreV1().Secrets(siteNamespace)
	if content == deleted {
		return client.Delete(s.t.Context(), secretName, metav1.DeleteOptions{})
	}
	data, err := issue(serial, content)
	if err != nil {
		return err
	}
	secret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: secretName, Namespace: siteNamespace, Labels: map[string]string{"site": "yes"}},
		Type:       corev1.SecretTypeTLS,
		Data:       data,
	}
	if existed {
		_, err = client.Update(s.t.Context(), secret, metav1.UpdateOptions{})
	} else {
		_, err = client.Create(s.t.Context(), secret, metav1.CreateOptions{})
	}
	return err
}

// issue returns the data of a revision of the Secret.
func issue(serial int, content string) (map[string][]byte, error) {
	const year = 365 * 24 * time.Hour
	signed, key, err := certificates.SelfSigned(siteKey(), "", func(leaf *x509.Certificate) {
		leaf.SerialNumber = big.NewInt(int64(serial))
		leaf.DNSNames = tlsNames
		leaf.NotBefore = time.Now().Add(-year)
		leaf.NotAfter = time.Now().Add(year)
		switch content {
		case renewalFirstName:
			leaf.DNSNames = tlsNames[:1]
		case renewalOtherName:
			leaf.DNSNames = []string{"other.example"}
		case renewalExpired:
			leaf.NotAfter = time.Now().Add(-time.Hour)
		}
	})
	if err != nil {
		return nil, err
	}
	if content == renewalMalformed {
		block, _ := pem.Decode(signed)
		block.Bytes = block.Bytes[:len(block.Bytes)/2]
		signed = pem.EncodeToMemory(block)
	}
	return map[string][]byte{corev1.TLSCertKey: signed, corev1.TLSPrivateKeyKey: key}, nil
}

// parseCertificates returns the certificate that a client accepts as being for each name in a
// crt-list. As in HAProxy, the first line with a name wins.
func parseCertificates(list string, files map[string][]byte) map[string]certificate {
	found := map[string]certificate{}
	for _, line := range slices.Backward(strings.Split(list, "\n")) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		leaf := firstCertificate(files[path.Clean(words[0])])
		for _, name := range words[1:] {
			delete(found, name)
			if leaf != nil && leaf.VerifyHostname(name) == nil {
				found[name] = certificate{serial: int(leaf.SerialNumber.Int64()), expired: time.Now().After(leaf.NotAfter)}
			}
		}
	}
	return found
}

// firstCertificate returns the first certificate in a PEM file, or nil if it is malformed.
func firstCertificate(file []byte) *x509.Certificate {
	block, _ := pem.Decode(file)
	if block == nil {
		return nil
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil
	}
	return leaf
}

// staleCertificate describes a TLS name that lacks the newest usable certificate or has that of a
// deleted Secret, or returns "".
func (w *world) staleCertificate(o *output) string {
	current := w.objects.current(secretKey)
	for _, name := range tlsNames {
		c, isServed := o.certificates[name]
		if isServed && !slices.ContainsFunc(w.objects.sinceCreation(secretKey), func(r revision) bool { return r.serial == c.serial }) {
			return fmt.Sprintf("%s has the certificate of a deleted Secret in %v", name, o)
		}
		if isUsableFor(current, name) && c.serial != current.serial && o.template.state != inputsWrongClass {
			return fmt.Sprintf("%s does not have certificate %d in %v", name, current.serial, o)
		}
	}
	return ""
}
