package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// clientAuth has the values of the auth-tls annotations.
type clientAuth struct {
	clientAccess
	errorPage       string
	passCertificate bool
	// invalid is true if a value could not be parsed.
	invalid bool
}

// clientAccess has the values that decide which clients are admitted. subject is a result of subjectPattern.
type clientAccess struct {
	secret, mode, subject string
	depth                 int
}

const (
	maxVerifyDepth = 100
	// maxVerifyDepths bounds the depths with which a namespace uses one Secret, because each needs its own files.
	maxVerifyDepths = 4
)

var errorPagePattern = regexp.MustCompile(`^https?://[A-Za-z0-9][A-Za-z0-9._~:/?#@!&()*+,;=%-]{0,1000}$`)

// The annotations apply to hosts and not to routes, so the decision applies them: see chooseClientPolicies.
var clientAuthFeature = register(feature[clientAuth]{
	annotations: []annotation[clientAuth]{
		clientAnnotation("secret", "Requires a client certificate on all paths of the hosts. It names a Secret with `ca.crt` and optionally `ca.crl`, in the same namespace or in `sharedClientCAs`. Needs HAProxy 3.4.4.",
			func(a *clientAuth, value string) error {
				a.secret = value
				if value == "" {
					return errors.New("expected the name of a Secret")
				}
				return nil
			}),
		clientAnnotation("verify-client", "`on` (the default), `off`, `optional` or `optional_no_ca`.",
			func(a *clientAuth, value string) (err error) {
				a.mode, err = parseChoice(value, "on", "off", "optional", "optional_no_ca")
				return err
			}),
		clientAnnotation("verify-depth", "The number of intermediate certificates that a client's chain may have. The default is 1, which 0 also selects.",
			func(a *clientAuth, value string) error {
				depth, err := strconv.Atoi(value)
				if err != nil || depth < 0 {
					return errors.New("expected a number that is not negative")
				}
				a.depth = min(depth, maxVerifyDepth)
				return nil
			}),
		clientAnnotation("error-page", "An absolute URL to which clients without a valid certificate are redirected.",
			func(a *clientAuth, value string) error {
				a.errorPage = value
				if value != "" && !errorPagePattern.MatchString(value) {
					return errors.New("expected an http or https URL without variables")
				}
				return nil
			}),
		clientAnnotation("pass-certificate-to-upstream", "Sends the client's certificate as URL-encoded PEM in the header `ssl-client-cert`.",
			func(a *clientAuth, value string) (err error) {
				a.passCertificate, err = parseBool(value)
				return err
			}),
		clientAnnotation("match-cn", "A regular expression, such as `CN=(alice\\|bob)`, that must occur in the client's subject.",
			func(a *clientAuth, value string) (err error) {
				a.subject, err = subjectPattern(value)
				return err
			}),
	},
	protects: (*clientAuth).protects,
	resolve: func(_ *clientAuth, _ *decision, c *ingressInfo) error {
		if c.clientAuthErr != nil {
			return fmt.Errorf("annotation %sauth-tls-secret cannot be enforced: %w", ingressNginx, c.clientAuthErr)
		}
		return nil
	},
	apply: func(*clientAuth, *routeConfig) {},
})

func clientAnnotation(name, description string, parse func(*clientAuth, string) error) annotation[clientAuth] {
	return annotation[clientAuth]{keys: keys(ingressNginx, "auth-tls-"+name), description: description, parse: func(a *clientAuth, value string) error {
		err := parse(a, value)
		a.invalid = a.invalid || err != nil
		return err
	}}
}

func (a *clientAuth) protects() bool {
	return a.invalid || a.subject != "" || a.mode != "off" && (a.secret != "" || a.mode != "")
}

// clientAuthOf returns the values of a revision with their defaults, or nil if it asks for no certificates. i may be nil.
func clientAuthOf(i *networkingv1.Ingress) *clientAuth {
	if i == nil {
		return nil
	}
	for key := range i.Annotations {
		if !strings.HasPrefix(key, ingressNginx+"auth-tls-") {
			continue
		}
		parsed := parseAnnotations(i.Annotations, i)
		a := clientAuthFeature.of(&parsed.settings)
		if a == nil || !a.protects() {
			return nil
		}
		a.secret = strings.TrimPrefix(a.secret, i.Namespace+"/")
		a.mode = cmp.Or(a.mode, "on")
		a.depth = cmp.Or(a.depth, 1)
		return a
	}
	return nil
}

// clientPolicy is how a host treats client certificates.
type clientPolicy struct {
	*clientAuth
	ingress Object
	// ca is nil if the policy cannot be enforced, which closes the host.
	ca *ClientCA
}

// clientPolicies is the part of a decision that concerns client certificates.
type clientPolicies struct {
	// byHost has the policy for the routes of a namespace. On a shared host, one tenant must not lock out another's clients.
	byHost map[namespaceHost]*clientPolicy
	cas    map[clientCAKey]parsedClientCA
	// depths counts toward maxVerifyDepths.
	depths map[secretUse]int
}

type clientCAKey struct {
	secret *Secret
	depth  int
}

type parsedClientCA struct {
	ca  *ClientCA
	err error
}

type secretUse struct {
	secret    *Secret
	namespace string
}

