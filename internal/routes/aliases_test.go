package routes

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
)

// inputWithAliases is inputOf, with the annotation server-alias on each Ingress that is named "site".
func inputWithAliases(t *testing.T, lines, aliases string) *Input {
	in := inputOf(t, lines)
	for _, i := range in.Ingresses {
		if i.Name == "site" {
			i.Annotations = annotationsOf("server-alias=" + aliases)
		}
	}
	return in
}

func TestLedger_CountsCopiesOfAliases(t *testing.T) {
	const shared = "tenants: {sharedHosts: [x.example], hostOwners: {x.example: a}}"
	for _, tc := range []struct {
		name, options, lines string
		want                 map[string]int
	}{
		{name: "own paths", lines: "1 a/site x.example/ x.example/b", want: map[string]int{"a": 6}},
		{name: "another Ingress of the host", lines: "1 a/site x.example/; 2 a/api x.example/api y.example/", want: map[string]int{"a": 7}},
		{name: "a stranger's alias", lines: "1 a/web x.example/ x.example/b; 2 b/site x.example/", want: map[string]int{"a": 2, "b": 3}},
		{name: "the owner of a shared host", options: shared, lines: "1 a/site x.example/; 2 b/web x.example/b", want: map[string]int{"a": 5, "b": 1}},
		{name: "a guest's alias", options: shared, lines: "1 a/web x.example/; 2 b/site x.example/b", want: map[string]int{"a": 1, "b": 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := Decider{Options: optionsOf(t, tc.options)}
			var all []*parse.Declaration
			for _, i := range inputWithAliases(t, tc.lines, "a.example,b.example").Ingresses {
				all = append(all, d.Parse(i))
			}

			for range 2 {
				slices.Reverse(all)
				ledger := admit.NewLedger(all, nil, fleetmode.Default)
				got := map[string]int{}
				for namespace, size := range ledger.Namespaces {
					got[namespace] = size.Routes
				}
				if diff := cmp.Diff(tc.want, got); diff != "" {
					t.Errorf("routes (-want +got):\n%s", diff)
				}

				for _, each := range all {
					ledger.Replace(each, nil)
				}
				if ledger.Size != (parse.Size{}) {
					t.Errorf("an empty ledger has the size %+v", ledger.Size)
				}
			}
		})
	}
}

func TestAdmit_NamespaceWithAliasesAtItsLimit(t *testing.T) {
	for added, wantRefused := range map[string]bool{
		"x.example/api":                       true,
		"x.example" + urlpath.ACME + "/token": false,
		"a.example" + urlpath.ACME + "/token": false,
	} {
		d := &Decider{Options: optionsOf(t, "class: holdfast, limits: {namespaces: {'*': {routes: 3}}}")}
		in := inputWithAliases(t, "1 a/site x.example/; 2 a/new "+added, "a.example,b.example")
		changes := Changes{Changed: sets.New(model.Object{Kind: model.KindIngress, Namespace: "a", Name: "new"})}
		if refused := d.Admit(in, changes, admit.Standard); (len(refused) > 0) != wantRefused {
			t.Errorf("%s: refused = %v, want %t", added, refused, wantRefused)
		}
	}
}

func TestDecide_BoundsAliasesOfHost(t *testing.T) {
	in := inputWithAliases(t, "1 a/site x.example/; 2 a/api x.example/api", numbered(1000, "a%d.example", ","))
	in.Ingresses[1].Annotations = annotationsOf("server-alias=last.example")

	result := decide(t, in, optionsOf(t, ""))
	if got := len(result.Fleet.Site("x.example").Aliases); got != parse.MaxServerAliases {
		t.Errorf("the host has %d aliases, want %d", got, parse.MaxServerAliases)
	}

	reported := sets.New[string]()
	for _, p := range result.Problems {
		if strings.HasPrefix(p.Message, "server-alias has no effect") {
			reported.Insert(p.Name)
		}
	}
	if !reported.HasAll("site", "api") {
		t.Errorf("problems = %v, want one for each Ingress", result.Problems)
	}
}

func TestDecide_AliasRoutesRequestsLikeItsHost(t *testing.T) {
	const alias = "other.test"
	checked := 0
	for seed := range *propertyCases {
		in, options := randomFleet(t, seed)
		in.Ingresses[0].Annotations["nginx.ingress.kubernetes.io/server-alias"] = alias
		in.Held.Ingresses = in.Ingresses[5:]
		in.Ingresses = in.Ingresses[:5]

		result := (&Decider{Options: options}).Decide(in)
		host := strings.Replace(result.objects.Hosts.ServerAlias(alias).Host, "*", "z", 1)
		all := routeRequests(result)
		for request, got := range all {
			path, isOfAlias := strings.CutPrefix(request, alias)
			if !isOfAlias || host == "" {
				continue
			}

			checked++
			want := all[host+path]
			want.PathID = got.PathID // it is a digest of the host and the path
			if got != want {
				t.Errorf("seed %d: %s goes to %+v, but on %s to %+v", seed, request, got, host, want)
			}
		}
	}

	if checked < int(*propertyCases) {
		t.Errorf("only %d requests were checked", checked)
	}
}

func TestDecide_AliasGetsCertificateOfHostIfCovered(t *testing.T) {
	in := inputWithAliases(t, "1 a/web x.example/ tls:tls:x.example; 2 a/site x.example/site", "covered.example,uncovered.example")
	in.Secrets = append(in.Secrets, secretOf(t, "a/tls", 2100, "x.example", "covered.example"))

	result := decide(t, in, optionsOf(t, ""))
	if diff := cmp.Diff([]string{"covered.example", "x.example"}, result.Certificates[0].Hosts); diff != "" {
		t.Errorf("hosts of the certificate (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"covered.example", "uncovered.example", "x.example"}, result.Secure); diff != "" {
		t.Errorf("hosts that are redirected to HTTPS (-want +got):\n%s", diff)
	}
	if len(result.Problems) != 1 || !strings.Contains(result.Problems[0].Message, "not valid for its alias uncovered.example") {
		t.Errorf("problems = %v, want one for uncovered.example", result.Problems)
	}
}

func TestDecide_AliasAsksAuthenticationServerOfHost(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/ y.example/; 2 a/login x.example/auth")
	in.Ingresses[0].Annotations = annotationsOf("auth-url=http://$host/auth & server-alias=alias.example")

	const want = "[alias.example>a_web_80 x.example>a_web_80]"
	if got := authTargets(t, decide(t, in, optionsOf(t, ""))); got != want {
		t.Errorf("targets = %s, want %s", got, want)
	}
}

func TestDecide_HeldAliasWithoutRoomClosesBroaderRoutes(t *testing.T) {
	// The names exceed the namespace's room for reserved hosts.
	long := strings.Repeat(strings.Repeat("h", 50)+".", 4)
	names := numbered(25, long+"n%d.test", ",")
	in := inputOf(t, "1 a/open /; 2 a/site x.example/; held 3 a/admin x.example/admin")
	in.Held.Ingresses[0].Annotations = annotationsOf("allowlist-source-range=10.0.0.0/8 & server-alias=" + names)

	result := decide(t, in, optionsOf(t, "tenants: {hostlessNamespaces: [a]}"))
	if got := routeRequests(result)["other.test/ GET"]; got.Backend != rows.ClosedBackend {
		t.Errorf("the hostless rule has the row %+v, want a closed route", got)
	}
}
