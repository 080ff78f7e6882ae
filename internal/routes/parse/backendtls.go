package parse

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

const (
	backendTLSPrefix = ingressNginx + "proxy-ssl-"
	backendSecretKey = backendTLSPrefix + "secret"
	backendVerifyKey = backendTLSPrefix + "verify"
)

// backendTLS has the values of the proxy-ssl annotations.
type backendTLS struct {
	secret, verify, name string
	// serverName is "on", "off" or empty.
	serverName string
	// notApplied has the invalid values that close nothing.
	notApplied []error
}

// backendTLSAnnotations only store the Secret and the verification, which completeBackendTLS validates. A Service that
// asks for either closes its routes, because they have no effect there.
var backendTLSAnnotations = []annotationGroup{
	{
		support: implemented, keys: []string{backendSecretKey},
		description: "A Secret of the same namespace, with a client certificate for the pods, `ca.crt`, or both. See [TLS to pods](#tls-to-pods).",
		onlyIf:      func(_ string, i *networkingv1.Ingress) bool { return i != nil },
		parse: func(s *settings, value string) error {
			s.backendTLS.secret = value
			return nil
		},
	},
	{
		support: implemented, keys: []string{backendVerifyKey},
		description: "`on` requires the pods to have a certificate for `proxy-ssl-name` from a CA in `proxy-ssl-secret`.",
		onlyIf:      func(value string, i *networkingv1.Ingress) bool { return i != nil || isOff(value) },
		parse: func(s *settings, value string) error {
			s.backendTLS.verify = value
			return nil
		},
	},
	{
		support: implemented, keys: []string{backendTLSPrefix + "name"},
		description: "The DNS name for `proxy-ssl-verify` and `proxy-ssl-server-name`.",
		parse: func(s *settings, value string) error {
			s.backendTLS.setName(value)
			return nil
		},
	},
	{
		support: implemented, keys: []string{backendTLSPrefix + "server-name"},
		description: "`on` sends `proxy-ssl-name` to the pods as the TLS server name, and `off` sends none.",
		parse: func(s *settings, value string) error {
			s.backendTLS.setServerName(value)
			return nil
		},
	},
}

func isOff(value string) bool { return isOneOf("off", "false")(strings.TrimSpace(value), nil) }

func isWithoutSecret(_ string, i *networkingv1.Ingress) bool {
	return i == nil || i.Annotations[backendSecretKey] == ""
}

func isWithoutVerification(_ string, i *networkingv1.Ingress) bool {
	return i == nil || !isOneOf("on")(strings.TrimSpace(i.Annotations[backendVerifyKey]), i)
}

func (t *backendTLS) setName(value string) {
	switch name := strings.ToLower(value); {
	case slices.Contains([]string{"", "$host", "$http_host", "$best_http_host"}, name): // the pods get the request's host
	case len(validation.IsDNS1123Subdomain(name)) == 0:
		t.name = name
	default:
		err := fmt.Errorf("annotation %sname has no effect: %w", backendTLSPrefix, withValue(value, errors.New("expected a DNS name")))
		t.notApplied = append(t.notApplied, err)
	}
}

func (t *backendTLS) setServerName(value string) {
	choice, err := parseChoice(value, "on", "off")
	if err != nil {
		t.notApplied = append(t.notApplied, fmt.Errorf("annotation %sserver-name has no effect: %w", backendTLSPrefix, err))
		return
	}
	t.serverName = choice
}

// completeBackendTLS sets traffic.BackendTLS for an Ingress.
func (a *annotations) completeBackendTLS(i *networkingv1.Ingress) {
	given := &a.backendTLS
	out := model.BackendTLS{Secret: secretName(i.Namespace, given.secret), Verify: strings.EqualFold(given.verify, "on"), Name: given.name}
	if given.secret != "" && (out.Secret.Name == "" || out.Secret.Namespace != i.Namespace) {
		out.Secret = model.Object{}
		a.invalid = append(a.invalid, invalidAnnotation(backendSecretKey, errors.New("expected the name of a Secret in the namespace of the Ingress")))
	}
	if given.verify != "" && !out.Verify && !isOff(given.verify) {
		a.invalid = append(a.invalid, invalidAnnotation(backendVerifyKey, withValue(given.verify, errors.New("expected on or off"))))
	}

	// nginx sends no server name by default. Without a Secret, the default stays that of all other backends with TLS.
	switch {
	case given.serverName == "on" && given.name != "":
		out.ServerName = model.SendsName
	case given.serverName == "off", given.serverName == "" && given.secret != "":
		out.ServerName = model.SendsNoName
	}

	if out != (model.BackendTLS{Name: out.Name}) {
		a.traffic.BackendTLS = &out
	}
}

// isBackendTLS reports whether a key is one of backendTLSAnnotations.
func isBackendTLS(key string) bool {
	return strings.HasPrefix(key, backendTLSPrefix) && isImplemented(key)
}

// securesBackend reports whether one of those asks for a client certificate or for verification.
func securesBackend(key, value string) bool {
	return key == backendSecretKey || key == backendVerifyKey && !isOff(value)
}

// BackendChecks returns the part of BackendTLS that authenticates the proxy or the pods, or nil if there is none.
func (d *Declaration) BackendChecks() *model.BackendTLS {
	switch t := d.BackendTLS; {
	case t != nil && t.Verify:
		return &model.BackendTLS{Secret: t.Secret, Verify: true, Name: t.Name}
	case t != nil && t.Secret.Name != "":
		return &model.BackendTLS{Secret: t.Secret}
	}
	return nil
}

// backendTLSUses returns the files that are made from the Secret. The CA file is shared with a BackendTLSPolicy for that Secret.
func backendTLSUses(t *model.BackendTLS) []SecretUse {
	if t == nil || t.Secret.Name == "" {
		return nil
	}

	uses := []SecretUse{{Object: t.Secret, Form: "client certificate"}}
	if t.Verify {
		uses = append(uses, backendCAUses([]model.Object{t.Secret})...)
	}
	return uses
}

// addBackendTLS charges for the server keywords, and for the digests in the names of backends and in rows. Each path can
// have a canary, whose backend gets the same keywords.
func (m *meter) addBackendTLS(d *Declaration, rules []Rule) {
	t := d.BackendTLS
	if t == nil {
		return
	}

	const suffixBytes, storedBytes, planBytes = 50, 60, 500
	m.routeValueBytes += suffixBytes
	services := sets.New(d.Standby).Delete("")
	canaries := 0
	for _, rule := range rules {
		for at := range rule.Drafts {
			if to := rule.Drafts[at].To; to != nil {
				services.Insert(to.Name + ":" + PortName(to.Port))
				canaries++
			}
		}
	}

	nameBytes := len(t.Name) + len(t.Secret.Namespace) + len(t.Secret.Name)
	m.StoredBytes += nameBytes + (len(services)+canaries)*storedBytes
	m.MainBytes += 2*nameBytes + (len(services)+canaries)*storedBytes
	m.PlanBytes += (len(services) + canaries) * (planBytes + nameBytes)
}
