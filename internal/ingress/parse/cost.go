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

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// Cost is the most that an Ingress can add to an output. It does not depend on whether the Ingress is served now,
// because a deletion elsewhere can activate it at any time. For example, the older Ingress that has its host may be deleted.
type Cost struct {
	Size
	// Secrets are charged once for each namespace, whether or not they exist.
	Secrets []SecretUse
	// Challenges has the host of each path for an ACME challenge. Lasting is Size without those paths.
	Challenges []string
	Lasting    Size
}

// ChallengeSize returns the part of Size that the ACME challenges take.
func (c Cost) ChallengeSize() Size { return c.Sub(c.Lasting) }

// Size is an amount of capacity, in each of the units that limit a fleet.
type Size struct {
	// Routes is the unit of Limits.Routes. It usually equals the number of paths.
	Routes int
	// StoredBytes is space in the unpacked checkpoint of strict mode, and PlanBytes in the uncompressed plan.
	StoredBytes, PlanBytes int
	// PackedBytes is space in any one object of a packed checkpoint.
	PackedBytes int
	// SecretBytes is the size to which the files from Secrets can grow without being admitted again.
	SecretBytes int
	// Files counts a large file once for each FileBytes.
	Files int
}

// Add returns s + other.
func (s Size) Add(other Size) Size { return s.Plus(1, other) }

// Sub returns s - other.
func (s Size) Sub(other Size) Size { return s.Plus(-1, other) }

// Plus returns s + times * other.
func (s Size) Plus(times int, other Size) Size {
	return Size{
		Routes:      s.Routes + times*other.Routes,
		StoredBytes: s.StoredBytes + times*other.StoredBytes,
		PlanBytes:   s.PlanBytes + times*other.PlanBytes,
		PackedBytes: s.PackedBytes + times*other.PackedBytes,
		SecretBytes: s.SecretBytes + times*other.SecretBytes,
		Files:       s.Files + times*other.Files,
	}
}

// SecretUse is one file that is made from a Secret. Form distinguishes the files of one Secret. It is empty for a TLS
// certificate. Otherwise it has the file's purpose and options, such as "CA 1" for a client CA with verification depth 1.
type SecretUse struct {
	model.Object
	Form string
}

const (
	// These amounts count as one route, so that the default limit of a namespace is at most half of a fleet.
	routeStoredBytes = 640
	routePlanBytes   = 4 << 10
	// FileBytes is the amount of Secret data that counts as a further route and file. An ordinary certificate is
	// smaller, so renewing it never needs more capacity.
	FileBytes = 16 << 10
	// wordBytes is added for each word of an annotation, because a word can become a row.
	wordBytes = 8
	// maxChallengeRoutes is the most that a challenge may cost. It allows for the longest host name.
	maxChallengeRoutes = 3
)

// These are the sizes of the parts of an output, without names. FuzzCapacity in package build checks them.
var (
	rowSize     = Size{StoredBytes: 6, PlanBytes: 24}
	backendSize = Size{StoredBytes: 67, PlanBytes: 800}
	fileSize    = Size{StoredBytes: 107, PlanBytes: 330, Files: 1}
	// copySize is the copy of a host's certificate that is made for a client CA. The certificate can come from any
	// Secret, so the size allows for the longest Secret name.
	copySize = Size{StoredBytes: 600, PlanBytes: 400, SecretBytes: certificateBytes, Files: 1}
)

// Size returns the size of the file for a Secret with the given amount of data.
func (u SecretUse) Size(bytes int) Size {
	// A checkpoint lists the names of its files without compression.
	size := fileSize.Add(Size{Routes: bytes / FileBytes, Files: bytes / FileBytes, StoredBytes: 3*len(u.Namespace) + 5*len(u.Name)})
	size.SecretBytes = size.Files * FileBytes
	switch {
	case u.Form != "":
		size.StoredBytes += 4 * 33          // the ID of a CA
		size.PackedBytes = size.StoredBytes // only certificates are packed
	case bytes < FileBytes:
		size.SecretBytes = certificateBytes
		size.PackedBytes = PackReferenceBytes / certificatesPerPack
	default:
		size.PackedBytes = size.StoredBytes + PackReferenceBytes // it can start a pack, or be stored by itself
	}
	return size
}

