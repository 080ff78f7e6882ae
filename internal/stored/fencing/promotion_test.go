package fencing

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

func TestHistory_DescribePromotion(t *testing.T) {
	ingress := func(name string) ChangeCause { return ChangeCause{Kind: "Ingress", Namespace: "web", Name: name} }
	template := ChangeCause{Kind: "HAProxyTemplateConfig", Namespace: "edge", Name: "edge"}
	secret := ChangeCause{Kind: "Secret", Namespace: "web", Name: "tls"}
	entry := func(checksum string, causes ...ChangeCause) HistoryEntry {
		return HistoryEntry{Checksum: checksum, Change: &Change{Checksum: checksum, Causes: causes}}
	}
	rollback := func(checksum string) HistoryEntry {
		return entry(checksum, ChangeCause{Kind: KindPinned, Name: "edge-1"}, template)
	}
	old := entry("old", ingress("earlier"))
	deleted := ingress("shop")
	deleted.Deleted = true
	resume := entry("new", template)
	resume.Change.Incomplete = true
	large := entry("new", ingress(strings.Repeat("x", 253)))
	large.Change.OmittedCauses = 20
	// series began with another output than the replaced one, and has continued since.
	series := func(last string) HistoryEntry {
		return HistoryEntry{Checksum: last, Outcome: OutcomeRetained, Change: entry("first", ingress("earlier")).Change}
	}

	tests := []struct {
		name    string
		history History
		// text is the text that the pointer already has.
		text, want string
	}{
		{name: "one Ingress", history: History{entry("new", ingress("shop")), old}, want: "web/shop"},
		{name: "a deletion", history: History{entry("new", deleted), old}, want: "web/shop (deleted)"},
		{name: "a recreated object", history: History{entry("new", ingress("shop")), entry("skipped", deleted), old}, want: "web/shop"},
		{name: "the template", history: History{entry("new", template), old}, want: "settings"},
		{name: "another kind", history: History{entry("new", secret), old}, want: "secret web/tls"},
		{
			name:    "a burst counts each object once",
			history: History{entry("new", ingress("blog"), ingress("news")), entry("skipped", ingress("blog"), ingress("shop")), old},
			want:    "web/blog and 2 more",
		},
		{name: "the intent has moved on", history: History{entry("next", secret), entry("new", template), old}, want: "settings"},
		{name: "a recovery", history: History{entry("new", template), {Checksum: "old", Outcome: OutcomeRecovery}, old}, want: "settings"},
		{name: "a reverted edit", history: History{entry("new", template), old, entry("new", secret)}, text: "earlier", want: "settings"},
		{name: "a rollback", history: History{rollback("new"), old}, text: "web/shop", want: "web/shop"},
		{name: "resuming returns to a checkpoint", history: History{resume, rollback("old")}, text: "web/shop", want: "web/shop"},
		{name: "resuming deploys a new output", history: History{resume, rollback("old")}, want: "resume"},
		{name: "only servers or outcomes differ", history: History{series("new")}, want: "no route changed"},
		{name: "the replaced output is within a series", history: History{entry("new", template), series("last")}, want: "settings"},
		{name: "no causes", history: History{entry("new"), old}},
		{name: "no history"},
		{name: "a long name", history: History{large, old}, want: "web/" + strings.Repeat("x", 81) + "… and 20 more"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := tc.history.DescribePromotion(checkpoint.Pointer{Checksum: "old"}, checkpoint.Pointer{Checksum: "new", Change: tc.text})
			if got != tc.want || len(got) > checkpoint.MaxChangeBytes {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}
