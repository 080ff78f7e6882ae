package parse

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// portable matches the implemented annotations that work on every kind of route. The others select or rewrite routes,
// apply to a whole host, or have a counterpart in the Gateway API.
var portable = regexp.MustCompile(`/(\w+-source-range|auth-.*|enable-global-auth|satisfy|limit-.*|(proxy|client-max)-body-size|proxy-(read|send)-timeout|proxy-redirect-.*|proxy-cookie-.*|enable-access-log|backend-protocol|force-ssl-redirect)$`)

// forConnections matches those of them that work on a TLSRoute, or that turn off a default which would close it.
var forConnections = regexp.MustCompile(`/(\w+-source-range|enable-global-auth|satisfy|limit-.*)$`)

func isPortable(kind, key string) bool {
	if kind == model.KindTLSRoute {
		return forConnections.MatchString(key)
	}
	return portable.MatchString(key) && !appliesToHost(key) && !strings.HasSuffix(key, "-snippet")
}

// NewDeclaration returns a declaration without rules for an object of another front end. spec identifies the
// revision of everything but the annotations.
func NewDeclaration(kind string, meta *metav1.ObjectMeta, spec string) *Declaration {
	annotations := digestOf(struct{}{}, meta.Annotations)
	d := &Declaration{
		Origin: model.Origin{Object: model.Object{Kind: kind, Namespace: meta.Namespace, Name: meta.Name}, Generation: meta.Generation},
		Meta:   meta,
		Digest: model.Digest(annotations, spec),
	}
	if meta.Generation > 0 {
		d.GenerationDigest = model.Digest(annotations, strconv.FormatInt(meta.Generation, 10))
	}
	return d
}

// Builder applies the annotations of a declaration and the fleet's defaults to the drafts of another front end.
type Builder struct{ parser parser }

// NewBuilder parses the annotations into a result of NewDeclaration. onlyChallenges means that all its paths are ACME
// challenges.
func NewBuilder(d *Declaration, onlyChallenges bool, options *Options) *Builder {
	// The annotations mean the same as on an Ingress without rules.
	source := networkingv1.Ingress{ObjectMeta: *d.Meta}
	source.Annotations = maps.Clone(source.Annotations)
	if d.Kind == model.KindTLSRoute {
		// The route does what these ask for.
		maps.DeleteFunc(source.Annotations, func(key, _ string) bool { return strings.HasSuffix(key, "/ssl-passthrough") })
	}

	waived := splitList(source.Annotations[AnnotationWaiver])
	var refused, notApplied, ignored []string
	for _, key := range slices.Sorted(maps.Keys(source.Annotations)) {
		if !isImplemented(key) || isPortable(d.Kind, key) || slices.Contains(waived, key) {
			continue
		}

		delete(source.Annotations, key)
		switch {
		case isBackendTLS(key) && securesBackend(key, d.Meta.Annotations[key]):
			refused = append(refused, key)
		case isBackendTLS(key):
			ignored = append(ignored, key)
		case d.Kind == model.KindTLSRoute && !affectsAccess(key):
			notApplied = append(notApplied, key)
		default:
			refused = append(refused, key)
		}
	}

	p := parser{out: d, hasTLS: func(string) bool { return false }}
	p.parseWithDefaults(&source, onlyChallenges && hasOnlyChallenges(&source), options)
	p.unsupported = append(p.unsupported, refused...)
	p.ignored = append(p.ignored, ignored...)
	p.traffic.BackendTLS = nil // a default does not apply, because routes have BackendTLSPolicies
	d.BackendTLS = nil
	d.Closed = p.closes()
	d.Problems = p.problems(d.At(AnnotationsField), d.Object)
	if len(notApplied) > 0 {
		d.Problems = append(d.Problems, model.NewProblem(d.At(AnnotationsField), model.ReasonAnnotationNotApplied,
			"these annotations have no effect, because the proxies cannot read the requests: %s; remove them", formatKeys(notApplied)))
	}
	return &Builder{parser: p}
}

// Draft returns a draft for a literal path, without a host or a backend.
func (b *Builder) Draft(field string, path model.Path) Draft {
	c := b.parser.draft(b.parser.out.At(field), model.SiteName{}, path)
	c.Listed = true
	c.Literal = path
	c.Indirect = b.parser.out.Auth != nil
	return c
}

// UnenforceableAnnotations lists the keys that may be meant to protect an object that takes no annotations, or returns "".
func UnenforceableAnnotations(all map[string]string) string {
	a := parseAnnotations(all, nil)
	keys := sets.New(a.unsupported...)
	for _, key := range a.ignored {
		if strings.HasSuffix(key, "-snippet") {
			keys.Insert(key)
		}
	}
	return formatKeys(sets.List(keys))
}

// ValidateHeaders applies the rules for the header edits of snippets. The error quotes no value.
func ValidateHeaders(h *model.Headers) error {
	all := slices.Concat(h.AddRequest, h.AddResponse)
	for _, name := range slices.Concat(h.RemoveRequest, h.RemoveResponse) {
		all = append(all, model.Header{Name: name})
	}

	bytes := 0
	for _, header := range all {
		if err := new(headerList).add(header.Name, header.Value); err != nil {
			return fmt.Errorf("the edit of the header %s %w", model.Quote(header.Name), err)
		}

		bytes += len(header.Name) + len(": ") + len(header.Value)
	}

	if bytes > maxEditedHeaderBytes {
		return fmt.Errorf("the header edits exceed %d bytes", maxEditedHeaderBytes)
	}
	return nil
}

// ValidateCORS applies the rules for the CORS annotations, but also accepts an origin such as https://*.
func ValidateCORS(c *model.CORS) error {
	for _, origin := range c.Origins {
		if !corsOriginPattern.MatchString(strings.Replace(origin, "://*", "://any", 1)) {
			return fmt.Errorf("the origin %s is invalid", model.Quote(origin))
		}
	}

	for _, list := range []string{c.Methods, c.Headers, c.Exposed} {
		if len(list) > maxCORSValueBytes || !corsListPattern.MatchString(list) {
			return errors.New("a list of the CORS filter is too long, or has an unusual character")
		}
	}
	return nil
}
