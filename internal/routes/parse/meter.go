package parse

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

const (
	// These amounts count as one route, so that the default limit of a namespace is at most half of a fleet.
	routeStoredBytes = 640
	routePlanBytes   = 4 << 10
	// wordBytes is added for each word of an annotation, because a word can become a row.
	wordBytes = 8
)

// These are the sizes of the parts of an output, without names. FuzzCapacity in package build checks them.
var (
	rowSize     = Size{StoredBytes: 6, PlanBytes: 24}
	backendSize = Size{StoredBytes: 67, MainBytes: 40, PlanBytes: 800}
	fileSize    = Size{StoredBytes: 107, PlanBytes: 330, Files: 1}
	// certificateCopySize is the copy of a host's certificate that is made for a client CA. The certificate can come from any
	// Secret, so the size allows for the longest Secret name.
	certificateCopySize = Size{StoredBytes: 600, MainBytes: PackReferenceBytes, PlanBytes: 400, SecretBytes: certificateBytes, Files: 1}
)

// meter adds up the size of one object.
//
// An output repeats names, so their lengths are multiplied. For example, 3 * len(host) allows for a host that is in three
// maps. The factors are estimates. FuzzCapacity in package build checks that real outputs do not exceed the sum.
type meter struct {
	Size
	// pathsAndBareHosts also counts the routes of snippets.
	pathsAndBareHosts int
	// routeValueBytes bounds the value of a route's row, without the name of its Service.
	routeValueBytes int

	// filters identifies the settings for which addFilters has charged.
	filters  sets.Set[string]
	defaults *Defaults
}

// sizeOf returns the size of an object if it had only the given rules. It adds up the bytes for its annotations, paths,
// backends and hosts, and then derives Routes from the paths, the Secrets or the bytes, whichever gives the most.
// secrets affect only Routes, because admit.Ledger charges their bytes once for each namespace.
func sizeOf(d *Declaration, rules []Rule, secrets []SecretUse, options *Options) Size {
	m := meter{Size: Size{StoredBytes: len(d.Name)}, filters: sets.New[string](), defaults: &options.Defaults}
	m.addAnnotations(d)
	m.addResponses(d)
	m.addDefaults(d, &options.Defaults)
	m.addBackendTLS(d, rules)
	sites := sets.New[model.SiteName]()
	backends := sets.New[networkingv1.IngressServiceBackend]()
	for _, rule := range rules {
		sites.Insert(rule.Site)
		m.addRule(d, rule)
		for at := range rule.Drafts {
			backends.Insert(chargedBackend(&rule.Drafts[at]))
		}

		if rule.Site.IsTable() {
			m.addTable(rule)
		}
	}

	m.addSplits(d, rules)
	for b := range backends {
		m.addBackend(d, b)
	}

	for site := range sites {
		m.addHost(d, site.String())
		if !site.IsTable() && options.IsShared(site.Host) {
			m.addRows(1, len(site.Host)+len(urlpath.ACME)+m.routeValueBytes) // the route that closes the ACME directory
		}
	}

	m.addTLSOnlyHosts(d, sites)

	// A packed checkpoint is spread over several objects. Charge for the one that grows most: the HAProxyCfg, the
	// outcomes, or the backend records with the crt-list.
	m.PackedBytes = max(m.StoredBytes-recordBytes(d, backends), outcomeBytes(d, rules), listBytes(d, backends))
	m.Routes = m.routeUnits(d, secrets)
	return m.Size
}

// chargedBackend returns a value that differs for drafts that need different backends, and has the length of their names.
func chargedBackend(c *Draft) networkingv1.IngressServiceBackend {
	b := ptr.Deref(c.To, networkingv1.IngressServiceBackend{})
	if !c.Site.IsTable() {
		return b
	}

	// The rules of one route can need three profiles.
	b.Name += c.ServiceNamespace
	switch {
	case c.hasFilters():
		b.Name += ".."
	case c.Traffic.ReadTimeout > 0:
		b.Name += "."
	}
	return b
}

