package parse

import (
	"fmt"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
)

// A panic would block the changes of all tenants, and a redirect that forwards would expose the Service.
func TestNewIngress_RedirectsOrCloses(t *testing.T) {
	source := &networkingv1.Ingress{Spec: networkingv1.IngressSpec{Rules: []networkingv1.IngressRule{{Host: "a.example"}}}}
	source.Spec.Rules[0].HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{{Path: "/"}, {Path: "/(a)(.*)"}}}
	var urls []string
	for _, scheme := range []string{"", "https://", "HTTP://", "$scheme://", "//"} {
		for host := range strings.FieldsSeq("a _ $1 $host $host$host a. [::1] u@a") {
			for _, path := range []string{"", "/$1", "${9}", "?$2", "$uri?", "/$1$is_args$args", "/$"} {
				urls = append(urls, scheme+host+path)
			}
		}
	}
	for _, url := range urls {
		for name, format := range map[string]string{"temporal-redirect": "%s", "configuration-snippet": "return 301 '%s';", "server-snippet": "rewrite (b)|c '%s' redirect;"} {
			for _, regex := range []string{"true", "false"} {
				source.Annotations = map[string]string{ingressNginx + name: fmt.Sprintf(format, url), ingressNginx + "use-regex": regex}
				i := NewIngress(source, &Options{})
				claims := i.Rules[0].Claims
				if name == "server-snippet" {
					claims = i.Rules[0].Snippets
				}
				if !i.Closed && claims[0].Action.Location == nil {
					t.Errorf("%v neither redirects nor closes", source.Annotations)
				}
			}
		}
	}
}
