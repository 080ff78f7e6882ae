package routes

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	testcerts "github.com/holdfast-project/holdfast/test/framework/certificates"
)

// applyEdit does what the queue does with an edit of in.Ingresses[at]. It returns the result, and the cause if the edit is held.
func applyEdit(d *Decider, in *Input, at int, edit *networkingv1.Ingress) (_ *Result, cause string) {
	next := *in
	next.Ingresses = slices.Clone(in.Ingresses)
	next.Ingresses[at] = edit
	changes := Changes{Changed: sets.New(parse.ObjectOf(edit)), Before: Objects{Ingresses: in.Ingresses[at : at+1]}}
	if refused := d.Admit(&next, changes, admit.Standard); len(refused) > 0 {
		cause = refused[0].Problems[0].Text()
		next.Ingresses = in.Ingresses
		next.Held.Ingresses = []*networkingv1.Ingress{edit}
	}
	return d.Decide(&next), cause
}

func firstBackend(i *networkingv1.Ingress) *networkingv1.IngressServiceBackend {
	return i.Spec.Rules[0].HTTP.Paths[0].Backend.Service
}

func TestAdmit_HoldsEditsThatWouldBreakAPath(t *testing.T) {
	const (
		typo  = "proxy-read-timeout=6O"
		allow = "allowlist-source-range=10.0.0.0/8"
	)
	mistypeService := func(i *networkingv1.Ingress) { firstBackend(i).Name = "wbe" }
	tests := []struct {
		name, before, after string
		// paths are those of the edit. Both default to x.example/a.
		pathsBefore, paths    string
		editBefore, editAfter func(*networkingv1.Ingress)
		// cause is empty if the edit is deployed.
		cause string
	}{
		{name: "timeout", after: typo, cause: "proxy-read-timeout is invalid"},
		{name: "redirect", after: "ssl-redirect=no", cause: "ssl-redirect is invalid"},
		{name: "new path", after: "backend-protocol=HTTP2", paths: "x.example/a x.example/new", cause: "backend-protocol is invalid"},
		{name: "unchanged protection", before: allow, after: allow + " & " + typo, cause: "proxy-read-timeout is invalid"},
		{name: "Service", editAfter: mistypeService, cause: "Service a/wbe does not exist"},
		{
			name: "rewrite-target", before: "rewrite-target=/$2", after: "rewrite-target=/$2 x",
			pathsBefore: "~x.example/a(/|$)(.*)", paths: "~x.example/a(/|$)(.*)", cause: "rewrite-target is invalid",
		},
		{
			name: "rewrite-target of a protected path", pathsBefore: "~x.example/a(/|$)(.*)", paths: "~x.example/a(/|$)(.*)",
			before: allow + " & rewrite-target=/$2", after: allow + " & rewrite-target=/$2 x", cause: "rewrite-target is invalid",
		},
		{name: "new rewrite-target", after: "rewrite-target=/ x", cause: "rewrite-target is invalid"},
		{
			name: "use-regex", before: "use-regex=true", after: "use-regex=ture",
			pathsBefore: "~x.example/a/[0-9]+", paths: "~x.example/a/[0-9]+", cause: "use-regex is invalid",
		},
		{name: "port", editAfter: func(i *networkingv1.Ingress) { firstBackend(i).Port.Number = 81 }, cause: "no usable port 81"},

		{name: "unchanged alias", before: "server-alias=y.example", after: typo + " & server-alias=y.example", cause: "proxy-read-timeout is invalid"},
		{name: "body size", before: "proxy-body-size=1g", after: "proxy-body-size=10MB", cause: "proxy-body-size is invalid"},
		{name: "second typo", before: typo, after: typo + " & affinity=cooky", cause: "affinity is invalid"},

		{name: "typo that is already served", before: typo, after: typo, paths: "x.example/a x.example/new"},
		{name: "valid edit", after: "proxy-read-timeout=60"},
		{name: "invalid allow list", after: "allowlist-source-range=10.0.0.0/88"},
		{name: "unknown snippet", after: "configuration-snippet=internal;"},
		{name: "unsupported key", after: typo + " & modsecurity-snippet=x"},
		{name: "new protection", after: typo + " & " + allow},
		{name: "removed protection", before: allow, after: typo},
		{name: "new snippet", after: typo + " & configuration-snippet=proxy_set_header X-User '';"},
		{name: "conflict with the defaults", before: "enable-global-auth=false", after: typo + " & enable-global-auth=true"},
		{
			name: "snippet that the edit makes invalid", paths: "x.example/a default",
			before: "configuration-snippet=proxy_set_header X-To $service_name;",
			after:  typo + " & configuration-snippet=proxy_set_header X-To $service_name;",
		},
		{name: "new redirect to HTTPS", after: typo + " & force-ssl-redirect=true"},
		{name: "ended exemption from HTTPS", before: "ssl-redirect=false", after: typo},
		{name: "removed path", after: typo, paths: "x.example/b"},
		{name: "new expression", before: "use-regex=true", after: typo + " & use-regex=true", paths: "x.example/a ~x.example/(b|c)"},
		{name: "new path beside an invalid use-regex", before: "use-regex=true", after: "use-regex=ture", paths: "x.example/a ~x.example/(b|c)"},
		{
			name: "repair of another path", pathsBefore: "x.example/a x.example/b", paths: "x.example/a x.example/b", editAfter: mistypeService,
			editBefore: func(i *networkingv1.Ingress) { i.Spec.Rules[1].HTTP.Paths[0].Backend.Service.Name = "gone" },
		},
		{name: "new alias", after: typo + " & server-alias=y.example"},
		{name: "removed alias", before: "server-alias=y.example", after: typo},
		{name: "moved alias", before: "server-alias=y.example", after: typo + " & server-alias=y.example", paths: "x.example/a a.example/"},
		{name: "narrowed path", after: typo, paths: "=x.example/a"},
		{name: "closed before", before: "backend-protocol=HTTP2", after: typo},
		{name: "canary", before: "canary=true", after: "canary=true", editAfter: mistypeService},
		{name: "recreated", after: typo, editAfter: func(i *networkingv1.Ingress) { i.UID = "other" }},
		{name: "default-backend", after: "default-backend=fallback", editAfter: mistypeService},
		{name: "redirect without a Service", after: "permanent-redirect=https://y.example", editAfter: mistypeService},
		{name: "both missing", editBefore: func(i *networkingv1.Ingress) { firstBackend(i).Name = "gone" }, editAfter: mistypeService},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "1 a/a "+cmp.Or(tc.pathsBefore, "x.example/a")+"; 2 a/other x.example/")
			in.Ingresses[0].Annotations = annotationsOf(tc.before)
			edit := parseIngress(t, "1 a/a "+cmp.Or(tc.paths, "x.example/a"))
			edit.Annotations = annotationsOf(tc.after)
			if tc.editBefore != nil {
				tc.editBefore(in.Ingresses[0])
			}
			if tc.editAfter != nil {
				tc.editAfter(edit)
			}

			d := &Decider{Options: optionsOf(t, "class: holdfast")}
			r, cause := applyEdit(d, in, 0, edit)
			if (cause == "") != (tc.cause == "") || !strings.Contains(cause, tc.cause) {
				t.Fatalf("the cause of the hold is %q, want %q", cause, tc.cause)
			}
			if cause == "" {
				return
			}

			t.Log(cause)
			if !reflect.DeepEqual(d.Decide(in).Tables, r.Tables) {
				t.Errorf("the held edit has changed the routes to %s", summary(r))
			}
			stored := string(EncodeOutcomes(r, StoredTemplate{}))
			explains := strings.Contains(stored, "the earlier revision is still served") && strings.Contains(stored, tc.cause)
			if !explains || strings.Contains(stored, "6O") {
				t.Errorf("the stored outcomes are %s, want the cause without the annotation's value", stored)
			}
		})
	}
}

