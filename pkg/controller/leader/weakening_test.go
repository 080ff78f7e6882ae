package leader

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/controller/describe"
)

func TestWeakenings_LeaderWithoutReadableCheckpointReportsAGap(t *testing.T) {
	next := rows.Maps{}
	for _, path := range []string{"maps/hosts.map", "maps/exact.map", "maps/prefix.map", rows.SettingsMap, rows.SourcesMap} {
		next[path] = plan.Map{Path: path}
	}
	newer := &checkpoint.Output{Plan: &plan.Plan{Maps: next}}
	newer.Artifacts = []checkpoint.Artifact{{Content: []byte(`{"MinReaderVersion":1000}`)}}
	newer.Artifacts[0].RuntimePath = plan.OutcomesPath
	for name, stored := range map[string]*checkpoint.Output{"missing": nil, "of a later release": newer} {
		last := inheritedFrom(fencing.Intent{PlanID: "plan", Checksum: "sum"}, stored, nil)
		if diff := cmp.Diff([]fencing.Weakening{{}}, describe.Weakenings(last.accessTo(newer, nil), nil)); diff != "" {
			t.Errorf("%s: weakenings (-want +got):\n%s", name, diff)
		}
	}
}

func TestWeakenings_NameTheAuthorOfTheRightKind(t *testing.T) {
	var changes []render.ObjectChange
	for _, kind := range []string{"Ingress", "HTTPRoute", "GRPCRoute", "Gateway"} {
		metadata := map[string]any{"namespace": "shop", "name": "web", "fieldManager": kind}
		o := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata}}
		changes = append(changes, render.ObjectChange{Key: render.KeyOf(kind, o), New: o})
	}

	for name, want := range map[string]string{"web": "Ingress", "httproute:web": "HTTPRoute", "grpcroute:web": "GRPCRoute"} {
		a := &access.Access{Object: model.ParseRowName("shop", name)}
		entries := describe.Weakenings(access.Difference{Weakened: []access.Weakening{{Before: a, After: a}}}, changes)
		if got := entries[0].Objects[0].FieldManager; got != want {
			t.Errorf("author of %s = %q, want %q", name, got, want)
		}
	}
}

func TestWeakenings_DefaultsHaveOneEntryAndHideNoEdit(t *testing.T) {
	var d access.Difference
	for n := range 100 {
		a := &access.Access{Object: model.ParseRowName(fmt.Sprint("team-", n), "web")}
		d.Weakened = append(d.Weakened, access.Weakening{Before: a, After: a, ByDefaults: true})
	}
	edited := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": map[string]any{"namespace": "team-7", "name": "web"}}}
	var got []string
	for _, entry := range describe.Weakenings(d, []render.ObjectChange{{Key: render.KeyOf("ingresses", edited), New: edited}}) {
		for _, i := range entry.Objects {
			got = append(got, entry.Namespace+"/"+i.Name)
		}
	}
	if diff := cmp.Diff([]string{"*/*", "team-7/web"}, got); diff != "" {
		t.Errorf("weakenings (-want +got):\n%s", diff)
	}
}

func TestWeakenings_NameTheOtherObjectsThatMayHaveCausedThem(t *testing.T) {
	change := func(kind, namespace, name string) render.ObjectChange {
		o := &unstructured.Unstructured{Object: map[string]any{"kind": kind, "metadata": map[string]any{"namespace": namespace, "name": name}}}
		if kind == "Ingress" {
			o.SetAPIVersion("networking.k8s.io/v1")
		}
		return render.ObjectChange{Key: render.KeyOf(kind, o), New: o}
	}
	unrelated := []render.ObjectChange{change("Ingress", "shop", "other"), change("Secret", "blog", "tls"), change("Namespace", "", "blog")}
	d := access.Difference{Weakened: []access.Weakening{{
		Before: &access.Access{Object: model.ParseRowName("shop", "admin")}, After: &access.Access{Object: model.ParseRowName("shop", "new")},
	}}}

	for want, c := range map[string]render.ObjectChange{
		"[]":       change("Ingress", "shop", "admin"),
		"[new]":    change("Ingress", "shop", "new"),
		"[ca]":     change("ConfigMap", "shop", "ca"),
		"[public]": change("Gateway", "edge", "public"),
		"[shop]":   change("Namespace", "", "shop"),
		"[any]":    change("Secret", "sso", "ca"),
	} {
		var got []string
		for _, cause := range describe.Weakenings(d, append([]render.ObjectChange{c}, unrelated...), fencing.ChangeCause{Name: "any"})[0].Causes {
			got = append(got, cause.Name)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("causes = %s, want %s", got, want)
		}
	}
}