// IsChallenge reports whether the claim answers one ACME HTTP-01 challenge.
func (c *Claim) IsChallenge() bool { return urlpath.IsChallenge(c.Path.Declared) }

// costOf measures an Ingress with and without its ACME challenges, because package admit lets challenges exceed some
// limits. Challenges that cost more than maxChallengeRoutes each get no such privilege, and count as ordinary paths.
func costOf(i *Ingress, options *Options) Cost {
	cost := Cost{Secrets: secretUses(i)}
	cost.Size = sizeOf(i, i.Rules, cost.Secrets, options)
	cost.Lasting = cost.Size

	lasting, challenges := separateChallenges(i.Rules)
	if len(challenges) == 0 {
		return cost
	}
	var rest Size
	if len(lasting)+len(i.TLS)+len(cost.Secrets) > 0 {
		rest = sizeOf(i, lasting, cost.Secrets, options)
	}
	if cost.Routes-rest.Routes <= maxChallengeRoutes*len(challenges) {
		cost.Challenges = challenges
		cost.Lasting = rest
	}

	return cost
}

// separateChallenges returns the rules without their ACME challenges, and the host of each challenge. cert-manager either
// adds a challenge to an existing Ingress, or creates an Ingress that has nothing else.
func separateChallenges(rules []Rule) (lasting []Rule, challenges []string) {
	for _, rule := range rules {
		others := slices.DeleteFunc(slices.Clone(rule.Claims), func(c Claim) bool { return c.IsChallenge() })
		challenges = append(challenges, slices.Repeat([]string{rule.Host}, len(rule.Claims)-len(others))...)
		if len(others) > 0 || len(rule.Claims) == 0 || len(rule.Snippets) > 0 {
			lasting = append(lasting, Rule{Host: rule.Host, Claims: others, Snippets: rule.Snippets})
		}
	}
	return lasting, challenges
}

func secretUses(i *Ingress) []SecretUse {
	uses := sets.New[SecretUse]()
	for _, entry := range i.TLS {
		if entry.Secret != "" {
			uses.Insert(SecretUse{Object: i.Sibling("Secret", entry.Secret)})
		}
	}

	if a := i.Auth; a != nil && a.Passwords.Name != "" {
		uses.Insert(SecretUse{Object: a.Passwords, Form: fmt.Sprint("passwords ", a.PasswordsByKey)})
	}
	if a := i.Client; a != nil && a.CA.Name != "" {
		uses.Insert(SecretUse{Object: a.CA, Form: fmt.Sprint("CA ", a.Depth)}, SecretUse{Object: a.CA, Form: fmt.Sprint("CRL ", a.Depth)})
	}
	return uses.UnsortedList()
}

// meter adds up the size of one Ingress.
//
// An output repeats names, so their lengths are multiplied. For example, 3 * len(host) allows for a host that is in three
// maps. The factors are estimates. FuzzCapacity in package build checks that real outputs do not exceed the sum.
type meter struct {
	Size
	// items counts paths, and hosts without a path.
	items int
	// valueBytes bounds the value of a route's row, without the name of its Service.
	valueBytes int
}

// addRows charges for count map rows, each with the given bytes of text.
func (m *meter) addRows(count, bytes int) {
	m.Size = m.Plus(count, rowSize)
	m.PlanBytes += count * bytes
}

// sizeOf returns the size of an Ingress if it had only the given rules. It adds up the bytes for its annotations, paths,
// backends and hosts, and then derives Routes from the paths, the Secrets or the bytes, whichever gives the most.
// secrets affect only Routes, because admit.Ledger charges their bytes once for each namespace.
func sizeOf(i *Ingress, rules []Rule, secrets []SecretUse, options *Options) Size {
	m := meter{Size: Size{StoredBytes: len(i.Name)}}
	m.addAnnotations(i)
	m.addDefaults(i, &options.Defaults)
	hosts := sets.New[string]()
	backends := sets.New[networkingv1.IngressServiceBackend]()
	for _, rule := range rules {
		hosts.Insert(rule.Host)
		m.addRule(i, rule)
		for at := range rule.Claims {
			backends.Insert(ptr.Deref(rule.Claims[at].To, networkingv1.IngressServiceBackend{}))
		}
	}

	m.addSplits(i, rules)
	for b := range backends {
		m.Size = m.Add(backendSize)
		// The usual name of a port compresses as well as a number.
		m.StoredBytes += 3 * (len(b.Name) + len(strings.TrimPrefix(b.Port.Name, "http")))
		m.PlanBytes += 4 * (len(i.Namespace) + len(b.Name) + len(b.Port.Name))
	}

	for host := range hosts {
		m.addHost(i, host)
		if options.IsShared(host) {
			m.addRows(1, len(host)+len(urlpath.ACME)+m.valueBytes) // the route that closes the ACME directory
		}
	}
	m.addTLSOnlyHosts(i, hosts)

	// A packed checkpoint is spread over several objects. Charge for the one that grows most: the HAProxyCfg, the
	// outcomes, or the backend records with the crt-list.
	m.PackedBytes = max(m.StoredBytes-recordBytes(i, backends), outcomeBytes(i, rules), listBytes(i, backends))
	m.Routes = m.routeUnits(i, secrets)
	return m.Size
}

