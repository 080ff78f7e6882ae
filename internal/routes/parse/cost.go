package parse

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// Cost is the most that an object can add to an output. It does not depend on whether the object is served now,
// because a deletion elsewhere can activate it at any time. For example, the older object that has its host may be deleted.
type Cost struct {
	Size
	// Secrets are charged once for each namespace, whether or not they exist.
	Secrets []SecretUse
	// Challenges has the host of each path for an ACME challenge. Lasting is Size without those paths.
	Challenges []string
	Lasting    Size
	// Hosts has what each alias of a host adds for the routes of this Ingress. It is not part of Size.
	Hosts HostCosts
}

// ChallengeSize returns the part of Size that the ACME challenges take.
func (c Cost) ChallengeSize() Size { return c.Sub(c.Lasting) }

// AtLeast returns the cost of an object that can take two forms. Unless both have the same challenges, those count as ordinary paths.
func (c Cost) AtLeast(other Cost) Cost {
	c.Size = c.atLeast(other.Size)
	c.Lasting = c.Lasting.atLeast(other.Lasting)
	if !slices.Equal(c.Challenges, other.Challenges) {
		c.Challenges = nil
		c.Lasting = c.Size
	}

	for _, secret := range other.Secrets {
		if !slices.Contains(c.Secrets, secret) {
			c.Secrets = append(slices.Clip(c.Secrets), secret)
		}
	}
	return c
}

// Size is an amount of capacity, in each of the units that limit a fleet.
type Size struct {
	// Routes is the unit of Limits.Routes. It usually equals the number of paths.
	Routes int
	// StoredBytes is space in the unpacked checkpoint of strict mode, and PlanBytes in the uncompressed plan.
	StoredBytes, PlanBytes int
	// PackedBytes is space in any one object of a packed checkpoint, or in all chunks of one file.
	PackedBytes int
	// MainBytes is space in the HAProxyCfg of a packed checkpoint, which has the backends and the list of stored files.
	// That object cannot be cut into chunks, so its limit is the only one that a large fleet does not raise.
	MainBytes int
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
		MainBytes:   s.MainBytes + times*other.MainBytes,
		SecretBytes: s.SecretBytes + times*other.SecretBytes,
		Files:       s.Files + times*other.Files,
	}
}

// atLeast returns the larger amount in each unit.
func (s Size) atLeast(other Size) Size {
	return Size{
		Routes:      max(s.Routes, other.Routes),
		StoredBytes: max(s.StoredBytes, other.StoredBytes),
		PlanBytes:   max(s.PlanBytes, other.PlanBytes),
		PackedBytes: max(s.PackedBytes, other.PackedBytes),
		MainBytes:   max(s.MainBytes, other.MainBytes),
		SecretBytes: max(s.SecretBytes, other.SecretBytes),
		Files:       max(s.Files, other.Files),
	}
}

// SecretUse is one file that is made from a Secret. Form distinguishes the files of one Secret. It is empty for a TLS
// certificate. Otherwise it has the file's purpose and options, such as "CA 1" for a client CA with verification depth 1.
type SecretUse struct {
	model.Object
	Form string
	// IsForbidden means that the Secret is in another namespace, and may not be used. Its data is then not charged,
	// because the usage would reveal its size.
	IsForbidden bool
}

const (
	// FileBytes is the amount of Secret data that counts as a further route and file. An ordinary certificate is
	// smaller, so renewing it never needs more capacity.
	FileBytes = 16 << 10
	// maxChallengeRoutes is the most that a challenge may cost. It allows for the longest host name.
	maxChallengeRoutes = 3
)

// Size returns the size of the file for a Secret with the given amount of data.
func (u SecretUse) Size(bytes int) Size {
	if u.IsForbidden {
		bytes = 0
	}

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

	size.MainBytes = size.PackedBytes
	return size
}

