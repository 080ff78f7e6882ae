package parse

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
)

// A redirect that forwards would expose the Service.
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
				i := newIngress(source, &Options{})
				drafts := i.Rules[0].Drafts
				if name == "server-snippet" {
					drafts = i.Rules[0].Snippets
				}
				if !i.Closed && drafts[0].Action.Location == nil {
					t.Errorf("%v neither redirects nor closes", source.Annotations)
				}
			}
		}
	}
}

func ingressWith(path string, annotations map[string]string) *networkingv1.Ingress {
	source := &networkingv1.Ingress{Spec: networkingv1.IngressSpec{Rules: []networkingv1.IngressRule{{Host: "a.example"}}}}
	source.Spec.Rules[0].HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{{Path: path}}}
	source.Annotations = annotations
	return source
}

func TestNewIngress_PanicClosesTheIngress(t *testing.T) {
	for name, closesHosts := range map[string]bool{"auth-url": false, "server-snippet": true} {
		source := ingressWith("/admin", map[string]string{ingressNginx + name: "x"})
		i := NewIngress(source, nil) // the parser dereferences the options
		if !i.Closed || i.ClosesHosts != closesHosts || len(i.Problems) != 1 || i.Digest != Digest(source) || i.Rules[0].Drafts[0].Path.Value != "/admin/" {
			t.Errorf("%s: got %+v, want a closed path and one problem", name, i)
		}
	}
}

// FuzzAnnotations checks that neither the parser nor its fallback panics.
func FuzzAnnotations(f *testing.F) {
	all := slices.DeleteFunc(slices.Sorted(maps.Keys(annotationsByKey)), func(key string) bool { return !isImplemented(key) })
	for at, value := range []string{
		"true", "10.0.0.0/8, ::1", "https://$host:80/a/$1?b=$request_uri", "CN=(a|b).*", "8k", `more_set_headers "A: $host"; proxy_set_header B c;`,
		`location ~* (^|/)\.git { allow ::1; deny all; return 301 /$1; }`, "rewrite ^/(.*)$ /$1?a break; rewrite ^ $scheme://a$uri? permanent;",
	} {
		f.Add("/(a|b)(.*)", value, uint8(at), "true")
	}
	f.Fuzz(func(_ *testing.T, path, value string, other uint8, otherValue string) {
		newUnparsable(ingressWith(path, nil))
		for _, key := range all {
			newIngress(ingressWith(path, map[string]string{all[int(other)%len(all)]: otherValue, key: value}), &Options{})
		}
	})
}