// Each edit of a namespace checks its held typos again, so they must fit into its limit together.
func TestAdmit_RefusesTyposForTheirSizeFirst(t *testing.T) {
	d := &Decider{Options: optionsOf(t, "class: holdfast, limits: {namespaces: {'*': {routes: 100}}}")}
	paths := " x.example/ " + numbered(60, "x.example/p%d", " ")
	in := inputOf(t, "1 a/first"+paths+"; 2 a/second"+paths)
	changes := Changes{Changed: sets.New[model.Object](), Before: inputOf(t, "1 a/first x.example/; 2 a/second x.example/").Objects}
	for _, edit := range in.Ingresses {
		edit.Annotations = annotationsOf("proxy-read-timeout=6O")
		changes.Changed.Insert(parse.ObjectOf(edit))
	}

	var got []model.Reason
	for _, refusal := range d.Admit(in, changes, admit.Standard) {
		got = append(got, refusal.Problems[0].Reason)
	}
	if want := []model.Reason{model.ReasonWouldBreakPath, model.ReasonCapacityExceeded}; !slices.Equal(got, want) {
		t.Errorf("the edits are refused with %v, want %v", got, want)
	}
}

// accessOf returns the protections that the output applies to a request. isForwarded is false if it reaches no Service.
func accessOf(r *Result, request string, row rows.Route) (access model.Access, isForwarded bool) {
	host, _, _ := strings.Cut(request, "/")
	for _, site := range []string{host, model.WildcardOf(host), model.AnyHost} {
		for route := range r.Fleet.Routes {
			if row.Service != "" && route.Site == model.HostSite(site) && route.From.Object == row.Object() && route.Action.Kind == model.Forward {
				return route.Access, true
			}
		}
	}
	return access, false
}

