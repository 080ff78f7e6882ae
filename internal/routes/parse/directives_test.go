package parse

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// parsedWith parses an Ingress with one route. Its annotations are "name=value", and those of locked are locked defaults.
func parsedWith(t *testing.T, locked []string, own ...string) *Declaration {
	t.Helper()
	var config v1alpha1.IngressConfig
	config.Defaults.Annotations = map[string]v1alpha1.AnnotationValue{}
	for _, entry := range locked {
		name, value, _ := strings.Cut(entry, "=")
		config.Defaults.Annotations[name] = v1alpha1.AnnotationValue(value)
		config.Defaults.Locked = append(config.Defaults.Locked, name)
	}
	config.Traffic.ErrorPages = map[string]v1alpha1.ErrorPage{"404": "missing"}
	options, err := NewOptions(&config)
	if err != nil {
		t.Fatal(err)
	}

	i := &networkingv1.Ingress{Spec: networkingv1.IngressSpec{
		Rules:          []networkingv1.IngressRule{{Host: "shop.example"}},
		DefaultBackend: &networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: "web"}},
	}}
	i.Namespace = "shop"
	i.Annotations = map[string]string{}
	for _, entry := range own {
		name, value, _ := strings.Cut(entry, "=")
		if !strings.Contains(name, "/") {
			name = ingressNginx + name
		}
		i.Annotations[name] = value
	}
	return newIngress(i, &options)
}

// parsedEffect is what an Ingress does, regardless of how it is written.
type parsedEffect struct {
	Closed, HasTypo, SatisfiesAny bool
	Traffic                       model.Traffic
	Inherited                     Inheritance
	Reasons                       []model.Reason
}

func effectOf(d *Declaration) parsedEffect {
	e := parsedEffect{
		Closed: d.Closed, HasTypo: d.NewTypo(&Declaration{}) != nil, SatisfiesAny: d.own.satisfyAny,
		Traffic: d.Rules[0].Drafts[0].Traffic, Inherited: d.Inherited,
	}
	for _, p := range d.Problems {
		e.Reasons = append(e.Reasons, p.Reason)
	}
	return e
}

func TestDirectives_EqualTheirAnnotations(t *testing.T) {
	locks := []string{
		"proxy-body-size=1m", "proxy-read-timeout=90", "proxy-request-buffering=on", "custom-http-errors=404", "auth-url=http://login.sso.svc/", "satisfy=all",
	}
	for directive, annotation := range map[string]string{
		"client_max_body_size 0":             "proxy-body-size=0",
		"client_max_body_size 10M":           "proxy-body-size=10m",
		"client_max_body_size 10mb":          "proxy-body-size=10mb",
		"proxy_read_timeout 1m30s":           "proxy-read-timeout=90",
		"proxy_read_timeout 7d":              "proxy-read-timeout=604800",
		"proxy_read_timeout soon":            "proxy-read-timeout=soon",
		"grpc_read_timeout 1h":               "proxy-read-timeout=3600",
		"proxy_send_timeout 10m":             "proxy-send-timeout=600",
		"grpc_send_timeout '1h 30m'":         "proxy-send-timeout=5400",
		"proxy_connect_timeout 5s":           "proxy-connect-timeout=5",
		"proxy_request_buffering on":         "proxy-request-buffering=on",
		"proxy_request_buffering off":        "proxy-request-buffering=off",
		"proxy_http_version 1.1":             "proxy-http-version=1.1",
		"proxy_http_version 1.0":             "proxy-http-version=1.0",
		"proxy_next_upstream error timeout":  "proxy-next-upstream=error timeout",
		"proxy_next_upstream error http_502": "proxy-next-upstream=error http_502",
		"proxy_buffer_size 8k":               "proxy-buffer-size=8k",
		"proxy_buffer_size 128k":             "proxy-buffer-size=128k",
		"proxy_intercept_errors off":         "disable-proxy-intercept-errors=true",
		"limit_rate 100k":                    "limit-rate=100",
		"port_in_redirect off":               "use-port-in-redirects=false",
		"absolute_redirect off":              "relative-redirects=true",
		"satisfy any":                        "satisfy=any",
		"satisfy some":                       "satisfy=some",
	} {
		for _, locked := range [][]string{nil, locks} {
			t.Run(fmt.Sprint(directive, " with locks: ", len(locked)), func(t *testing.T) {
				got := parsedWith(t, locked, "configuration-snippet="+directive+";")
				if diff := cmp.Diff(effectOf(parsedWith(t, locked, annotation)), effectOf(got)); diff != "" {
					t.Errorf("-annotation +directive:\n%s", diff)
				}
				for _, p := range got.Problems {
					if name := strings.Fields(directive)[0]; !strings.Contains(p.Message, name) {
						t.Errorf("the problem %q does not name %s", p.Message, name)
					}
				}
			})
		}
	}
}