// CostOf measures an object with and without its ACME challenges, because package admit lets challenges exceed some
// limits. Challenges that cost more than maxChallengeRoutes each get no such privilege, and count as ordinary paths.
func CostOf(d *Declaration, options *Options) Cost {
	cost := Cost{Secrets: secretUses(d, options)}
	cost.Size = sizeOf(d, d.Rules, cost.Secrets, options)
	cost.Lasting = cost.Size

	lastingRules, challenges := separateChallenges(d.Rules)
	cost.Hosts = hostCostsOf(d, lastingRules, options)
	if len(challenges) == 0 {
		return cost
	}

	var lastingSize Size
	if len(lastingRules)+len(d.TLS)+len(cost.Secrets) > 0 {
		lastingSize = sizeOf(d, lastingRules, cost.Secrets, options)
	}
	if cost.Routes-lastingSize.Routes <= maxChallengeRoutes*len(challenges) {
		cost.Challenges = challengeHosts(challenges)
		cost.Lasting = lastingSize
	} else {
		cost.Hosts = hostCostsOf(d, d.Rules, options)
	}

	return cost
}

// BackendTLSCost returns the cost of a BackendTLSPolicy with some targets. cas are the ConfigMaps and Secrets of its CAs, and
// policies that name the same CAs share a file. The keywords of the servers are assumed to double the backend of each
// target. The hostname is added twice, because it is in both the configuration and the plan.
func BackendTLSCost(targets int, hostname string, cas []model.Object) Cost {
	files := backendCAUses(cas)
	perTarget := backendSize.Add(Size{StoredBytes: 2 * len(hostname), PlanBytes: 2 * len(hostname)})
	size := Size{}.Plus(targets, perTarget)
	size.PackedBytes = size.StoredBytes
	size.MainBytes = size.StoredBytes
	size.Routes = max(len(cas), routesByBytes(size, files))
	return Cost{Size: size, Lasting: size, Secrets: files}
}

func backendCAUses(cas []model.Object) (files []SecretUse) {
	for at, source := range cas {
		files = append(files, SecretUse{Object: source, Form: fmt.Sprint("backend CA ", at, cas)})
	}
	return files
}

// separateChallenges returns the rules without their ACME challenges, and the site of each challenge. cert-manager either
// adds a challenge to an existing Ingress, or creates an Ingress that has nothing else.
func separateChallenges(rules []Rule) (lastingRules []Rule, challenges []model.SiteName) {
	for _, rule := range rules {
		others := slices.DeleteFunc(slices.Clone(rule.Drafts), func(c Draft) bool { return c.IsChallenge() })
		challenges = append(challenges, slices.Repeat([]model.SiteName{rule.Site}, len(rule.Drafts)-len(others))...)
		onlyChallenges := len(rule.Drafts) > 0 && len(others) == 0 && len(rule.Snippets) == 0
		if !onlyChallenges {
			lastingRules = append(lastingRules, Rule{Site: rule.Site, Drafts: others, Snippets: rule.Snippets})
		}
	}
	return lastingRules, challenges
}

// challengeHosts returns the host of each site. A challenge that is served for both schemes counts once.
func challengeHosts(sites []model.SiteName) (hosts []string) {
	all := sets.New(sites...)
	for _, site := range sites {
		plain := model.SiteName{Host: site.Host, Scheme: model.HTTP, Hostname: site.Host}
		if site.Scheme != model.HTTPS || !all.Has(plain) {
			hosts = append(hosts, site.Host)
		}
	}
	return hosts
}

func secretUses(d *Declaration, options *Options) []SecretUse {
	uses := sets.New(backendTLSUses(d.BackendTLS)...)
	for _, entry := range d.TLS {
		if entry.Secret != "" {
			uses.Insert(SecretUse{Object: entry.Object()})
		}
	}

	if a := d.Auth; a != nil && a.Passwords.Name != "" {
		isForbidden := !options.MayUsePasswords(d.Namespace, a.Passwords)
		uses.Insert(SecretUse{Object: a.Passwords, Form: fmt.Sprint("passwords ", a.PasswordsByKey), IsForbidden: isForbidden})
	}
	if a := d.Client; a != nil && a.CA.Name != "" {
		for _, form := range []string{"CA ", "CRL "} {
			uses.Insert(SecretUse{Object: a.CA, Form: fmt.Sprint(form, a.Depth), IsForbidden: !options.MayUseCA(d.Namespace, a.CA)})
		}
	}
	return uses.UnsortedList()
}
