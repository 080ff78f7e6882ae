package ingress

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/auth/policy"
)

// authentication has both methods, because holdfast-auth checks a request against one policy.
type authentication struct {
	basic      basicAuth
	external   externalAuth
	satisfyAny bool
	// policy is set by resolve.
	policy string
}

var authenticationFeature = register(feature[authentication]{
	annotations: slices.Concat(basicAuthAnnotations, externalAuthAnnotations, []annotation[authentication]{{
		keys: keys(ingressNginx, "satisfy"), parse: parseSatisfy,
		description: "`any` admits a request that passes the allow list, basic authentication or external authentication. The default is `all`. A deny list always applies.",
	}}),
	protects: (*authentication).protects,
	resolve:  (*authentication).resolve,
	apply:    (*authentication).apply,
})

func parseSatisfy(a *authentication, value string) error {
	choice, err := parseChoice(value, "all", "any")
	a.satisfyAny = choice == "any"
	return err
}

func (a *authentication) protects() bool { return a.basic.isRequested() || a.external.isRequested() }

func (a *authentication) resolve(d *decision, c *ingressInfo) (err error) {
	p := policy.Policy{Namespace: c.Namespace, Any: a.satisfyAny}
	if a.basic.isRequested() {
		p.Basic, err = a.basic.resolve(d, c)
		if err != nil {
			return fmt.Errorf("annotation %sauth-secret is unusable: %w", ingressNginx, err)
		}
	}
	if a.external.isRequested() {
		p.External, err = a.external.resolve(d, c)
		if err != nil {
			return fmt.Errorf("annotation %sauth-url is unusable: %w", ingressNginx, err)
		}
	}
	a.policy = p.Encode()
	if len(a.policy) > maxSettingBytes {
		return errors.New("the auth-* annotations are too long together; shorten them, or move hosts to another Ingress")
	}
	return nil
}

func (a *authentication) apply(r *routeConfig) {
	// cert-manager can add the path of a challenge to an existing Ingress. ingress-nginx exempts it too.
	token, isChallenge := strings.CutPrefix(r.path, acmePath+"/")
	if !a.protects() || isChallenge && token != "" && r.expression == nil {
		return
	}
	r.flag("auth")
	r.set("auth", a.policy)
	if a.basic.isRequested() {
		r.flag("auth-basic")
	}
	if a.external.isRequested() {
		r.flag("auth-url")
		r.flag("client")
		for _, backend := range a.external.backends {
			r.d.addBackend(backend)
		}
	}
	if a.external.alwaysSetCookie {
		r.flag("auth-cookies")
	}
	if a.satisfyAny {
		r.flag("auth-any")
	}
}