func TestDirectives_FollowNginxPrecedence(t *testing.T) {
	const inLocation, inServer, grpc = "configuration-snippet=", "server-snippet=", "backend-protocol=GRPC"
	const both = inLocation + "grpc_read_timeout 5s; proxy_read_timeout 6s;"
	for _, tc := range []struct {
		name        string
		own         []string
		want        time.Duration
		wantProblem string
	}{
		{"a directive wins over the annotation", []string{inLocation + "proxy_read_timeout 5s;", "proxy-read-timeout=9"}, 5 * time.Second, ""},
		{"a server's gRPC timeout is inherited", []string{inServer + "grpc_read_timeout 1h;", grpc}, time.Hour, ""},
		{"the annotation wins over the server", []string{inServer + "grpc_read_timeout 1h;", "proxy-read-timeout=9"}, 9 * time.Second, "grpc_read_timeout"},
		{"every location overrides the server", []string{inServer + "proxy_read_timeout 5s;"}, 0, "proxy_read_timeout"},
		{"a location's directive stays in it", []string{inLocation + "location /a { grpc_read_timeout 5s; deny all; }"}, 0, "grpc_read_timeout"},
		{"gRPC prefers its module", []string{both, grpc}, 5 * time.Second, "proxy_read_timeout"},
		{"HTTP prefers its module", []string{both}, 6 * time.Second, "grpc_read_timeout"},
		{"a waived snippet sets nothing", []string{both, AnnotationWaiver + "=" + ingressNginx + "configuration-snippet"}, 0, "configuration-snippet"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := parsedWith(t, nil, tc.own...)
			if got := effectOf(d); got.Closed || got.Traffic.ReadTimeout != tc.want {
				t.Errorf("closed = %t, timeout = %v, want an open route with %v", got.Closed, got.Traffic.ReadTimeout, tc.want)
			}
			if got := fmt.Sprint(d.Problems); (len(d.Problems) == 0) != (tc.wantProblem == "") || !strings.Contains(got, tc.wantProblem) {
				t.Errorf("problems = %s, want %q", got, tc.wantProblem)
			}
		})
	}
}

func TestDirectives_CloseUnlessTheyOnlyTune(t *testing.T) {
	for snippet, closes := range map[string]bool{
		"gzip on; gzip_types text/css application/json; gzip_proxied expired no-cache auth;":                     false,
		"proxy_buffering off; chunked_transfer_encoding off; keepalive_timeout 75s 60s; client_body_timeout 1h;": false,
		"underscores_in_headers on; merge_slashes on; proxy_pass_request_headers on; proxy_buffers 4 16k;":       false,
		"proxy_ignore_headers Cache-Control Expires; proxy_cache_use_stale error timeout invalid_header;":        false,

		"internal;": true, "auth_delay 1s;": true, "root /;": true, "alias /;": true, "proxy_pass http://a;": true, "proxy_method GET;": true,
		"proxy_pass_request_headers off;": true, "proxy_pass_request_body off;": true, "merge_slashes off;": true, "underscores_in_headers off;": true,
		"error_page 404 /a;": true, "proxy_intercept_errors on;": true, "resolver 192.0.2.1;": true, "try_files $uri =404;": true, "gzip;": true,
		"expires modified 1h;": true, "expires @15h30m;": true, "expires $time;": true, "expires --1;": true, "expires 1h deny;": true,
		"location /a { expires 1h; return 200; }": true,
		"port_in_redirect 1;":                     true, "satisfy all; satisfy any;": true, "location /upload { client_max_body_size 0; }": true,
	} {
		if d := parsedWith(t, nil, "configuration-snippet="+snippet); d.Closed != closes || len(d.Problems) != 1 {
			t.Errorf("%s: closed = %t with the problems %v, want %t and one problem", snippet, d.Closed, d.Problems, closes)
		}
	}

	if !parsedWith(t, nil, "satisfy=all", "configuration-snippet=satisfy any;").Closed {
		t.Error("a directive replaced the annotation of a protection")
	}
}

