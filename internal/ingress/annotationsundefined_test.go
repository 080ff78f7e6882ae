package ingress

import (
	"strings"
	"testing"
)

func TestParseAnnotations_UndefinedKeysCloseOnlyIfTheyResembleProtections(t *testing.T) {
	for names, closes := range map[string]bool{
		"set-real-ip-from rate-limit limit-req-status-code priority websocket-services client-max-body-size proxy-real-ip-cidr allow-snippet-annotations": false,
		"Auth-URL auth_url atuh-url aut-type basic-auth whitelst-source-rnge ip-allow-list allowed-ips block-cidrs limit-rsp configuration-snipet " +
			"force-ssl-redirct enable-waf global-rate-limit": true,
	} {
		for name := range strings.FieldsSeq(names) {
			a := parseAnnotations(map[string]string{ingressNginx + name: "x"}, parseIngress(t, "1 a/a x.example/"))
			if problems := a.problems(Object{}, Object{}); a.closes() != closes || len(problems) != 1 {
				t.Errorf("%s: closes = %t with the problems %v, want %t and one problem", name, a.closes(), problems, closes)
			}
		}
	}
}
