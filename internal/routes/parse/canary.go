package parse

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

const (
	splitOptions = "canary-weight canary-weight-total canary-by-header canary-by-header-value canary-by-header-pattern canary-by-cookie affinity-canary-behavior"
	// minWeightTotal replaces a smaller canary-weight-total, as in ingress-nginx.
	minWeightTotal = 100
)

var canaryKeys = keys(ingressNginx, "canary "+splitOptions)

// splitAnnotations store only the value of default-backend. newCanary reads the canary annotations itself.
var splitAnnotations = []annotation[string]{
	{
		keys: keys(ingressNginx, "canary"), description: "`true` makes the Ingress [a canary](#canary-ingresses).",
		parse: func(_ *string, value string) error {
			if strings.EqualFold(value, "off") {
				return nil
			}
			_, err := parseBool(value)
			return err
		},
	},
	{
		keys: keys(ingressNginx, splitOptions), description: "They select [the requests for a canary](#canary-ingresses).",
		parse: func(*string, string) error { return nil },
	},
	{
		keys: keys(ingressNginx, "default-backend"),
		description: "A Service in the same namespace. Its first port gets the requests for a path whose own Service is missing or has no ready pods, " +
			"with that path's protections and settings, `X-Code: 503`, and the `Accept` header in `X-Format`. It has [the limits of a canary's Service](#canary-ingresses).",
		parse: func(standby *string, value string) error {
			*standby = value
			return nil
		},
	},
}

// newCanary parses a canary Ingress. It applies no other annotations and no spec.tls, which Flagger copies from the
// main Ingress. Its paths only identify those of the main Ingress by their declared text, because Argo Rollouts
// copies regular expressions without the use-regex annotation.
func newCanary(source *networkingv1.Ingress, options *Options) *Declaration {
	routesOnly := *source
	routesOnly.Annotations = nil
	routesOnly.Spec.TLS = nil
	i := newIngress(&routesOnly, &Options{})
	i.Canary = true

	// Its protections are read only to compare them with those of the main Ingress.
	p := parser{out: &Declaration{Origin: i.Origin}}
	p.out.setIngress(source)
	p.parseWithDefaults(source, false, options)
	i.own = p.out.own

	var err error
	i.Selector, err = parseSelector(func(name string) string { return strings.TrimSpace(source.Annotations[ingressNginx+name]) })
	if err != nil {
		i.Problems = append(i.Problems,
			model.NewProblem(i.At(AnnotationsField), model.ReasonCanaryIgnored, "this canary gets no requests because annotation %s%v",
				ingressNginx, err))
	}

	// The cost does not depend on the weight, so a full fleet refuses no step of a rollout.
	i.Cost = CostOf(i, &Options{})
	i.BackendTLS = p.out.BackendTLS
	i.setIngress(source)
	return i
}

// parseSelector reads the annotations that choose a canary's requests. value looks one up by its name without the prefix.
func parseSelector(value func(name string) string) (*model.Selector, error) {
	weight, err := parseWeight("canary-weight", value)
	if err != nil {
		return nil, err
	}

	total, err := parseWeight("canary-weight-total", value)
	if err != nil {
		return nil, err
	}

	total = max(total, minWeightTotal)
	s := &model.Selector{
		Header:      strings.ReplaceAll(value("canary-by-header"), "_", "-"),
		HeaderValue: value("canary-by-header-value"),
		Cookie:      value("canary-by-cookie"),
		Weight:      min(weight, total),
		Total:       total,
	}

	// Anyone can forge the affinity cookie, so it must not lead to a canary Ingress with the weight 0.
	s.Sticky = value("affinity-canary-behavior") != "legacy" && s.Weight > 0

	for _, name := range []string{"canary-by-header", "canary-by-cookie"} {
		if value(name) != "" && !cookieNamePattern.MatchString(value(name)) {
			return nil, fmt.Errorf("%s is invalid; use up to 64 characters from A-Z a-z 0-9 _ . -", name)
		}
	}

	if pattern := value("canary-by-header-pattern"); pattern != "" && s.Header != "" && s.HeaderValue == "" {
		s.HeaderPattern = headerPattern(pattern)
		if s.HeaderPattern == "" {
			return nil, errors.New("canary-by-header-pattern is invalid or too costly; use RE2 syntax, and repeat at most one character or class")
		}
	}
	return s, nil
}

func parseWeight(name string, value func(name string) string) (int, error) {
	text := value(name)
	if text == "" {
		return 0, nil
	}
	weight, err := strconv.ParseUint(text, 10, 31) // fits into a signed 32-bit integer
	if err != nil {
		return 0, fmt.Errorf("%s is invalid; use a whole number that is not negative", name)
	}
	return int(weight), nil
}

// headerPattern translates canary-by-header-pattern to PCRE, with the limits of subjectPattern. It returns "" for an
// unsupported expression.
func headerPattern(value string) string {
	parsed := parseASCIIPattern(value)
	if parsed == nil {
		return ""
	}

	// The expression may match anywhere in the header, so drop a repetition such as .* at either end. It only adds work.
	for at, sub := range parsed.Sub {
		isFirstOrLast := at == 0 || at == len(parsed.Sub)-1
		if parsed.Op == syntax.OpConcat && isFirstOrLast && sub.Op == syntax.OpStar {
			parsed.Sub[at] = &syntax.Regexp{Op: syntax.OpEmptyMatch}
		}
	}

	pattern, _ := searchPattern(parsed) // empty on error
	return pattern
}

// Overridden returns a problem if annotations of a canary have other values than those of its main Ingress.
func (d *Declaration) Overridden(main *Declaration) []model.Problem {
	var differing []string
	for key, value := range d.Meta.Annotations {
		isTakenFromMain := hasVendorPrefix(key) && !slices.Contains(canaryKeys, key)
		if isTakenFromMain && value != main.Meta.Annotations[key] {
			differing = append(differing, key)
		}
	}
	if len(differing) == 0 {
		return nil
	}

	slices.Sort(differing)
	p := model.NewProblem(d.At(AnnotationsField), model.ReasonAnnotationNotApplied,
		"a canary has the protections and settings of %s, so these annotations have no effect: %s; set them there", main.Object, formatKeys(differing))
	if !slices.ContainsFunc(differing, matters) {
		p = p.AsTuning()
	}
	return []model.Problem{p}
}

// matters is false for an annotation without which any site is Served, whatever its value.
func matters(key string) bool {
	group := annotationsByKey[key]
	return group == nil || !group.isTuning && (group.support != ignorable || group.onlyIf != nil)
}
