package routes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

func TestCost_Routes(t *testing.T) {
	for _, tc := range []struct {
		name, words, annotations string
		want                     int
	}{
		{"a default backend", "default", "", 1},
		{"rules without paths", "x.example y.example", "", 2},
		{"paths", "x.example/a x.example/b", "", 2},
		{"an ordinary site", "shop.apps.example.org/ tls:shop-tls:shop.apps.example.org", "allowlist-source-range=10.0.0.0/8 & proxy-read-timeout=60", 1},
		{"a long path", "x.example/" + strings.Repeat("a", 1024), "", 5},
		{"a path that grows when it is escaped", "x.example/" + strings.Repeat("ü", 240), "", 7},
		{"a path that is too long, whose prefix may be closed", "x.example/" + strings.Repeat("ü", 512), "", 13},
		{"TLS hosts without a rule", "*.x.example/ tls::" + numbered(99, "h%d.x.example", ","), "", 100},
		{"Secrets", "x.example/ " + numbered(10, "tls:s%d", " "), "", 10},
		{"a source list", "x.example/", "denylist-source-range=" + numbered(200, "10.0.0.%d", ","), 13},
		{"annotations that reach no output", "x.example/", "example.org/note=" + strings.Repeat("a", 9000), 1},
	} {
		i := parseIngress(t, "1 a/a "+tc.words)
		i.Annotations = annotationsOf(tc.annotations)
		if got := parse.NewIngress(i, &parse.Options{}).Cost.Routes; got != tc.want {
			t.Errorf("%s: routes = %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestDecide_BoundsWorkForTLSLists(t *testing.T) {
	const hosts = 100
	for name, entries := range map[string]string{
		"a repeated wildcard":          "tls:s:" + strings.Repeat("*.x.example,", 2000),
		"a wildcard with many Secrets": numbered(2000, "tls:s%d:*.x.example", " "),
		"entries without hosts":        numbered(2000, "tls:s%d", " "),
	} {
		decider := Decider{Options: optionsOf(t, "class: holdfast")}
		result := decider.Decide(inputOf(t, "1 a/a "+numbered(hosts, "h%d.x.example/", " ")+" "+entries))
		visits := 0
		for _, entry := range result.objects.Members[0].TLS {
			for _, name := range entry.Names {
				visits += max(1, len(result.objects.Hosts.Below(name.Host)))
			}
		}
		if len(result.Secure) != hosts || visits > hosts*parse.MaxSecretsPerName || len(result.Problems) > 2*model.MaxProblems {
			t.Errorf("%s: %d TLS hosts took %d visits and caused %d problems", name, len(result.Secure), visits, len(result.Problems))
		}
	}
}

// Ingresses that were refused because the fleet is full must not fill it with their hosts.
func TestDecide_BoundsHostsOfOmittedIngresses(t *testing.T) {
	lines := []string{"2 b/b b.example/"}
	label := strings.Repeat("a", 60)
	for i := range 500 {
		lines = append(lines, fmt.Sprintf("held 1 n%d/i%d %s.h%d.example/", i/100, i, label, i))
	}
	result := decide(t, inputOf(t, strings.Join(lines, ";")), parse.Options{})
	bytes := 0
	for _, host := range result.Hosts {
		if strings.HasPrefix(host.Name, label) {
			bytes += len(host.Name)
		}
	}
	if got := summary(result); bytes == 0 || bytes > 16<<10 || got != "b.example/ b_web_80" {
		t.Errorf("omitted hosts take %d bytes, and the routes are %q; want 1 to %d bytes and b.example", bytes, got, 16<<10)
	}
}

func TestDecide_ChargesDormantIngressesAndTheirFiles(t *testing.T) {
	in := inputOf(t, "1 owner/a *.f.example/; 2 dormant/a *.f.example/ tls:absent tls:large:"+numbered(499, "h%d.f.example", ","))
	in.Secrets = []*secrets.Secret{secretOf(t, "dormant/large", 2027), secretOf(t, "dormant/unused", 2027)}
	for _, s := range in.Secrets {
		s.Bytes = 48 << 10
	}
	if got := decide(t, in, parse.Options{}).Usage.Namespaces["dormant"]; got.Routes != 503 || got.Files != 5 {
		t.Errorf("the dormant namespace has %+v, want 503 routes and 5 files", got)
	}
}

func TestAdmit_OneNamespaceCannotTakeTheRoomOfOthers(t *testing.T) {
	d := &Decider{Options: optionsOf(t, "class: holdfast, limits: {namespaces: {'*': {}}}")}
	base := map[model.Object]*networkingv1.Ingress{}
	// try adds the admitted revisions to the base, and returns the number of refused ones.
	try := func(lines, annotations string) int {
		candidate := maps.Clone(base)
		changes := Changes{Changed: sets.New[model.Object]()}
		for _, i := range inputOf(t, lines).Ingresses {
			i.Annotations = annotationsOf(annotations)
			name := model.Object{Kind: "Ingress", Namespace: i.Namespace, Name: i.Name}
			candidate[name] = i
			changes.Changed.Insert(name)
			if base[name] != nil {
				changes.Before.Ingresses = append(changes.Before.Ingresses, base[name])
			}
		}

		refused := d.Admit(&Input{Objects: Objects{Ingresses: slices.Collect(maps.Values(candidate))}}, changes, admit.Capacity{StoredBytes: 256 << 10})
		for _, o := range refused {
			changes.Changed.Delete(o.From.Object)
		}
		for name := range changes.Changed {
			base[name] = candidate[name]
		}
		return len(refused)
	}

	many := numbered(2000, "1 evil/i%[1]d h%[1]d.example/", ";")
	challenge := urlpath.ACME + "/" + strings.Repeat("t", 43)
	for _, step := range []struct {
		name, lines, annotations string
		refused                  bool
	}{
		{"many routes", many, "", true},
		{"a route of another namespace", "2 shop/web shop.example/", "", false},
		{"many edits", many, "x-forwarded-prefix=/" + strings.Repeat("p", 30), true},
		{"an edit of another namespace", "2 shop/web shop.example/", "allowlist-source-range=10.0.0.0/8", false},
		{"a challenge of the full namespace", "3 evil/first h0.example" + challenge, "", false},
		{"an edit beside a challenge", "1 evil/i1 h1.example/ h1.example" + challenge, "x-forwarded-prefix=/" + strings.Repeat("p", 60), true},
		{"many challenges", numbered(99, "3 evil/c%[1]d h0.example"+challenge+"%[1]d", ";"), "", true},
		{"a challenge of another namespace", "4 shop/solver shop.example" + challenge, "", false},
	} {
		if got := try(step.lines, step.annotations); (got > 0) != step.refused {
			t.Errorf("%s: %d are refused", step.name, got)
		}
	}
}

func TestAdmit_ServedIngressesGoFirst(t *testing.T) {
	d := &Decider{Options: optionsOf(t, "class: holdfast, limits: {namespaces: {'*': {routes: 1}}}")}
	older := model.Object{Kind: "Ingress", Namespace: "a", Name: "older"}
	changes := Changes{Changed: sets.New(older, older.Sibling("Ingress", "b"), older.Sibling("Ingress", "c"))}
	changes.ServedRoutes = map[model.Object]int{older.Sibling("Ingress", "b"): 1, older.Sibling("Ingress", "c"): 1}
	got := d.Admit(inputOf(t, "1 a/older x.example/; 2 a/b x.example/b; 3 a/c x.example/c"), changes, admit.Standard)
	if len(got) != 1 || got[0].From.Object != older || got[0].State != model.OverCapacity {
		t.Errorf("refused = %v, want only %s", got, older)
	}
}

func TestAdmit_OnlySourceOfServedTLSNameIsNotExpendable(t *testing.T) {
	d := &Decider{Options: optionsOf(t, "class: holdfast, limits: {namespaces: {'*': {routes: 1}}}")}
	web := model.Object{Kind: "Ingress", Namespace: "a", Name: "web"}
	changes := Changes{Changed: sets.New(web, web.Sibling("Ingress", "tls")), ServedRoutes: map[model.Object]int{web: 1}, ServedTLSNames: sets.New("x.example")}
	for _, webHasTLS := range []bool{false, true} {
		in := inputOf(t, "1 a/web x.example/; 2 a/tls x.example/")
		for _, i := range in.Ingresses {
			if i.Name == "tls" || webHasTLS {
				i.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{"x.example"}, SecretName: "s"}}
			}
		}
		if got := d.Admit(in, changes, admit.Standard); len(got) != 1 || got[0].Expendable != webHasTLS {
			t.Errorf("refused = %+v, want one with Expendable %t", got, webHasTLS)
		}
	}
}

// The Ingress has one path, which is served, but its TLS names make it cost more than the lowered limit.
func TestAdmit_LoweredLimitMakesNothingExpendable(t *testing.T) {
	d := &Decider{Options: optionsOf(t, "class: holdfast, limits: {namespaces: {'*': {routes: 1}}}")}
	web := model.Object{Kind: "Ingress", Namespace: "a", Name: "web"}
	in := inputOf(t, "1 a/web x.example/")
	in.Ingresses[0].Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{"x.example", "y.example", "z.example"}, SecretName: "s"}}
	changes := Changes{Changed: sets.New(web), ServedRoutes: map[model.Object]int{web: 1}}
	if got := d.Admit(in, changes, admit.Standard); len(got) != 1 || got[0].Expendable {
		t.Errorf("refused = %+v, want one that is not expendable", got)
	}
}

