package changerecord

import (
	"testing"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestCauseOf_NamesRoutesAsOtherTablesDo(t *testing.T) {
	causedBy := func(kind string) *views.ReportedChange {
		return &views.ReportedChange{Causes: []views.ChangedObject{{Kind: kind, Namespace: "web", Name: "news", FieldManager: "helm"}}}
	}

	for want, reported := range map[string]*views.ReportedChange{
		"web/news (helm)":                     causedBy("Ingress"),
		"web/httproute:news (helm)":           causedBy("HTTPRoute"),
		"secret web/news (helm)":              causedBy("Secret"),
		"web/grpcroute:news (client unknown)": {Namespace: "web", Weakened: []views.WeakenedRoute{{Name: "grpcroute:news"}}},
	} {
		if got := causeOf(&views.Change{Reported: reported}); got != want {
			t.Errorf("causeOf() = %q, want %q", got, want)
		}
	}
}