// chooseClientPolicies gives each host the policy of its oldest Ingress that has one. It must see all Ingresses
// before any route is added, because a newer Ingress also protects the routes of older ones.
func (d *decision) chooseClientPolicies() {
	d.clients = clientPolicies{byHost: map[namespaceHost]*clientPolicy{}, cas: map[clientCAKey]parsedClientCA{}, depths: map[secretUse]int{}}
	for _, c := range d.served() {
		if a := clientAuthOf(c.Ingress); a != nil {
			c.clientAuthErr = d.addClientPolicy(c, a)
		}
	}
	// A quarantined revision closes the hosts whose policy it would add or change.
	for _, c := range d.ingresses {
		rejected := d.rejectedIngresses[c.object()]
		if c.omitted {
			rejected = c.Ingress
		}
		a := clientAuthOf(rejected)
		if a == nil || c.ignored {
			continue
		}
		for _, key := range d.policyHosts(rejected) {
			if current := d.clients.byHost[key]; current == nil || a.invalid || current.clientAccess != a.clientAccess {
				d.clients.byHost[key] = &clientPolicy{clientAuth: a, ingress: c.object()}
			}
		}
	}
}

// policyHosts returns the hosts on which an Ingress may have routes.
func (d *decision) policyHosts(i *networkingv1.Ingress) (out []namespaceHost) {
	rules := i.Spec.Rules
	if len(rules) == 0 {
		rules = []networkingv1.IngressRule{{}} // a default backend for all hosts
	}
	for _, rule := range rules {
		if host, ok := d.usableHost(i.Namespace, rule.Host); ok {
			out = append(out, namespaceHost{i.Namespace, host})
		}
	}
	return out
}

// addClientPolicy registers the policy of a served Ingress. An error closes the routes of that Ingress.
func (d *decision) addClientPolicy(c *ingressInfo, a *clientAuth) error {
	policy := &clientPolicy{clientAuth: a, ingress: c.object()}
	var err error
	policy.ca, err = d.resolveClientCA(c, a)
	isUsed := false
	for _, key := range d.policyHosts(c.Ingress) {
		switch older := d.clients.byHost[key]; {
		case key.host == AnyHost || d.owners.ownerOf(key.host) != c.Namespace:
			d.clients.byHost[key] = &clientPolicy{clientAuth: a, ingress: c.object()}
			err = errors.New("client certificates need a host that the namespace owns; set such a host in every rule")
		case older == nil:
			d.clients.byHost[key] = policy
			isUsed = true
		case older.clientAccess != a.clientAccess:
			err = fmt.Errorf("the older %s has other auth-tls annotations for host %s; make them equal", older.ingress, key.host)
		}
	}
	if isUsed && policy.ca != nil && a.subject != "" {
		d.result.subjects = append(d.result.subjects, plan.MapEntry{Key: "^" + policy.id() + a.subject, Value: "pass"})
	}
	return err
}

// id starts the keys of the policy's rows. It has subjectIDBytes bytes, and survives edits.
func (p *clientPolicy) id() string { return digest(p.ingress.String()) }

func (d *decision) resolveClientCA(c *ingressInfo, a *clientAuth) (*ClientCA, error) {
	var secret *Secret
	var err error
	switch namespace, name, isForeign := strings.Cut(a.secret, "/"); {
	case a.invalid:
		err = errors.New("an auth-tls annotation is invalid")
	case a.secret == "" || a.mode == "off":
		err = errors.New("no client certificate can be verified; set auth-tls-secret, and do not turn auth-tls-verify-client off")
	case !isForeign:
		secret, err = d.referencedSecret(c, a.secret)
	case slices.Contains(d.options.SharedClientCAs, a.secret):
		secret, err = d.useSecret(Object{"Secret", namespace, name})
	default:
		err = errors.New("auth-tls-secret names a Secret of another namespace; copy it, or ask the operator to add it to sharedClientCAs")
	}
	if err != nil {
		return nil, err
	}
	key := clientCAKey{secret, a.depth}
	parsed, known := d.clients.cas[key]
	if !known {
		use := secretUse{secret, c.Namespace}
		if d.clients.depths[use] == maxVerifyDepths {
			return nil, fmt.Errorf("%s is used with more than %d values of auth-tls-verify-depth; use fewer", secret, maxVerifyDepths)
		}
		d.clients.depths[use]++
		parsed.ca, parsed.err = parseClientCA(secret, a.depth)
		if parsed.err == nil && d.options.exceedsPEMLimit(secret.Object, parsed.ca.revocations) {
			parsed = parsedClientCA{err: fmt.Errorf("ca.crl of %s has %s", secret, tooLargeAdvice)}
		}
		d.clients.cas[key] = parsed
	}
	return parsed.ca, parsed.err
}

// clientCAOf returns the CA for the handshakes of a host, or nil.
func (d *decision) clientCAOf(host string) *ClientCA {
	if len(d.clients.byHost) == 0 {
		return nil
	}
	if policy := d.clients.byHost[namespaceHost{d.owners.ownerOf(host), host}]; policy != nil {
		return policy.ca
	}
	return nil
}

// applyClientPolicy gives a route the policy of its host. One row has all that decides about a client, so that an
// update is atomic.
func (d *decision) applyClientPolicy(r *routeConfig) {
	policy := d.clients.byHost[namespaceHost{r.ingress.Namespace, r.host}]
	if policy == nil || r.ingress.closed {
		return
	}
	r.flag("client-cert")
	if strings.HasPrefix(r.path, acmePath+"/") {
		r.flag("client-cert-acme")
	} else if policy.ca == nil {
		r.err = fmt.Errorf("%s requires client certificates on host %s, but they cannot be verified; see its events", policy.ingress, r.host)
	}
	if policy.ca == nil {
		return
	}
	options := "," + policy.mode + ","
	if policy.subject != "" {
		options += "subject,"
	}
	if policy.passCertificate {
		options += "pass,"
	}
	r.addRow(r.host, "client-cert", policy.ca.id+"|"+policy.id()+"|"+options)
	if policy.errorPage != "" {
		r.addRow(policy.id(), "client-error-page", policy.errorPage)
	}
}
