package parse

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// parseWithDefaults parses the annotations of an object, and the defaults for traffic that it inherits.
//
// The fleet has two kinds of defaults:
//   - A traffic default, such as proxy-body-size, is copied into the annotations before they are parsed. The object's own
//     value wins unless the default is locked. An own value that loses is reported as overruled.
//   - A default protection, such as auth-url, is not copied. Declaration.Inherited records it for package resolve.
//
// An object that only solves ACME challenges overrides no protection.
func (p *parser) parseWithDefaults(source *networkingv1.Ingress, isACMESolver bool, options *Options) {
	d := &options.Defaults

	// 1. Merge the snippets' directives, and then the traffic defaults, into a copy of the annotations.
	declared, directives := withDirectives(source.Annotations)
	merged := *source
	merged.Annotations, p.out.invalidTuning = withoutInvalidTuning(declared, d.Locked, &directives)
	own := ownAnnotationsOf(merged.Annotations)
	overruled := d.dropOutranking(merged.Annotations, own)
	overruled = append(overruled, d.copyTrafficDefaults(merged.Annotations, own)...)

	// 2. Parse the result.
	p.annotations = annotations{directives: directives, invalid: directives.conflicts}
	p.parse(merged.Annotations, source)
	p.ignoreFittingBuffers(merged.Annotations, int(options.Limits.MaxHeaderBytes))
	p.overruled = overruled
	for _, t := range p.out.invalidTuning {
		p.absent = append(p.absent, t.asAbsent())
	}

	p.enforceLockedTimeouts(d)
	p.traffic.BufferBody = p.delivery.buffers && !d.Parsed.BufferBody
	p.traffic.StreamBody = p.delivery.streams && d.Parsed.BufferBody
	p.checkConfigMapNames(source.Namespace)
	p.completeSnippets(source, options)
	p.completeBackendTLS(source)
	p.complete(&merged)
	p.overruledHeaders = d.BindHeaders(p.traffic.Headers)
	p.completeResponseRewrites(options)
	p.completeAccessLog(options)
	p.out.Unlogged = p.traffic.Unlogged
	customErrorsAreOwn := merged.Annotations[AnnotationCustomErrors] == source.Annotations[AnnotationCustomErrors]
	p.completeCustomErrors(options.ErrorPages, customErrorsAreOwn)

	// 3. Decide on the protections. Options such as auth-signin cannot modify the default auth-url, so they are dropped.
	if d.set.Has(ExternalAuth) && p.auth.external.url == nil {
		p.auth.external = externalAuth{}
	}
	if p.auth.wantsDefault && d.Auth == nil && p.auth.external.url == nil {
		p.invalid = append(p.invalid, errors.New("annotation "+ingressNginx+"enable-global-auth is true, but the fleet has no default authentication; set auth-url"))
	}

	p.out.Protections = p.protections(source)
	p.out.own = p.ownChecksOf(own)
	p.out.BackendTLS = p.traffic.BackendTLS
	p.out.Inherited = d.ForOperator()
	if !isACMESolver {
		p.inheritProtections(d, own)
	}
}

// ownAnnotations has the implemented annotations that an object sets and does not waive, by their names without the prefix.
type ownAnnotations map[string]string

func ownAnnotationsOf(all map[string]string) ownAnnotations {
	own := ownAnnotations{}
	waived := splitList(all[AnnotationWaiver])
	for key, value := range all {
		if isImplemented(key) && !slices.Contains(waived, key) {
			own[strings.TrimPrefix(key, ingressNginx)] = strings.TrimSpace(value)
		}
	}
	return own
}

// hasOnlyChallenges recognizes the Ingresses that cert-manager creates: all their paths are ACME challenges. Any implemented
// annotation other than an allow list disqualifies an Ingress, because a snippet, for example, could add other routes.
func hasOnlyChallenges(i *networkingv1.Ingress) bool {
	for key := range i.Annotations {
		if isImplemented(key) && kindOf(strings.TrimPrefix(key, ingressNginx)) != AllowList {
			return false
		}
	}

	return i.Spec.DefaultBackend == nil && !slices.ContainsFunc(i.Spec.Rules, hasOrdinaryPath)
}

func hasOrdinaryPath(rule networkingv1.IngressRule) bool {
	return slices.ContainsFunc(pathsOf(&rule), func(p networkingv1.HTTPIngressPath) bool { return !urlpath.IsChallenge(p.Path) })
}

// outrankedBy maps an annotation to another that takes precedence, and is therefore locked with it.
var outrankedBy = map[string]string{
	"session-cookie-expires": "session-cookie-max-age",
	"upstream-hash-by":       "affinity",
	redirectFrom:             redirectTo,
	redirectTo:               redirectFrom,
	"custom-http-errors":     "disable-proxy-intercept-errors",
}

// dropOutranking deletes the annotations that would take precedence over a locked default from both maps, and returns
// their names.
func (d *Defaults) dropOutranking(merged map[string]string, own ownAnnotations) (overruled []string) {
	for _, locked := range d.Locked {
		if name := outrankedBy[locked]; own[name] != "" && own[name] != string(d.Annotations[name]) {
			overruled = append(overruled, name)
			delete(own, name)
			delete(merged, ingressNginx+name)
		}
	}
	return overruled
}

// copyTrafficDefaults writes the traffic defaults that apply into merged, and takes them off its waiver list, which would
// turn them off. It returns the names of the annotations whose value a locked default has replaced.
func (d *Defaults) copyTrafficDefaults(merged map[string]string, own ownAnnotations) (overruled []string) {
	waived := splitList(merged[AnnotationWaiver])
	for name, value := range d.Annotations {
		key := ingressNginx + name
		given, isOwn := own[name]
		overridesDefault := isOwn && !slices.Contains(d.Locked, name)
		if overridesDefault || !trafficDefault.MatchString(name) {
			continue
		}
		if isOwn && given != string(value) {
			overruled = append(overruled, name)
		}

		waived = slices.DeleteFunc(waived, func(other string) bool { return other == key })
		merged[AnnotationWaiver] = strings.Join(waived, ",")
		merged[key] = string(value)
		if name == "ssl-redirect" {
			delete(merged, key) // the frontend applies this default to whole hosts
		}
	}
	return overruled
}

// enforceLockedTimeouts applies a lock on the read or send timeout to both, because HAProxy uses the longer one for
// both directions. For example, a proxy-send-timeout of 3600 must not lift a proxy-read-timeout that is locked at 60.
func (p *parser) enforceLockedTimeouts(d *Defaults) {
	fleet := &d.Parsed.Route.Traffic
	limit := max(cmp.Or(fleet.ReadTimeout, model.DefaultReadTimeout), fleet.SendTimeout)
	if slices.Contains(d.Locked, "proxy-read-timeout") && p.traffic.SendTimeout > limit {
		p.traffic.SendTimeout = fleet.SendTimeout
		p.overruled = append(p.overruled, "proxy-send-timeout")
	}
	if slices.Contains(d.Locked, "proxy-send-timeout") && p.traffic.ReadTimeout > limit {
		p.traffic.ReadTimeout = fleet.ReadTimeout
		p.overruled = append(p.overruled, "proxy-read-timeout")
	}
}