func TestDirectives_ReportDroppedHeaderNames(t *testing.T) {
	d := parsedWith(t, nil, "server-snippet=underscores_in_headers on;", "configuration-snippet=proxy_set_header X-A b;")
	if got := fmt.Sprint(d.Problems); d.Closed || !strings.Contains(got, "api_key") {
		t.Errorf("closed = %t with the problems %s, want an open route and a warning", d.Closed, got)
	}
}

func TestBindHeaders(t *testing.T) {
	const origin = "access-control-allow-origin"
	const setsOrigin = `more_set_headers "Access-Control-Allow-Origin: *";`
	for _, tc := range []struct {
		name, locked, snippet string
		want                  model.Headers
		isReported            bool
	}{
		{name: "CORS is locked off", locked: "enable-cors=false", snippet: setsOrigin, want: model.Headers{Hide: []string{origin}}, isReported: true},
		{
			name: "CORS is locked on, but the origin is free", locked: "enable-cors=true", snippet: setsOrigin,
			want: model.Headers{RemoveResponse: []string{origin}, AddResponse: []model.Header{{Name: origin, Value: "*"}}},
		},
		{name: "add_header", locked: "cors-allow-credentials=false", snippet: "add_header Access-Control-Allow-Credentials true;", isReported: true},
		{
			name: "the application's header stays hidden", locked: "cors-allow-origin=https://a.example", snippet: "more_clear_headers " + origin + ";",
			want: model.Headers{Hide: []string{origin}},
		},
		{name: "client certificates", locked: "auth-tls-secret=sso/ca", snippet: "proxy_set_header ssl-client-verify SUCCESS;", isReported: true},
		{
			name: "an empty prefix", locked: "x-forwarded-prefix=", snippet: "proxy_set_header X-Forwarded-Prefix /a;",
			want: model.Headers{RemoveRequest: []string{"x-forwarded-prefix"}}, isReported: true,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := parsedWith(t, []string{tc.locked}, "configuration-snippet="+tc.snippet)
			if diff := cmp.Diff(&tc.want, effectOf(d).Traffic.Headers, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("headers (-want +got):\n%s", diff)
			}
			if d.Closed || (len(d.Problems) > 0) != tc.isReported {
				t.Errorf("closed = %t with the problems %v, want an open route, and a problem: %t", d.Closed, d.Problems, tc.isReported)
			}
		})
	}
}

func TestParseNginxTime(t *testing.T) {
	const invalid = -1
	for text, want := range map[string]time.Duration{
		"0": 0, "90": 90 * time.Second, "10m": 10 * time.Minute, "1m30s": 90 * time.Second, "1h 30": time.Hour + 30*time.Second, "1500ms": 1500 * time.Millisecond,
		"1M": 30 * nginxDay, "1y2w": 379 * nginxDay, "99999999999999999999y": maxNginxTime, "199y999w": maxNginxTime,
		"": invalid, "h": invalid, "1H": invalid, "1.5h": invalid, "30s1m": invalid, "-1": invalid, "1h1h": invalid,
	} {
		got, ok := parseNginxTime(text)
		if !ok {
			got = invalid
		}
		if got != want {
			t.Errorf("parseNginxTime(%q) = %v, want %v", text, got, want)
		}
	}
}