// routeUnits returns how many routes the measured Ingress counts as. The result is the same in strict mode.
func (m *meter) routeUnits(i *Ingress, secrets []SecretUse) int {
	total := m.Size
	for _, use := range secrets {
		total = total.Add(use.Size(0))
	}
	annotated, tls := SecretNames(i.Source)
	bySecrets := sets.New(annotated...).Insert(tls...).Len()
	byStoredBytes := 1 + max(total.StoredBytes, total.PackedBytes)/routeStoredBytes
	byPlanBytes := 1 + total.PlanBytes/routePlanBytes
	return max(m.items, bySecrets, byStoredBytes, byPlanBytes)
}

// addRule charges for the paths of a rule, and for the routes of its snippets.
func (m *meter) addRule(i *Ingress, rule Rule) {
	items := 0
	for at := range rule.Claims {
		c := &rule.Claims[at]
		m.addClaim(c, i.Protects() || i.Inherited.Kinds != 0)
		if c.Path.Kind != model.Fallback {
			items++
		}
	}

	for at := range rule.Snippets {
		m.addClaim(&rule.Snippets[at], i.Protects())
	}
	m.items += max(1, items+len(rule.Snippets))
}

// addTLSOnlyHosts charges for the hosts in spec.tls that have no rule.
func (m *meter) addTLSOnlyHosts(i *Ingress, ruleHosts sets.Set[string]) {
	for _, entry := range i.Source.Spec.TLS {
		for _, host := range entry.Hosts {
			if !ruleHosts.Has(host) {
				m.items++
				m.StoredBytes += 2 * len(host)
				m.addRows(1, len(host))
			}
		}
	}
}

// addAnnotations charges for the implemented annotations. It also sets valueBytes, so it must run first.
func (m *meter) addAnnotations(i *Ingress) {
	// These bound the fixed text in a route's row, the flags of one annotation, and the bits of a network.
	const fixedBytes, flagBytes, networkBytes = 60, 24, 100
	// A byte can be escaped twice on its way into a plan.
	const escapedBytes = 7
	idBytes := len(i.Namespace) + len(i.Name)
	m.valueBytes = fixedBytes + len(i.Namespace) + 3*idBytes
	for key, value := range i.Source.Annotations {
		if group := annotationsByKey[key]; group != nil && group.support == implemented {
			words := len(splitList(value))
			m.StoredBytes += len(value) + len(urlpath.Escape(value)) + words*wordBytes
			m.PlanBytes += escapedBytes * len(value)
			m.addRows(words, idBytes+fixedBytes)
			mayListSources := i.Sources != nil && strings.HasSuffix(key, "-snippet")
			if group.restrictsAccess || mayListSources {
				m.StoredBytes += flagBytes // digests in the keys
				m.PlanBytes += words * networkBytes
			}
			m.valueBytes += flagBytes
		}
	}
}