// addAnnotations charges for the implemented annotations. It also sets routeValueBytes, so it must run first.
func (m *meter) addAnnotations(d *Declaration) {
	// These bound the fixed text in a route's row, the flags of one annotation, and the bits of a network.
	const fixedBytes, flagBytes, networkBytes = 60, 24, 100

	// A byte can be escaped twice on its way into a plan.
	const escapedBytes = 7
	idBytes := len(d.Namespace) + len(d.RowName())
	m.routeValueBytes = fixedBytes + len(d.Namespace) + 3*idBytes
	m.addHeaderConfigMaps(d)
	declared, _ := withDirectives(d.Meta.Annotations)
	for key, value := range declared {
		if group := annotationsByKey[key]; group != nil && group.support == implemented {
			words := len(splitList(value))
			m.StoredBytes += len(value) + len(urlpath.Escape(value)) + words*wordBytes
			m.PlanBytes += escapedBytes * len(value)
			m.addRows(words, idBytes+fixedBytes)
			mayListSources := d.Sources != nil && strings.HasSuffix(key, "-snippet")
			if group.restrictsAccess || mayListSources {
				m.StoredBytes += flagBytes // digests in the keys
				m.PlanBytes += words * networkBytes
			}

			m.routeValueBytes += flagBytes
		}
	}
}

// addDefaults charges for the fleet's default annotations. Each can add flags to a route's row. Some are also copied into
// the rows of the object: for example, the CORS defaults are combined with its own CORS annotations.
func (m *meter) addDefaults(decl *Declaration, d *Defaults) {
	const flagBytes, escapedBytes = 48, 7
	for c := range decl.Drafts {
		if decl.Protects() && d.ExemptionOf(&c.Route) != "" {
			m.addAnnotations(decl) // exempt routes have their own rows
			break
		}
	}

	hasCORS := slices.ContainsFunc(slices.Collect(maps.Keys(decl.Meta.Annotations)), func(key string) bool {
		return strings.Contains(key, "cors")
	})
	copied := ClientCertificates
	if decl.Protects() || decl.Inherited.Satisfy != "" {
		copied |= BasicAuth | ExternalAuth
	}

	for name, value := range d.Annotations {
		joinsOwnCORS := hasCORS && strings.Contains(name, "cors")
		if copied.Has(kindOf(name)) || joinsOwnCORS || strings.HasPrefix(name, "session-cookie-") {
			m.StoredBytes += len(value)
			m.PlanBytes += escapedBytes * len(value)
			m.addRows(len(splitList(string(value))), m.routeValueBytes)
		}
	}

	for name := range d.Annotations {
		if name != requestBuffering { // the template applies it without a flag
			m.routeValueBytes += flagBytes
		}
	}
}

// addRule charges for the paths of a rule, and for the routes of its snippets.
func (m *meter) addRule(d *Declaration, rule Rule) {
	paths := 0
	for at := range rule.Drafts {
		c := &rule.Drafts[at]
		m.addDraft(c, d.Protects() || d.Inherited.Kinds != 0)
		if c.Path.Kind != model.Fallback {
			paths++
		}
	}

	for at := range rule.Snippets {
		m.addDraft(&rule.Snippets[at], d.Protects())
	}

	m.addSecondScan(rule)
	m.StoredBytes += pathlessBytes(d, rule)
	m.pathsAndBareHosts += max(1, paths+len(rule.Snippets))
}

// addSecondScan charges for the rows that are repeated if a directive has a model.RequestTest.
func (m *meter) addSecondScan(rule Rule) {
	if !slices.ContainsFunc(rule.Snippets, func(c Draft) bool { return c.Path.IsConditional() }) {
		return
	}

	const lookaheadBytes = 50
	for _, c := range slices.Concat(rule.Drafts, rule.Snippets) {
		m.addDraft(&c, false)
		if !c.Path.IsConditional() {
			continue
		}

		for _, test := range c.Path.Snippet.Tests {
			m.addRows(1, lookaheadBytes+2*len(test.Pattern))
			m.StoredBytes += len(test.Pattern)
		}
	}
}

