package precheck

import (
	"cmp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

const (
	// MaxWarnings bounds the texts of one response.
	MaxWarnings = 5
	// MaxTextBytes bounds each text. kube-apiserver cuts all warnings short if they exceed 4,096 characters together.
	MaxTextBytes = 800
)

// Kind says what a finding means for the site. Only the values below are used, so it is safe as a metric label.
type Kind string

const (
	// KindUnknownClass means that no IngressClass matches the Ingress. See CheckClass.
	KindUnknownClass Kind = "UnknownClass"
	// KindClosed means that requests will not reach their Service, for example because of an unsupported annotation or
	// path, or a forbidden auth-url.
	KindClosed Kind = "Closed"
	// KindTaken means that another namespace has a host, or that a path cannot be served beside another.
	KindTaken Kind = "Taken"
	// KindHeld means that the change will not be deployed, because it has a typo or is too large for its namespace.
	KindHeld Kind = "Held"
	// KindNotChecked means that nothing is known. See NotChecked.
	KindNotChecked Kind = "NotChecked"
	// KindDiffers means that requests will reach their Service, but not entirely as declared. The gate allows only this kind.
	KindDiffers Kind = "Differs"
)

// kinds has the worst first.
var kinds = []Kind{KindUnknownClass, KindClosed, KindTaken, KindHeld, KindNotChecked, KindDiffers}

// Finding is one thing that the author of an Ingress should know.
type Finding struct {
	Kind Kind
	// Reason is that of the problem in the ServedRoute. It is empty for KindUnknownClass and KindNotChecked.
	Reason model.Reason
	// Text names the Ingress, the cause and the fix. It is one printable line of at most MaxTextBytes, and names no other
	// namespace. It can quote the Ingress, so it must not be logged.
	Text string
	// GateOnly means that a real write gets no warning.
	GateOnly bool
}

// Denies reports whether the gate refuses an Ingress with this finding. A real write is never refused.
func (f Finding) Denies() bool { return f.Kind != KindDiffers }

// NotChecked returns the finding for an Ingress that cannot be checked. The gate denies it, and a real write gets no
// warning. cause completes the sentence "not checked, because".
func NotChecked(i *networkingv1.Ingress, cause string) Finding {
	f := newFinding(KindNotChecked, parse.ObjectOf(i), "not checked, because "+cause)
	f.GateOnly = true
	return f
}

func newFinding(kind Kind, ingress model.Object, text string) Finding {
	return Finding{Kind: kind, Text: textutil.Printable(textutil.Truncate(ingress.String()+": "+text, MaxTextBytes))}
}

func findingOf(p model.Problem) Finding {
	kind := KindClosed
	switch p.Effect {
	case model.Served, model.Differs:
		kind = KindDiffers
	case model.Taken:
		kind = KindTaken
	}

	f := newFinding(kind, p.Object, p.ForTenant().Text())
	f.Reason = p.Reason
	return f
}

func heldFinding(p model.Problem) Finding {
	f := findingOf(withPrefix("this change will be held and not deployed, because ", p))
	f.Kind = KindHeld
	return f
}

func withPrefix(prefix string, p model.Problem) model.Problem {
	p = p.ForTenant()
	p.Message = prefix + p.Message
	return p
}

func worstFirst(findings []Finding) []Finding {
	return slices.SortedStableFunc(slices.Values(findings), func(a, b Finding) int {
		return cmp.Compare(slices.Index(kinds, a.Kind), slices.Index(kinds, b.Kind))
	})
}

// Warnings returns at most MaxWarnings texts for a response, worst first. The findings may be those of several fleets.
func Warnings(findings []Finding) []string {
	return texts(findings, func(f Finding) bool { return !f.GateOnly })
}

// Denial returns why the gate refuses an Ingress, or "" if it does not. It has a line for each of up to MaxWarnings findings.
func Denial(findings []Finding) string { return strings.Join(texts(findings, Finding.Denies), "\n") }

// texts returns the distinct texts of the selected findings. The last one counts those that are left out.
func texts(findings []Finding, isSelected func(Finding) bool) (all []string) {
	for _, f := range worstFirst(findings) {
		if isSelected(f) && !slices.Contains(all, f.Text) {
			all = append(all, f.Text)
		}
	}
	if len(all) <= MaxWarnings {
		return all
	}

	suffix := " (" + textutil.AndMore(len(all)-MaxWarnings) + ")"
	all[MaxWarnings-1] = textutil.Truncate(all[MaxWarnings-1], MaxTextBytes-len(suffix)) + suffix
	return all[:MaxWarnings]
}
