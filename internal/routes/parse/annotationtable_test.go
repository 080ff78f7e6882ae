package parse

import (
	"fmt"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/reference"
)

func TestAnnotationTable_ListsEachKeyOnce(t *testing.T) {
	for i := range annotationTable {
		group := &annotationTable[i]
		if (group.parse != nil) != (group.support == implemented) {
			t.Errorf("%s: exactly the implemented annotations need a parse function", group.keys[0])
		}
		for _, key := range group.keys {
			if annotationsByKey[key] != group {
				t.Errorf("%s is in two groups", key)
			}
		}
	}
}

func TestReference_Annotations(t *testing.T) {
	reference.Check(t, "../../../docs/reference/annotations.md", "annotations", referenceTables())
}

func referenceTables() string {
	var out strings.Builder
	for _, section := range []struct {
		support support
		heading string
	}{
		{implemented, "## Implemented\n\nThese are read from Ingresses. On a Service, the source lists are unsupported and the others are ignored."},
		{ignorable, "## Safe to ignore\n\nThese have no effect. If a row has a condition, all other uses are unsupported."},
		{noticeable, "## Served differently\n\nThese have no effect either, but applications or their clients can notice that. A value that asks for what Holdfast does anyway is safe to ignore. The site is `Degraded`, unless the row says otherwise."},
		{unsupported, "## Unsupported\n\nThese are common examples. Every key with [a checked prefix](#checked-prefixes) that is not listed above is unsupported too, unless [ingress-nginx does not define it](#keys-that-ingress-nginx-does-not-define)."},
	} {
		fmt.Fprintf(&out, "\n%s\n\n| Annotations | Notes |\n|---|---|\n", section.heading)
		for _, group := range annotationTable {
			if group.support == section.support {
				notes := asSentence(group.description)
				if group.isTuning {
					notes += " The site stays `Served`."
				}

				fmt.Fprintf(&out, "| %s | %s |\n", formatByPrefix(group.keys), notes)
			}
		}
	}
	out.WriteString("\n## Checked prefixes\n\nEach prefix includes its subdomains.\n\n| Controller | Prefixes |\n|---|---|\n")
	for _, v := range vendors {
		fmt.Fprintf(&out, "| %s | `%s` |\n", v.name, strings.Join(v.prefixes, "`, `"))
	}
	return out.String()
}

func asSentence(text string) string {
	return strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + "."
}

// formatByPrefix prints one line for each run of keys with the same prefix.
func formatByPrefix(keys []string) string {
	var lines []string
	last := ""
	for _, key := range keys {
		if prefix, name, _ := strings.Cut(key, "/"); prefix != last {
			lines = append(lines, fmt.Sprintf("**%s/** `%s`", prefix, name))
			last = prefix
		} else {
			lines[len(lines)-1] += ", `" + name + "`"
		}
	}
	return strings.Join(lines, "<br>")
}

func TestParseAnnotations_UndefinedKeysCloseOnlyIfTheyResembleProtections(t *testing.T) {
	for names, closes := range map[string]bool{
		"set-real-ip-from rate-limit limit-req-status-code priority websocket-services client-max-body-size proxy-real-ip-cidr allow-snippet-annotations": false,
		"Auth-URL auth_url atuh-url aut-type basic-auth whitelst-source-rnge ip-allow-list allowed-ips block-cidrs limit-rsp configuration-snipet " +
			"force-ssl-redirct enable-waf global-rate-limit": true,
	} {
		for name := range strings.FieldsSeq(names) {
			a := parseAnnotations(map[string]string{ingressNginx + name: "x"}, &networkingv1.Ingress{})
			if problems := a.problems(model.Origin{}, model.Object{}); a.closes() != closes || len(problems) != 1 {
				t.Errorf("%s: closes = %t with the problems %v, want %t and one problem", name, a.closes(), problems, closes)
			}
		}
	}
}

func TestUpstreamHash_KeepsOnlyKnownVariables(t *testing.T) {
	for value, want := range map[string]string{
		"${request_uri}-text": "map[path: query:]", "$host$binary_remote_addr": "map[client: host:]", "text": "map[]",
		"$http_X_User $cookie_a_b$arg_c": "map[arg:c cookie:a_b http:x-user]", "$arg_a\n%[src],(.*)": "map[arg:a]",
		"$": "", "${uri": "", "$pid": "", "$http_": "", "$arg_a$arg_b": "", "$arg_" + strings.Repeat("a", 300): "",
	} {
		var h model.Traffic
		got := ""
		if parseUpstreamHash(&h, value) == nil {
			got = fmt.Sprint(h.HashBy)
		}
		if got != want {
			t.Errorf("parts of %q = %q, want %q", value, got, want)
		}
	}
}

func TestSubjectPattern(t *testing.T) {
	for value, want := range map[string]string{
		`CN=a b`:                    `.*?CN\x3da\x20b`,
		`"CN=(ann|bob)$"`:           `.*?CN\x3d(?:ann|bob)$`,
		`^CN=.*\.org`:               `.*?(?<=^.{16})CN\x3d.{0,}\x2eorg`,
		`CN=a|.`:                    `.*?(?:CN\x3da|.)`,
		`CN=[^,]{1,3}x?`:            `.*?CN\x3d[\xff\x00-\x2b\x2d-\xff]{1,3}(?:x)?`,
		`alice`:                     "",
		`CN=a)|(`:                   "",
		`CN=(a+)+`:                  "",
		`CN=.*a.*b`:                 "",
		`CN=(*ACCEPT)`:              "",
		`CN=é`:                      "",
		`CN=a?a?a?a?a?a?a?a?a?a?a?`: "",
	} {
		if got, err := subjectPattern(value); got != want || (err != nil) != (want == "") {
			t.Errorf("subjectPattern(%q) = %q, %v, want %q", value, got, err, want)
		}
	}
}

func TestExternalNames_RejectInvalidNetworks(t *testing.T) {
	for network, valid := range map[v1alpha1.Network]bool{"10.0.0.0/8": true, "fc00::/7": true, "192.0.2.1": true, "::/0": false, "example.org": false, "": false} {
		for _, options := range []v1alpha1.IngressExternalNames{{AllowedNetworks: []v1alpha1.Network{network}}, {DeniedNetworks: []v1alpha1.Network{network}}} {
			if _, err := NewOptions(&v1alpha1.IngressConfig{Tenants: v1alpha1.IngressTenants{ExternalNames: options}}); (err == nil) != valid {
				t.Errorf("%+v: error = %v, want valid = %t", options, err, valid)
			}
		}
	}
}

func TestNewIngress_ProblemsQuoteNoAnnotationValues(t *testing.T) {
	for key := range annotationsByKey {
		for _, value := range []string{"hunter2 !", "hunter2 x;"} {
			i := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{key: value}}}
			if text := fmt.Sprint(NewIngress(i, &Options{}).Problems); strings.Contains(text, "hunter2") {
				t.Errorf("a problem quotes a value: %s", text)
			}
		}
	}
}
