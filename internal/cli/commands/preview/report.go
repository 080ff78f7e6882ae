package preview

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Compatibility says what happens to an Ingress if Holdfast replaces ingress-nginx.
type Compatibility string

// The verdicts, from best to worst.
const (
	// Works means that no difference was found, apart from those for the whole fleet.
	Works Compatibility = "works"
	// Differs means that all paths are served, but that a client could notice a difference.
	Differs Compatibility = "differs"
	// Refused means that at least one host or path does not reach its Service.
	Refused Compatibility = "refused"
)

// differsIf returns Differs for a lost protection, or for something that a visitor or an application would notice.
func differsIf(isNoticeable bool) Compatibility {
	if isNoticeable {
		return Differs
	}
	return Works
}

func (v Compatibility) rank() int { return slices.Index([]Compatibility{Works, Differs, Refused}, v) }

// MigrationReport is the result of a preview, and the JSON output of the plugin. It quotes no Secret or snippet,
// and of a ConfigMap's values only the names of Services and ports.
type MigrationReport struct {
	Class string `json:"class"`
	// Ingresses are sorted by namespace and name.
	Ingresses []*Ingress `json:"ingresses"`
	// Controller has the findings that concern the whole fleet, such as those about the configuration of ingress-nginx.
	Controller []Finding `json:"controller"`
	// NotChecked names the inputs that were not given or could not be read.
	NotChecked []string `json:"notChecked"`
	// Incomplete is true if an input could not be read, or if a migration lacks settings or a part of ingress-nginx.
	Incomplete bool `json:"incomplete"`
	// SuggestedSettings has the entries with which more Ingresses work.
	SuggestedSettings *v1alpha1.IngressConfig `json:"suggestedSettings"`
	// NotCarriedOver has the keys of the ConfigMap that are not translated, and whose loss is no difference.
	NotCarriedOver []string `json:"notCarriedOver,omitempty"`
	// Omissions says what Values lacks and the operator must resolve, with lost protections first. Findings report the same.
	Omissions []Omission `json:"-"`
	// Values has Request.Written, the translated keys and SuggestedSettings. It quotes the ConfigMap, so it is printed only on request.
	Values *v1alpha1.IngressConfig `json:"-"`
	// ProxyService is printed with Values. It is nil if the Service of ingress-nginx has nothing to carry over.
	ProxyService *ProxyService `json:"-"`
	// TrafficFrom is printed with Values. It has the networks that may send the PROXY protocol, if ingress-nginx names them.
	TrafficFrom []networkingv1.NetworkPolicyPeer `json:"-"`
	// Summary counts the Ingresses by verdict.
	Summary map[Compatibility]int `json:"summary"`
}

// Omission is a comment above the printed values. Fix may be empty.
type Omission struct{ Text, Fix string }

func (r *MigrationReport) omit(text, fix string) {
	if o := (Omission{text, fix}); !slices.Contains(r.Omissions, o) {
		r.Omissions = append(r.Omissions, o)
	}
}

// omitProtection puts an omission before all others.
func (r *MigrationReport) omitProtection(text, fix string) {
	r.Omissions = slices.Insert(r.Omissions, 0, Omission{"PROTECTION LOST: " + text, fix})
}

// AllWork reports whether nothing that was checked differs or is refused.
func (r *MigrationReport) AllWork() bool {
	return r.Summary[Works] == len(r.Ingresses) && !slices.ContainsFunc(r.Controller, func(f Finding) bool { return f.Verdict != Works })
}

// Ingress is the result for one Ingress. Its verdict is the worst of its findings.
type Ingress struct {
	Namespace string        `json:"namespace"`
	Name      string        `json:"name"`
	Verdict   Compatibility `json:"verdict"`
	Findings  []Finding     `json:"findings"`
	// Assumed names the Services, Secrets and settings that were not available, and that the verdict assumes to be suitable.
	Assumed []string `json:"assumed,omitempty"`
}

// scope is the prefix that limits an entry of Request.Accepted to this Ingress.
func (i *Ingress) scope() string { return i.Namespace + "/" + i.Name + ":" }

func (i *Ingress) add(f Finding) {
	if !slices.Contains(i.Findings, f) {
		i.Findings = append(i.Findings, f)
	}
	if f.Verdict.rank() > i.Verdict.rank() {
		i.Verdict = f.Verdict
	}
}

// Finding is one observation. With the verdict Works, it is only a note.
type Finding struct {
	Verdict Compatibility `json:"verdict"`
	// Reason is the reason of the event that the controller would emit, or one of the constants below.
	Reason  string `json:"reason"`
	Message string `json:"message"`
	Fix     string `json:"fix,omitempty"`
	// Subject is the name for Request.Accepted: a key of the ConfigMap, a flag, an annotation, or else the reason.
	Subject string `json:"subject"`
	// Accepted is true for a difference that Request.Accepted has turned into a note.
	Accepted bool `json:"accepted,omitempty"`
}

func newFinding(verdict Compatibility, reason, message, fix string) Finding {
	return Finding{Verdict: verdict, Reason: reason, Message: message, Fix: fix, Subject: reason}
}

// about returns a copy with a subject that is more specific than the reason.
func (f Finding) about(subject string) Finding {
	f.Subject = subject
	return f
}

// The reasons of findings that are not problems of package routes.
const (
	findingClass           = "ClassMissing"
	findingPathMatching    = "PathMatching"
	findingAuthResponse    = "AuthResponseSize"
	findingHeaderSize      = "HeaderSize"
	findingBodySize        = "BodySize"
	findingDefaultBodySize = "DefaultBodySize"
	findingBuffering       = "RequestBuffering"
	findingErrorPages      = "ErrorPages"
	findingExternalName    = "ExternalName"
	findingPassthrough     = "Passthrough"
	findingDefaultHSTS     = "DefaultHSTS"
	findingForwardedFor    = "ForwardedFor"
	findingTopology        = "Topology"
	findingHostWide        = "HostWideAnnotation"
	findingHostOwner       = "HostOwner"
	findingSharedHost      = "SharedHost"
	findingCoexistence     = "Coexistence"
	findingNoCertificate   = "NoCertificate"
	findingNoRedirect      = "NoRedirect"
	findingProtection      = "GlobalProtection"
	findingAccept          = "NothingToAccept"
	findingCatchAll        = "CatchAll"
	findingSnippet         = "SnippetDisabled"
	findingHeaderNames     = "HeaderNames"
	findingLoadBalancer    = "LoadBalancer"
	findingSetting         = "GlobalSetting"
)