// addDefaults charges for the fleet's default annotations. Each can add flags to a route's row. Some are also copied into
// the rows of the Ingress: for example, the CORS defaults are combined with its own CORS annotations.
func (m *meter) addDefaults(i *Ingress, d *Defaults) {
	const flagBytes, escapedBytes = 48, 7
	for c := range i.Claims {
		if i.Protects() && d.ExemptionOf(&c.Route) != "" {
			m.addAnnotations(i) // exempt routes have their own rows
			break
		}
	}
	hasCORS := slices.ContainsFunc(slices.Collect(maps.Keys(i.Source.Annotations)), func(key string) bool { return strings.Contains(key, "cors") })
	copied := ClientCertificates
	if i.Protects() || i.Inherited.Satisfy != "" {
		copied |= BasicAuth | ExternalAuth
	}
	for name, value := range d.Annotations {
		joinsOwnCORS := hasCORS && strings.Contains(name, "cors")
		if copied.Has(kindOf(name)) || joinsOwnCORS || strings.HasPrefix(name, "session-cookie-") {
			m.StoredBytes += len(value)
			m.PlanBytes += escapedBytes * len(value)
			m.addRows(len(splitList(string(value))), m.valueBytes)
		}
	}
	m.valueBytes += flagBytes * len(d.Annotations)
}

// addHost charges for a host's rows in the host map, a path map and the TLS map, and for its per-host features.
// The TLS map counts even without spec.tls, because a wildcard of another Ingress can put the host there.
func (m *meter) addHost(i *Ingress, host string) {
	m.StoredBytes += 3 * len(host)
	m.addRows(2, len(host)+len(" no_route"))
	if i.RedirectsWWW {
		m.items++
		m.StoredBytes += 2 * len(host)
		m.addRows(2, len(host)+m.valueBytes)
	}

	if i.Client != nil {
		m.Size = m.Plus(2, copySize) // copies of an RSA and an ECDSA certificate
		m.addRows(1, len(host)+m.valueBytes)
	}

	if i.Auth != nil && i.Auth.URL != nil {
		m.Size = m.Add(backendSize)
	}
}

// addClaim charges for one path and its settings. If protected is true, that includes the rows that package protect may add.
func (m *meter) addClaim(c *Claim, protected bool) {
	pathBytes := len(urlpath.Escape(c.Path.Declared))
	pattern := urlpath.QuoteLiteral(c.Path.Value)
	// Another Ingress can give the host an expression, which gives each route of the host a second row.
	rows := 2
	if c.Loose || c.Path.Widening != model.WidenNever {
		rows++
	}
	if c.Path.Kind == model.Segments && c.Path.Challenge() != "" {
		rows += 2 // an exact route, if the prefix is closed
	}
	if e := c.Path.Expression; e != nil {
		pattern = e.Pattern
		rows += 2
		m.StoredBytes += pathBytes // its prefix is repeated in lower case
	}

	if protected {
		rows += 1 + max(len(c.Targets), len(urlpath.Respellings(c.Path.Value)))
	}
	service := ptr.Deref(c.To, networkingv1.IngressServiceBackend{}).Name
	m.StoredBytes += 2*pathBytes + (len(pattern)+c.enclosingPatternBytes)/2
	m.addRows(rows, len(c.Host)+c.enclosingPatternBytes+len(pattern)+strings.Count(pattern, `\`)+m.valueBytes+2*len(service))
	m.addPathSettings(c)
}

// addPathSettings charges for the settings that differ between the paths of an Ingress.
func (m *meter) addPathSettings(c *Claim) {
	// The key of such a setting has a digest, which is charged like digestRows empty rows.
	const digestRows, escapedBytes, nameBytes = 5, 6, 253
	if r := c.Traffic.Rewrite; r != nil {
		all := r.Path + r.Query + r.Query + r.ForwardedPrefix
		m.PlanBytes += len(all) + escapedBytes*(2*strings.Count(all, "&")+strings.Count(all, "+")+strings.Count(all, "$"))
	}

	if l := c.OwnLocation(); l != nil {
		m.addRows(digestRows, 0)
		m.addRows(1, m.valueBytes+len(fmt.Sprint(*l))+escapedBytes*strings.Count(fmt.Sprint(*l), "&"))
	}

	if body := c.Action.Text; body != nil {
		encoded := base64.StdEncoding.EncodedLen(len(*body))
		m.StoredBytes += encoded
		m.addRows(digestRows, 0)
		m.addRows(1, m.valueBytes+encoded)
	}

	if a := c.Traffic.Affinity; a != nil {
		m.addRows(digestRows, 0)
		m.addRows(1, m.valueBytes+len(a.Path))
		m.addRows(1, m.valueBytes+len(a.Name)) // another Ingress can make the name collide
	}

	if host := c.Traffic.Host; host != "" {
		m.addRows(digestRows, 0)
		m.addRows(1, m.valueBytes+len(host)+nameBytes*strings.Count(host, "$"))
	}
}
