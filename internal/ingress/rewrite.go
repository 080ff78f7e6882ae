package ingress

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// rewrite holds the annotations that change how paths are matched and passed on.
type rewrite struct {
	useRegex bool
	// target is the value of rewrite-target. origin, path and query are its parts.
	target, origin, path, query string
	forwardedPrefix             string
}

var rewriteFeature = register(feature[rewrite]{
	annotations: []annotation[rewrite]{
		{
			keys: keys(ingressNginx, "use-regex"), parse: parseUseRegex,
			description: "`true` makes the paths of this Ingress [regular expressions](regular-expressions.md).",
		},
		{
			keys: keys(ingressNginx, "rewrite-target"), parse: parseRewriteTarget,
			description: "[Replaces the whole path](regular-expressions.md#rewrites). `$1` to `$9` stand for the groups of the Ingress's path, which becomes a regular expression. A path that equals the value is not rewritten.",
		},
		{
			keys: keys(ingressNginx, "x-forwarded-prefix"), parse: parseForwardedPrefix,
			description: "The value of the `X-Forwarded-Prefix` header. With `rewrite-target`, it may contain `$1` to `$9`.",
		},
	},
	apply: (*rewrite).apply,
})

const (
	maxTargetBytes = 512
	// maxProtectedTargetBytes bounds the key of a row. A shorter prefix only denies more.
	maxProtectedTargetBytes = 64
	targetText              = `(?:[-A-Za-z0-9/._~!&*+,=:@]|\$[1-9])*`
)

var (
	targetPattern          = regexp.MustCompile(`^(https?://[A-Za-z0-9.-]+(?::[0-9]+)?)?(` + targetText + `)(?:\?(` + targetText + `))?\??$`)
	forwardedPrefixPattern = regexp.MustCompile(`^` + targetText + `$`)
	groupReference         = regexp.MustCompile(`\$[1-9]`)
	bracedGroupReference   = regexp.MustCompile(`\$\{([1-9])\}`)
)

func parseUseRegex(s *rewrite, value string) (err error) {
	s.useRegex, err = parseBool(value)
	return err
}

func parseRewriteTarget(s *rewrite, value string) error {
	parts := targetPattern.FindStringSubmatch(bracedGroupReference.ReplaceAllString(value, "$$$1"))
	if parts == nil || len(value) > maxTargetBytes || strings.HasPrefix(value, "http") && strings.Contains(value, "://") && (parts[1] == "" || strings.HasSuffix(parts[1], ".")) {
		return fmt.Errorf("expected a path or a URL of up to %d bytes without escapes; use no variables other than $1 to $9, and none in the host", maxTargetBytes)
	}
	s.target = value
	s.origin = parts[1]
	s.path = parts[2]
	s.query = parts[3]
	return nil
}

func parseForwardedPrefix(s *rewrite, value string) error {
	if len(value) > maxTargetBytes || !forwardedPrefixPattern.MatchString(value) {
		return fmt.Errorf("expected a path of up to %d bytes without escapes; use no variables other than $1 to $9", maxTargetBytes)
	}
	s.forwardedPrefix = value
	return nil
}

// rewrites reports whether a path of the Ingress is rewritten. s may be nil.
func (s *rewrite) rewrites(path string) bool { return s != nil && s.target != "" && s.target != path }

// expressionOf returns the regular expression that a path stands for, or nil if it is an ordinary path. An ACME
// challenge is ordinary, because cert-manager can add it to any Ingress.
func (a *annotations) expressionOf(p *networkingv1.HTTPIngressPath) (*expression, error) {
	if !a.isExpression(p) {
		return nil, nil
	}
	return parsePathExpression(p)
}

