package parse

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestResponses_ReportWhatDoesNotApply(t *testing.T) {
	type values = map[string]string
	type result struct {
		Closed, Rewrites, Unlogged bool
		Reasons                    []model.Reason
	}
	const snippet = "configuration-snippet"
	notApplied := result{Reasons: []model.Reason{model.ReasonAnnotationNotApplied}}
	closed := result{Closed: true, Reasons: []model.Reason{model.ReasonAnnotationInvalid}}
	logOn := map[string]v1alpha1.AnnotationValue{enableAccessLog: "true"}

	for name, tc := range map[string]struct {
		annotations values
		locked      map[string]v1alpha1.AnnotationValue
		want        result
	}{
		"expression":            {annotations: values{redirectFrom: "~^http://(.*)", redirectTo: "https://x"}, want: notApplied},
		"variable":              {annotations: values{redirectFrom: "http://web/", redirectTo: "https://$host/"}, want: notApplied},
		"one argument":          {annotations: values{cookiePath: "/"}, want: notApplied},
		"second directive":      {annotations: values{cookiePath: "/ /; deny all"}, want: notApplied},
		"separator":             {annotations: values{cookieDomain: "a b|c"}, want: notApplied},
		"escape":                {annotations: values{cookiePath: `/ /\x0a`}, want: notApplied},
		"long annotation":       {annotations: values{cookiePath: "/ /" + strings.Repeat("a", maxResponseRewriteBytes)}, want: notApplied},
		"one of two is usable":  {annotations: values{cookieDomain: "~. a", cookiePath: "/ /a"}, want: result{Rewrites: true, Reasons: notApplied.Reasons}},
		"gRPC":                  {annotations: values{cookiePath: "/ /a", "backend-protocol": "GRPC"}},
		"directive is off":      {annotations: values{cookiePath: "/ /a", snippet: "proxy_cookie_path off;"}},
		"variable in directive": {annotations: values{snippet: "proxy_redirect http:// $scheme://;"}, want: closed},
		"expression for a name": {annotations: values{snippet: "proxy_cookie_flags ~^id secure;"}, want: closed},
		"missing semicolon":     {annotations: values{snippet: "proxy_cookie_flags ~ secure deny all;"}, want: closed},
		"most directives":       {annotations: values{snippet: strings.Repeat("proxy_redirect /a /b;", maxResponseRewrites)}, want: result{Rewrites: true}},
		"too many directives":   {annotations: values{snippet: strings.Repeat("proxy_redirect /a /b;", maxResponseRewrites+1)}, want: closed},
		"locked redirects": {
			annotations: values{redirectFrom: "/a", snippet: "proxy_redirect /a /b;"},
			locked:      map[string]v1alpha1.AnnotationValue{redirectTo: "/c"}, want: notApplied,
		},

		"log is off":              {annotations: values{enableAccessLog: "false"}, want: result{Unlogged: true}},
		"log is off in a server":  {annotations: values{"server-snippet": "access_log off;"}, want: result{Unlogged: true}},
		"invalid switch":          {annotations: values{enableAccessLog: "off"}, want: notApplied},
		"log file":                {annotations: values{snippet: "access_log /tmp/log;"}, want: closed},
		"lock and annotation":     {annotations: values{enableAccessLog: "false"}, locked: logOn, want: notApplied},
		"lock and directive":      {annotations: values{snippet: "access_log off;"}, locked: logOn, want: notApplied},
		"lock and location":       {annotations: values{"server-snippet": "location /a { access_log off; return 200; }"}, locked: logOn, want: notApplied},
		"lock and closed snippet": {annotations: values{snippet: "access_log off; sub_filter a b;"}, locked: logOn, want: closed},
	} {
		t.Run(name, func(t *testing.T) {
			config := &v1alpha1.IngressConfig{Defaults: v1alpha1.IngressDefaults{Annotations: tc.locked}}
			for name := range tc.locked {
				config.Defaults.Locked = append(config.Defaults.Locked, name)
			}
			options, err := NewOptions(config)
			if err != nil {
				t.Fatal(err)
			}

			i := &networkingv1.Ingress{Spec: networkingv1.IngressSpec{
				DefaultBackend: &networkingv1.IngressBackend{}, Rules: []networkingv1.IngressRule{{Host: "shop.example"}},
			}}
			i.Annotations = values{}
			for name, value := range tc.annotations {
				i.Annotations[ingressNginx+name] = value
			}

			d := NewIngress(i, &options)
			got := result{Closed: d.Closed, Rewrites: d.Rules[0].Drafts[0].Traffic.Responses != nil, Unlogged: d.hasUnloggedRoutes()}
			for _, p := range d.Problems {
				got.Reasons = append(got.Reasons, p.Reason)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("%v (-want +got):\n%s", d.Problems, diff)
			}
			if typo := d.NewTypo(&Declaration{}); typo != nil && !d.Closed {
				t.Errorf("an edit would be held: %v", typo)
			}
		})
	}
}

func TestResponses_RejectAnUnsupportedDefault(t *testing.T) {
	defaults := v1alpha1.IngressDefaults{Annotations: map[string]v1alpha1.AnnotationValue{redirectFrom: "~.", redirectTo: "/"}}
	if _, err := NewOptions(&v1alpha1.IngressConfig{Defaults: defaults}); err == nil || !strings.Contains(err.Error(), redirectFrom) {
		t.Errorf("error = %v, want one that names the annotation", err)
	}
}