// leadsTo reports whether a row can send requests to a Service of its namespace, even through a canary or a standby.
func leadsTo(r *Result, request string, row rows.Route, service string) bool {
	host, _, _ := strings.Cut(request, "/")
	isOfService := func(split model.Split) bool { return split.Backend.Service.Name == service }
	for route := range r.Fleet.Routes {
		isOfRow := route.From.Object == row.Object() && route.Service().Name == row.Service && route.Site.Covers(host)
		if isOfRow && slices.ContainsFunc(route.Action.Splits, isOfService) {
			return true
		}
	}
	return row.Service == service
}

// isDuplicateOfFirstPath reports whether two rows belong to an edit and to another Ingress that declares the edit's first
// path too, and whether the row older belongs to the older of them.
func isDuplicateOfFirstPath(in *Input, edit *networkingv1.Ingress, older, newer rows.Route) bool {
	first := edit.Spec.Rules[0]
	isSame := func(rule networkingv1.IngressRule) bool {
		return rule.Host == first.Host && rule.HTTP.Paths[0].Path == first.HTTP.Paths[0].Path
	}

	var names []string // oldest first
	for _, i := range in.Ingresses {
		if i.Name == edit.Name || slices.ContainsFunc(i.Spec.Rules, isSame) {
			names = append(names, i.Name)
		}
	}

	olderAt := slices.Index(names, older.RowName)
	isOfEdit := older.RowName == edit.Name || newer.RowName == edit.Name
	return isOfEdit && olderAt >= 0 && olderAt < slices.Index(names, newer.RowName)
}

// staysWithProtected reports whether a row belongs to a protected Ingress, and got the request before the edit too.
func staysWithProtected(d *Decider, before *Input, request string, row rows.Route) bool {
	isProtected := func(i *networkingv1.Ingress) bool { return i.Name == row.RowName && d.Parse(i).Protects() }
	return slices.ContainsFunc(before.Ingresses, isProtected) && routeRequests(d.Decide(before))[request] == row
}

// enforces reports whether got has all protections of want.
func enforces(got, want model.Access) bool {
	keeps := func(got, want any) bool { return reflect.ValueOf(want).IsZero() || reflect.DeepEqual(got, want) }
	// The revision stands for the policy, which also has the Service that an auth-url happens to lead to.
	authenticates := want.Authentication == nil || got.Authentication != nil && got.Revision == want.Revision
	return authenticates && keeps(got.Sources, want.Sources) && keeps(got.ClientPolicy, want.ClientPolicy) && keeps(got.Defaults, want.Defaults)
}

func deniesEveryone(a model.Access) bool {
	return a.Sources != nil && sets.New(a.Sources.Deny...).HasAll(model.AllNetworks...)
}