// isExpression reports whether the annotations make a path a regular expression, which may be invalid.
func (a *annotations) isExpression(p *networkingv1.HTTPIngressPath) bool {
	s := rewriteFeature.of(&a.settings)
	path := cmp.Or(p.Path, "/")
	isChallenge := strings.HasPrefix(path, acmePath) && !strings.ContainsAny(path, `()[]{}|^$*+?\`)
	return s != nil && !isChallenge && (s.rewrites(path) || s.useRegex && path != "/")
}

func parsePathExpression(p *networkingv1.HTTPIngressPath) (*expression, error) {
	return parseExpression(cmp.Or(p.Path, "/"), ptr.Deref(p.PathType, "") == networkingv1.PathTypeExact)
}

// markLiterals puts a newline before the characters of a query that are escaped if they come from a group.
var markLiterals = strings.NewReplacer("&", `\x0a&`, "+", `\x0a+`, "?", `\x0a?`)

func (s *rewrite) apply(r *routeConfig) {
	e := r.expression
	if e == nil || !s.rewrites(e.source) {
		if prefix := groupReference.ReplaceAllString(s.forwardedPrefix, ""); prefix != "" {
			r.flag("forwarded-prefix")
			r.set("forwarded-prefix", prefix)
		}
		return
	}
	r.flag("rewrite")
	// Newlines separate the parts, because no group can capture one.
	lines := []string{s.path, s.query, s.forwardedPrefix, strconv.Itoa(len(commonPrefix(s.targetPrefixes(e))))}
	if groupReference.MatchString(s.query) {
		// Earlier revisions of the Ingress library read only the first four lines.
		r.flag("query-groups")
		lines = append(lines, markLiterals.Replace(s.query+"?"))
	}
	r.rewrite = ">" + groupReference.ReplaceAllStringFunc(strings.Join(lines, `\x0a`), func(reference string) string {
		if int(reference[1]-'0') > len(e.captures) {
			return ""
		}
		return `\` + reference[1:]
	})
	if strings.HasSuffix(s.target, "?") {
		r.flag("drop-query")
	}
	if s.origin != "" {
		r.flag("rewrite-redirect")
		r.set("rewrite-origin", s.origin)
	}
}

// targetPrefixes returns results of cleanPrefix, of which one starts every path that the application receives.
// s may be nil.
func (s *rewrite) targetPrefixes(e *expression) (prefixes []string) {
	fixed := ""
	starts := e.starts
	if s.rewrites(e.source) {
		var rest string
		fixed, rest, _ = strings.Cut(s.path+"/", "$")
		starts = []string{""}
		if rest != "" && int(rest[0]-'1') < len(e.captures) {
			starts, _ = startsOf(e.captures[rest[0]-'1'])
		}
	}
	for _, start := range starts {
		prefixes = append(prefixes, cleanPrefix(fixed+start))
	}
	return prefixes
}

// protectedTarget is a prefix of the paths that a Service receives through a protected route.
type protectedTarget struct {
	host, prefix string
	service      Object
}

func (d *decision) addProtectedTarget(host, prefix string, p *networkingv1.HTTPIngressPath, subject Object) {
	if p.Backend.Service == nil || prefix == "/" {
		return
	}
	key := protectedTarget{host, prefix[:min(len(prefix), maxProtectedTargetBytes)], Object{"Service", subject.Namespace, p.Backend.Service.Name}}
	if _, ok := d.protectedTargets[key]; !ok {
		d.protectedTargets[key] = subject
	}
}

// protectedTargetRows returns the rows with which the Ingress library denies a request that another Ingress has
// rewritten to a protectedTarget. For example, /public/(.*) with the target /$1 must not serve a protected /admin.
// The request passes if the fixed part of the rewrite is as long, because its author then named that path.
func (d *decision) protectedTargetRows() (rows []plan.MapEntry) {
	rewritten := map[protectedTarget]bool{}
	for host, expressions := range d.expressions {
		for i := range expressions {
			if expressions[i].rewrite != "" {
				rewritten[protectedTarget{host: host, service: expressions[i].route.service}] = true
			}
		}
	}
	for t, owner := range d.protectedTargets {
		if rewritten[protectedTarget{host: t.host, service: t.service}] {
			rows = append(rows, plan.MapEntry{
				Key:   fmt.Sprintf("%s|%s|%s|%X", t.host, t.service.Namespace, t.service.Name, t.prefix),
				Value: fmt.Sprintf("%d|%s", len(t.prefix), owner.Name),
			})
		}
	}
	slices.SortFunc(rows, func(a, b plan.MapEntry) int { return cmp.Compare(a.Key, b.Key) })
	return rows
}
