package routes

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
)

// randomEdit returns a copy of some objects in which one Ingress or Secret is created, edited or deleted.
func randomEdit(t *testing.T, random *rand.Rand, before Objects) (Objects, Changes) {
	oneOf := func(words ...string) string { return words[random.IntN(len(words))] }
	after := before
	namespace := oneOf("a", "b", "c")
	if random.IntN(4) == 0 {
		secret := &secrets.Secret{Object: model.Object{Kind: "Secret", Namespace: namespace, Name: oneOf("s", "t")}}
		secret.Bytes = random.IntN(4 * parse.FileBytes)
		after.Secrets = slices.DeleteFunc(slices.Clone(before.Secrets), func(s *secrets.Secret) bool { return s.Object == secret.Object })
		if random.IntN(3) == 0 {
			return after, Changes{}
		}

		after.Secrets = append(after.Secrets, secret)
		return after, Changes{Changed: sets.New(secret.Object), Before: before}
	}

	host := oneOf("x.example", "shared.example", namespace+".example")
	ingress := parseIngress(t, fmt.Sprintf("1 %s/%s %s%s %s", namespace, oneOf("i", "j", "k"), host,
		oneOf("/", "/api", "/.well-known/acme-challenge/token"), oneOf("", host+"/more", "tls:s:"+host, "tls:t:"+host)))
	ingress.Annotations = annotationsOf(oneOf("", "server-alias=one.example", "server-alias=one.example,two.example"))
	name := parse.ObjectOf(ingress)
	after.Ingresses = slices.DeleteFunc(slices.Clone(before.Ingresses), func(i *networkingv1.Ingress) bool { return parse.ObjectOf(i) == name })
	if random.IntN(2) == 0 {
		return after, Changes{}
	}

	after.Ingresses = append(after.Ingresses, ingress)
	return after, Changes{Changed: sets.New(name), Before: before}
}

func TestDecider_CountsLikeANewOneAfterRandomEdits(t *testing.T) {
	options := optionsOf(t, "class: holdfast, tenants: {sharedHosts: [shared.example], hostOwners: {shared.example: a}}, "+
		"limits: {namespaces: {a: {routes: 8}, b: {routes: 5}}}")
	random := rand.New(rand.NewPCG(1, 2))
	reused := Decider{Options: options}
	var base Objects
	refusals := 0
	for step := range 400 {
		edited, changes := randomEdit(t, random, base)
		in := &Input{Objects: edited}
		want := (&Decider{Options: options}).Admit(in, changes, admit.Standard)
		if got := reused.Admit(in, changes, admit.Standard); !reflect.DeepEqual(want, got) {
			t.Fatalf("step %d: refusals = %v, want %v", step, got, want)
		}
		if len(want) > 0 {
			refusals++
			continue
		}

		base = edited
		got := reused.Decide(in).Usage
		if step%50 == 0 {
			reused.Admit(&Input{}, Changes{}, admit.Standard) // must not change the reported usage
		}
		if want := (&Decider{Options: options}).Decide(in).Usage; !reflect.DeepEqual(want, got) {
			t.Fatalf("step %d: usage = %+v, want %+v", step, got, want)
		}
	}

	if refusals == 0 {
		t.Error("no edit was refused")
	}
}

func TestLedger_Recount(t *testing.T) {
	d := Decider{Options: optionsOf(t, "")}
	a := d.Parse(parseIngress(t, "1 a/web x.example/ tls:s:x.example"))
	b := d.Parse(parseIngress(t, "1 b/web y.example/"))
	for _, tc := range []struct {
		name          string
		before, after []*parse.Declaration
		removed       *parse.Declaration
	}{
		{name: "a duplicate is added", before: []*parse.Declaration{a}, after: []*parse.Declaration{a, a}},
		{name: "a duplicate is removed", before: []*parse.Declaration{a, a}, after: []*parse.Declaration{a}},
		{name: "an uncounted declaration was removed", before: []*parse.Declaration{a}, removed: b, after: []*parse.Declaration{a}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			ledger := admit.NewLedger(tc.before, nil, fleetmode.Default)
			ledger.Replace(tc.removed, nil)
			ledger.Recount(tc.after, nil, fleetmode.Default)
			if want := admit.NewLedger(tc.after, nil, fleetmode.Default); !reflect.DeepEqual(want, ledger) {
				t.Errorf("ledger = %+v, want %+v", ledger, want)
			}
		})
	}
}

func TestRouteIndex_FindsRoutesInSitesOfAnySize(t *testing.T) {
	for _, paths := range []int{2, 8, 9, 30} {
		// The newer Ingress loses the first and the last path, and gets another.
		in := inputOf(t, fmt.Sprintf("1 a/old %s; 2 a/new x.example/0 x.example/own x.example/%d", numbered(paths, "x.example/%d", " "), paths-1))
		in.Ingresses[1].Annotations = annotationsOf("proxy-body-size=1k")

		var got []model.State
		for _, outcome := range decide(t, in, parse.Options{}).Fleet.Outcomes {
			got = append(got, outcome.State)
		}

		want := append(make([]model.State, paths), model.Taken, model.Served, model.Taken)
		if !slices.Equal(want, got) {
			t.Errorf("%d paths: states = %v, want %v", paths, got, want)
		}
	}
}