func TestAdmit_TypoOpensNothingThatTheCorrectEditDenies(t *testing.T) {
	const mistypedService = "wbe"
	typos := []string{"proxy-read-timeout=6O", "backend-protocol=HTTP2", "session-cookie-secure=sure", "from-to-www-redirect=yes"}
	additions := append([]string{
		"server-snippet=location /api/v1 { deny all; }", "configuration-snippet=allow 10.0.0.0/8; deny all;",
		"auth-tls-verify-client=optional", "satisfy=any", "enable-global-auth=false",
		"allowlist-source-range=0.0.0.0/0,::/0", "auth-tls-secret=a/ca", "auth-url=http://web/",
	}, sampleAnnotations...)
	ca := clientCASecret("a", "ca", testcerts.NewAuthority(t, "root").PEM)
	withDefaults := optionsOf(t, "class: holdfast, tenants: {sharedHosts: [shared.example], hostlessNamespaces: [a]}, "+
		"defaults: {annotations: {allowlist-source-range: 192.0.2.0/24}}")

	var held, denied int
	for seed := range 2 * *propertyCases {
		in, options := randomFleet(t, seed)
		in.Secrets = []*secrets.Secret{ca}
		if seed%4 == 0 {
			options = withDefaults
		}
		random := rand.New(rand.NewPCG(seed, 2))
		at := random.IntN(len(in.Ingresses))

		// 1. Make a correct edit, and a copy with a typo.
		correct := in.Ingresses[at].DeepCopy()
		other, _ := randomFleet(t, seed+1<<32)
		for range 1 + random.IntN(2) {
			switch random.IntN(6) {
			case 0, 1:
				correct.Spec.Rules = append(correct.Spec.Rules, other.Ingresses[at].Spec.Rules...)
			case 2:
				correct.Spec = other.Ingresses[at].Spec
			case 3:
				correct.Annotations = other.Ingresses[at].Annotations
			default:
				for key, value := range annotationsOf(additions[random.IntN(len(additions))]) {
					correct.Annotations[key] = value
				}
			}
		}
		mistyped := correct.DeepCopy()
		if random.IntN(3) == 0 {
			firstBackend(mistyped).Name = mistypedService
		} else {
			for key, value := range annotationsOf(typos[random.IntN(len(typos))]) {
				mistyped.Annotations[key] = value
			}
		}

		// 2. Compare the outputs.
		d := &Decider{Options: options}
		want, _ := applyEdit(d, in, at, correct)
		got, cause := applyEdit(d, in, at, mistyped)
		if cause != "" {
			held++
		}
		gotRows := routeRequests(got)
		for request, wantRow := range routeRequests(want) {
			wantAccess, _ := accessOf(want, request, wantRow)
			isClosed := wantRow.Backend == rows.ClosedBackend
			if wantRow.IsSuspended() && gotRows[request].ID != "" && gotRows[request].Object() == wantRow.Object() {
				continue // the edit is not correct: it keeps a protection from being enforced, which works without it
			}
			if !isClosed && enforces(model.Access{}, wantAccess) {
				continue
			}
			denied++

			gotAccess, isForwarded := accessOf(got, request, gotRows[request])
			if !isForwarded || gotRows[request].Namespace != wantRow.Namespace {
				continue // another namespace cannot route to the protected Service
			}
			if firstBackend(mistyped).Name == mistypedService && isDuplicateOfFirstPath(in, mistyped, gotRows[request], wantRow) {
				// The older of two duplicates keeps its path unless both name the same Service. If the typo is in the newer one,
				// no Ingress protects that Service any longer. If it is in the older one, no request may reach that Service.
				isInNewer := wantRow.RowName == mistyped.Name
				if isInNewer || !leadsTo(got, request, gotRows[request], firstBackend(correct).Name) {
					continue
				}
			}

			if isClosed && wantRow.RowName == correct.Name && !d.Parse(correct).Protects() && staysWithProtected(d, in, request, gotRows[request]) {
				continue // the edit's open path is closed only because it would take the requests of that protected route
			}

			isProtected := !isClosed && enforces(gotAccess, wantAccess)
			if !isProtected && !deniesEveryone(gotAccess) {
				t.Errorf("seed %d (hold: %q): %s goes to %+v, want %+v\nbefore: %s\nafter: %s",
					seed, cause, request, gotRows[request], wantRow, describeIngress(in.Ingresses[at]), describeIngress(mistyped))
				break
			}
		}
	}

	if held < int(*propertyCases)/4 || denied < held {
		t.Errorf("only %d held edits and %d denied requests were checked", held, denied)
	}
}

func describeIngress(i *networkingv1.Ingress) string {
	text := fmt.Sprint(i.Name, " ", i.Annotations)
	for _, rule := range i.Spec.Rules {
		for _, path := range rule.HTTP.Paths {
			text += fmt.Sprintf(" %s%s (%s)", rule.Host, path.Path, *path.PathType)
		}
	}
	return text
}
