package parse

import (
	"errors"
	"fmt"
	"maps"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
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
			"with that path's protections and settings. It has [the limits of a canary's Service](#canary-ingresses).",
		parse: func(standby *string, value string) error {
			*standby = value
			return nil
		},
	},
}

// newCanary parses a canary Ingress. It reads no other annotations and no spec.tls, which Flagger copies from the
// main Ingress. Its paths only identify those of the main Ingress by their declared text, because Argo Rollouts
// copies regular expressions without the use-regex annotation.
func newCanary(source *networkingv1.Ingress) *Ingress {
	bare := *source
	bare.Annotations = nil
	bare.Spec.TLS = nil
	i := newIngress(&bare, &Options{})
	i.Canary = true
	var err error
	i.Selector, err = parseSelector(func(name string) string { return strings.TrimSpace(source.Annotations[ingressNginx+name]) })
	if err != nil {
		i.Problems = append(i.Problems, model.NewProblem(i.At(AnnotationsField), model.ReasonCanaryIgnored, "this canary gets no requests because annotation %s%v", ingressNginx, err))
	}

	// The cost does not depend on the weight, so a full fleet refuses no step of a rollout.
	i.Cost = costOf(i, &Options{})
	i.Source = source
	i.Digest = Digest(source)
	return i
}

// parseSelector reads the annotations that choose a canary's requests. value looks one up by its name without the prefix.
func parseSelector(value func(name string) string) (*model.Selector, error) {
	s := &model.Selector{Header: strings.ReplaceAll(value("canary-by-header"), "_", "-"), HeaderValue: value("canary-by-header-value"), Cookie: value("canary-by-cookie")}
	var numbers [2]int
	for at, name := range []string{"canary-weight", "canary-weight-total"} {
		number, err := strconv.ParseUint(value(name), 10, 31) // fits into a signed 32-bit integer
		if err != nil && value(name) != "" {
			return nil, fmt.Errorf("%s is invalid; use a whole number that is not negative", name)
		}
		numbers[at] = int(number)
	}
	s.Total = max(numbers[1], minWeightTotal)
	s.Weight = min(numbers[0], s.Total)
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

// Overridden lists the annotations of a canary whose values differ from those of its main Ingress, or returns "".
func (i *Ingress) Overridden(main *Ingress) string {
	own := i.Source.Annotations
	return formatKeys(slices.DeleteFunc(slices.Sorted(maps.Keys(own)), func(key string) bool {
		return own[key] == main.Source.Annotations[key] || slices.Contains(canaryKeys, key) || !hasVendorPrefix(key)
	}))
}

// addSplits charges for the map rows of a canary, or of a standby, which is the Service in default-backend.
// A canary's cost cannot depend on the snippets of its main Ingress, so
// every route from a snippet is charged as if it had a canary.
func (m *meter) addSplits(i *Ingress, rules []Rule) {
	// Each row of a route gains two IDs, which can be those of another Ingress. A split's row has a digest as its key.
	const (
		routeRows          = 5
		idBytes            = 64
		storedBytes        = 60
		splitBytes         = 120
		longestCanaryBytes = 512
	)
	add := func(routes, textBytes int) {
		m.StoredBytes += routes * storedBytes
		m.addRows(routes, m.valueBytes+splitBytes+textBytes+routeRows*2*(len(i.Namespace)+idBytes))
	}
	var claims, snippetRoutes int
	for _, rule := range rules {
		claims += len(rule.Claims)
		for at := range rule.Snippets {
			if rule.Snippets[at].To != nil {
				snippetRoutes++
			}
		}
	}
	add(snippetRoutes, longestCanaryBytes)
	if s := i.Selector; s != nil {
		add(claims, len(s.Header)+len(s.Cookie))
		m.StoredBytes += splitBytes + 2*(len(s.Header)+len(s.Cookie)+len(s.HeaderPattern))
		m.addRows(1, idBytes+2*len(s.HeaderPattern))
	}
	if i.Standby != "" {
		add(claims+snippetRoutes, 2*len(i.Standby))
		m.Size = m.Add(backendSize)
	}
}
