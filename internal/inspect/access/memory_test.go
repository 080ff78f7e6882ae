package access

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

func TestMemory_KeepsWhatAComparisonReads(t *testing.T) {
	a := &Access{
		Object: model.ParseRowName("shop", "httproute:web"), Level: Authenticated, Kinds: []string{"BasicAuth"}, Redirects: true,
		revision: "r", suspended: true, isRefusal: true, isExempt: true, awaitsBackend: true, listedNetworks: 2,
		audience:       audience{admitted: clients{networks{"4:0"}, networks{"4:00"}}, anonymous: clients{networks{"4:01"}, networks{"4:011"}}},
		trustedProxies: networks{"6:1"}, loginMethods: []string{"m"}, oneMethodSuffices: true,
		clientCertStrictness: 3, clientCA: "ca", clientSubject: "subject",
	}
	route := possibleRoute{
		pattern: "/a.*", redirectsToHTTPS: true, Access: a,
		verification: verification{verified: map[string]string{"web:80": "id"}, unverified: []string{"next:80"}},
	}
	want := []Removed{
		forgottenHost("blog", "blog.example"),
		{access: a, object: a.Object},
		{access: a, object: model.Object{Kind: kindService, Namespace: "api", Name: "web"}},
		{access: a, scheme: model.HTTP, host: "shop.example", path: "/" + unroutedSuffix, routes: []possibleRoute{route}, longer: []string{"/b"}},
	}

	got := ReadMemory(Memory{}.With(want).Text).Removed
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(Removed{}, Access{}, audience{}, clients{}, possibleRoute{}, verification{})); diff != "" {
		t.Errorf("removed (-want +got):\n%s", diff)
	}
}

func TestMemory_IsBoundedAndAdmitsWhatItForgets(t *testing.T) {
	quiet := Compare(restrictedSites(1, -1), restrictedSites(0, -1), nil).Removed
	busy := func(namespace string) (all []Removed) {
		for i := range 400 {
			a := *quiet[0].access
			a.Object = model.ParseRowName(namespace, fmt.Sprint("preview-", i))
			a.revision = model.Digest(a.Name)
			a.loginMethods = []string{model.Digest(a.revision)}
			all = append(all, Removed{access: &a, host: a.Name + ".example", path: "/", routes: []possibleRoute{{Access: &a}}})
		}
		return all
	}

	for namespace, want := range map[string]string{"other": "1 []", "web": "0 [web]"} {
		text := Memory{}.With(slices.Concat(quiet, busy(namespace))).Text
		if len(text) > maxProtectionBytes+maxHostsBytes+len(listSeparator) {
			t.Errorf("the text has %d bytes", len(text))
		}

		inherited := ReadMemory(text).Removed
		t.Logf("%d bytes have %d entries", len(text), len(inherited))
		d := Compare(restrictedSites(0, -1), restrictedSites(1, 0), inherited)
		if got := fmt.Sprint(len(d.Weakened), d.Skipped); got != want {
			t.Errorf("after many deletions in %s: weakened and skipped = %s, want %s", namespace, got, want)
		}
	}
}

func TestMemory_MalformedTextIsReportedOnce(t *testing.T) {
	for _, text := range []string{"dropped", ".", "a.b", compress([][]byte{[]byte(`"` + strings.Repeat("a", maxListBytes) + `"`)}) + "." + compress(nil)} {
		m := ReadMemory(text)
		d := Compare(restrictedSites(0, -1), restrictedSites(1, 0), m.Removed)
		if !d.Incomplete || m.With(d.Removed).Text != "" {
			t.Errorf("%.20q: got %+v, want an incomplete comparison and an empty memory", text, d)
		}
	}
}