// After a rollback, all objects look new. The namespace u has changed its objects meanwhile, and they are the oldest.
func TestAdmit_AfterRollbackOnlyGrownNamespaceLosesObjects(t *testing.T) {
	const ofVictim = "8 t/web t.example/; 9 t/tls other.example/ tls:s:t.example"
	long := func(paths int) string { return numbered(paths, "u.example/%d"+strings.Repeat("x", 1000), " ") }

	for _, tc := range []struct {
		name, before, after string
		// served is the number of routes of each Ingress in before, except for one named tls.
		served      int
		secretBytes int
		// want has each refused object once, without the digits of its name, and whether it is expendable.
		want map[string]bool
	}{
		{name: "one costly object", before: "1 u/a u.example/", after: "1 u/a " + long(30), served: 1, want: map[string]bool{"u/a": true}},
		{name: "an unchanged costly object", before: "1 u/a " + long(30), after: "1 u/a " + long(30), served: 30, want: map[string]bool{"u/a": false}},
		{name: "a lowered limit", before: "1 u/a u.example/", after: "1 u/a " + long(30), served: 101, want: map[string]bool{"u/a": false}},
		{name: "an edit that fits", before: "1 u/a u.example/", after: "1 u/a " + long(3), served: 1},
		{
			name: "many objects that fill the fleet", before: numbered(30, "1 u/a%d u.example/", ";"), served: 1,
			after: numbered(30, "1 u/a%[1]d "+long(20), ";"), want: map[string]bool{"u/a": true},
		},
		{
			name: "the only source of a certificate", before: "1 u/tls u.example/ tls:s:u.example",
			after: "1 u/tls tls:s:u.example " + long(30), want: map[string]bool{"u/tls": true},
		},
		{
			name: "an object that takes the room of that source", before: "1 u/a u.example/; 2 u/tls u.example/ tls:s:u.example", served: 1,
			after: "1 u/a " + numbered(100, "u.example/%d", " ") + "; 2 u/tls u.example/ tls:s:u.example",
		},
		{
			name: "a Secret", before: "1 u/a u.example/ tls:s", after: "1 u/a u.example/ tls:s", served: 1,
			secretBytes: 101 * parse.FileBytes, want: map[string]bool{"u/s": true},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := &Decider{Options: optionsOf(t, "class: holdfast, limits: {namespaces: {'*': {routes: 100}}}")}
			changes := Changes{
				Changed: sets.New[model.Object](), Deployed: sets.New[ObjectDigest](),
				ServedRoutes: map[model.Object]int{}, ServedTLSNames: sets.New("t.example", "u.example"),
			}
			for _, i := range inputOf(t, tc.before+";"+ofVictim).Ingresses {
				changes.Deployed.Insert(ObjectDigest{Object: parse.ObjectOf(i), Digest: parse.Digest(i)})
				if i.Name != "tls" {
					changes.ServedRoutes[parse.ObjectOf(i)] = map[string]int{"u": tc.served, "t": 1}[i.Namespace]
				}
			}

			in := inputOf(t, tc.after+";"+ofVictim+"; 10 t/new new.example/")
			in.Secrets = []*secrets.Secret{{Object: model.Object{Kind: "Secret", Namespace: "u", Name: "s"}, Bytes: tc.secretBytes}}
			changes.Changed.Insert(in.Secrets[0].Object)
			for _, i := range in.Ingresses {
				changes.Changed.Insert(parse.ObjectOf(i))
			}

			got := map[string]bool{}
			for _, refusal := range d.Admit(in, changes, admit.Capacity{StoredBytes: 400 << 10}) {
				got[refusal.From.Namespace+"/"+strings.TrimRight(refusal.From.Name, "0123456789")] = refusal.Expendable
			}
			if !maps.Equal(got, tc.want) {
				t.Errorf("refused %v, want %v", got, tc.want)
			}
		})
	}
}

// The held Ingress has so many protected paths that the decision does not visit the last ones.
func TestDecide_LastProtectedPathOfOversizedIngressIsClosed(t *testing.T) {
	in := inputOf(t, "1 a/open x.example/last y.example/; 2 b/open b.example/; held 3 a/huge "+numbered(3000, "x.example/p%d", " ")+" x.example/last/admin")
	held := in.Held.Ingresses[0]
	held.Annotations = annotationsOf("allowlist-source-range=10.0.0.0/8")
	for _, rule := range held.Spec.Rules[1:] {
		held.Spec.Rules[0].HTTP.Paths = append(held.Spec.Rules[0].HTTP.Paths, rule.HTTP.Paths...)
	}
	held.Spec.Rules = held.Spec.Rules[:1]

	var open []string
	for route := range decide(t, in, parse.Options{}).Fleet.Routes {
		if !route.IsClosed() {
			open = append(open, route.Site.Host)
		}
	}
	if want := []string{"b.example", "y.example"}; !slices.Equal(open, want) {
		t.Errorf("the open routes are on %v, want %v", open, want)
	}
}