// addDraft charges for one path and its settings. If protected is true, that includes the rows that package protect may add.
func (m *meter) addDraft(c *Draft, protected bool) {
	pathBytes := len(urlpath.Escape(c.Path.Declared))
	pattern := urlpath.QuoteLiteral(c.Path.Value)
	if e := c.Path.Expression; e != nil {
		pattern = e.Pattern
		m.StoredBytes += pathBytes // its prefix is repeated in lower case
	}

	service := chargedBackend(c).Name
	m.StoredBytes += 2*pathBytes + (len(pattern)+c.enclosingPatternBytes)/2
	keyBytes := len(c.Site.String()) + c.enclosingPatternBytes + len(pattern) + strings.Count(pattern, `\`)
	m.addRows(maxRouteRows(c, protected), keyBytes+m.routeValueBytes+2*len(service))
	m.addPathSettings(c)

	if isMatch := c.Path.Expression != nil || c.Path.Conditions != nil; protected && isMatch {
		// See model.ProtectedMatch. Its conditions are quoted three times, and JSON doubles their backslashes.
		const fixedBytes, conditionBytes = 200, 200
		conditions := min(2*model.MaxProtectedMatchBytes, c.Path.Conditions.Count()*conditionBytes+6*c.Path.Conditions.Bytes())
		m.addRows(1, fixedBytes+2*keyBytes+m.routeValueBytes+conditions)
		m.StoredBytes += (len(pattern) + c.Path.Conditions.Bytes()) / 4
	}
}

func maxRouteRows(c *Draft, protected bool) int {
	// Another Ingress can give the host an expression, which gives each route of the host a second row.
	rows := 2
	if c.Loose || c.Path.Widening != model.WidenNever {
		rows++
	}
	if c.Path.Kind == model.Segments && c.Path.Challenge() != "" {
		rows += 2 // an exact route, if the prefix is closed
	}
	if c.Path.Expression != nil {
		rows += 2
	}

	if protected {
		rows += 1 + max(len(c.Targets), len(urlpath.Respellings(c.Path.Value)))
	}
	return rows
}

// addPathSettings charges for the settings that differ between the paths of an object.
func (m *meter) addPathSettings(c *Draft) {
	const escapedBytes, nameBytes = 6, 253
	if r := c.Traffic.Rewrite; r != nil {
		all := r.Path + r.Query + r.Query + r.ForwardedPrefix
		m.PlanBytes += len(all) + escapedBytes*(2*strings.Count(all, "&")+strings.Count(all, "+")+strings.Count(all, "$"))
	}

	if l := c.OwnLocation(); l != nil {
		m.addPathSettingRow(len(fmt.Sprint(*l)) + escapedBytes*strings.Count(fmt.Sprint(*l), "&"))
	}

	if body := c.Action.Text; body != nil {
		encoded := base64.StdEncoding.EncodedLen(len(*body))
		m.StoredBytes += encoded
		m.addPathSettingRow(encoded)
	}

	if a := c.Traffic.Affinity; a != nil {
		m.addPathSettingRow(len(a.Path))
		m.addRows(1, m.routeValueBytes+len(a.Name)) // another Ingress can make the name collide
	}

	if host := c.Traffic.Host; host != "" {
		m.addPathSettingRow(len(host) + nameBytes*strings.Count(host, "$"))
	}
}

func (m *meter) addPathSettingRow(textBytes int) {
	const digestRows = 5 // the digest in the row's key costs as much as this many empty rows
	m.addRows(digestRows, 0)
	m.addRows(1, m.routeValueBytes+textBytes)
}

// addSplits charges for the map rows of a canary, or of a standby, which is the Service in default-backend.
// A canary's cost cannot depend on the snippets of its main Ingress, so
// every route from a snippet is charged as if it had a canary.
func (m *meter) addSplits(d *Declaration, rules []Rule) {
	// Each row of a route gains two IDs, which can be those of another Ingress. A split's row has a digest as its key.
	const (
		routeRows          = 5
		idBytes            = 64
		storedBytes        = 60
		splitBytes         = 120
		longestCanaryBytes = 512
	)
	addSplitRoutes := func(routes, textBytes int) {
		m.StoredBytes += routes * storedBytes
		m.MainBytes += routes * storedBytes // each can need a backend with another profile
		m.addRows(routes, m.routeValueBytes+splitBytes+textBytes+routeRows*2*(len(d.Namespace)+idBytes))
	}
	var drafts, snippetRoutes int
	for _, rule := range rules {
		drafts += len(rule.Drafts)
		for at := range rule.Snippets {
			if rule.Snippets[at].To != nil {
				snippetRoutes++
			}
		}
	}

	addSplitRoutes(snippetRoutes, longestCanaryBytes)
	if s := d.Selector; s != nil {
		addSplitRoutes(drafts, len(s.Header)+len(s.Cookie))
		m.StoredBytes += splitBytes + 2*(len(s.Header)+len(s.Cookie)+len(s.HeaderPattern))
		m.addRows(1, idBytes+2*len(s.HeaderPattern))
	}
	if d.Standby != "" {
		m.MainBytes += backendNameBytes(d, networkingv1.IngressServiceBackend{Name: d.Standby})
		addSplitRoutes(drafts+snippetRoutes, 2*len(d.Standby))
		m.Size = m.Add(backendSize)
	}
}

func (m *meter) addBackend(d *Declaration, b networkingv1.IngressServiceBackend) {
	m.Size = m.Add(backendSize)
	// The usual name of a port compresses as well as a number.
	m.StoredBytes += 3 * (len(b.Name) + len(strings.TrimPrefix(b.Port.Name, "http")))
	m.PlanBytes += 4 * (len(d.Namespace) + len(b.Name) + len(b.Port.Name))
	m.MainBytes += backendNameBytes(d, b)
}

// addHost charges for a host's rows in the host map, a path map and the TLS map, and for its per-host features.
// The TLS map counts even without spec.tls, because a wildcard of another Ingress can put the host there.
func (m *meter) addHost(d *Declaration, host string) {
	m.StoredBytes += 3 * len(host)
	m.addRows(2, len(host)+len(" no_route"))
	if d.RedirectsWWW {
		m.pathsAndBareHosts++
		m.StoredBytes += 2 * len(host)
		m.addRows(2, len(host)+m.routeValueBytes)
	}

	if d.AsksForPassthrough {
		m.addPassthrough(d, host)
	}

	if d.Client != nil {
		m.Size = m.Plus(2, certificateCopySize) // copies of an RSA and an ECDSA certificate
		m.addRows(1, len(host)+m.routeValueBytes)
	}

	if d.Auth != nil && d.Auth.URL != nil {
		m.Size = m.Add(backendSize)
		m.MainBytes += authBackendNameBytes
	}
}

func (d *Declaration) specTLS() []networkingv1.IngressTLS {
	if d.AsIngress == nil {
		return nil
	}
	return d.AsIngress.Spec.TLS
}

// addTLSOnlyHosts charges for the hosts in spec.tls that have no rule.
func (m *meter) addTLSOnlyHosts(d *Declaration, ruleSites sets.Set[model.SiteName]) {
	for _, entry := range d.specTLS() {
		for _, host := range entry.Hosts {
			if !ruleSites.Has(model.HostSite(host)) {
				m.pathsAndBareHosts++
				m.StoredBytes += 2 * len(host)
				m.addRows(1, len(host))
			}
		}
	}
}

// routeUnits returns how many routes the measured object counts as. The result is the same in strict mode.
func (m *meter) routeUnits(d *Declaration, secrets []SecretUse) int {
	bySecrets := sets.New(annotatedSecrets(d.Meta)...).Insert(tlsSecrets(d.Namespace, d.specTLS())...).Len()
	return max(m.pathsAndBareHosts, bySecrets, routesByBytes(m.Size, secrets))
}

// routesByBytes returns how many routes take as many bytes as an object and the names of its Secrets' files.
func routesByBytes(size Size, secrets []SecretUse) int {
	for _, use := range secrets {
		size = size.Add(use.Size(0))
	}

	byStoredBytes := 1 + max(size.StoredBytes, size.PackedBytes)/routeStoredBytes
	byPlanBytes := 1 + size.PlanBytes/routePlanBytes
	return max(byStoredBytes, byPlanBytes)
}

// addRows charges for count map rows, each with the given bytes of text.
func (m *meter) addRows(count, bytes int) {
	m.Size = m.Plus(count, rowSize)
	m.PlanBytes += count * bytes
}
