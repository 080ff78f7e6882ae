package parse

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func withHeaderConfigMaps(snippet string) *Declaration {
	return NewIngress(&networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "a", Annotations: map[string]string{
		ingressNginx + customHeadersName: "headers", ingressNginx + authHeadersName: "headers",
		ingressNginx + "auth-url": "http://login/", ingressNginx + "configuration-snippet": snippet,
	}}}, &Options{})
}

func TestHeaderConfigMaps_HaveLimitsOfSnippets(t *testing.T) {
	headers := func(count, valueBytes int) map[string]string {
		data := map[string]string{}
		for i := range count {
			data[fmt.Sprintf("X-%03d", i)] = strings.Repeat("v", valueBytes)
		}
		return data
	}
	const nameBytes = len("X-000: ")
	for _, tc := range []struct {
		name, snippet          string
		data                   map[string]string
		fitsResponse, fitsAuth bool
	}{
		{name: "32 headers", data: headers(32, 1), fitsResponse: true, fitsAuth: true},
		{name: "33 headers", data: headers(33, 1)},
		{name: "many headers", data: headers(999, 1)},
		{name: "5,000 bytes", data: headers(5, 1000-nameBytes), fitsResponse: true, fitsAuth: true},
		{name: "5,005 bytes", data: headers(5, 1001-nameBytes)},
		{name: "a large value", data: headers(1, 1<<20)},
		{name: "a 33rd header in a snippet", snippet: "add_header A b always;", data: headers(32, 1), fitsAuth: true},
		{name: "more bytes in a snippet", snippet: "proxy_set_header A b;", data: headers(5, 1000-nameBytes), fitsAuth: true},
		{name: "the same header in a snippet", snippet: "more_set_headers 'X-000: b';", data: headers(32, 1), fitsResponse: true, fitsAuth: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := withHeaderConfigMaps(tc.snippet)
			trimmed := TrimHeaders(tc.data)
			if size := len(fmt.Sprint(trimmed)); size > 3*maxEditedHeaderBytes {
				t.Errorf("TrimHeaders() keeps %d bytes", size)
			}
			if tc.fitsAuth && !cmp.Equal(tc.data, trimmed) {
				t.Errorf("TrimHeaders() = %v, want all data", trimmed)
			}
			if _, err := d.CustomHeaders.With(trimmed); (err == nil) != tc.fitsResponse {
				t.Errorf("With() error = %v, want success: %t", err, tc.fitsResponse)
			}
			if _, err := d.Auth.RequestHeadersWith(trimmed); (err == nil) != tc.fitsAuth {
				t.Errorf("RequestHeadersWith() error = %v, want success: %t", err, tc.fitsAuth)
			}
		})
	}
}

// A Declaration is cached, so an earlier revision of the ConfigMap must leave nothing in it.
func TestHeaderConfigMaps_LeaveDeclarationUnchanged(t *testing.T) {
	d := withHeaderConfigMaps("more_set_headers 'X-A: snippet' 'X-B: snippet';")
	describe := func() string { return fmt.Sprint(*d.CustomHeaders.ofSnippets, d.Auth.Policy.Encode()) }
	want := describe()

	data := map[string]string{"X-A": "a", "X-C": "c"}
	_, responseErr := d.CustomHeaders.With(data)
	_, authErr := d.Auth.RequestHeadersWith(data)
	if got := describe(); got != want || responseErr != nil || authErr != nil {
		t.Errorf("got %s with the errors %v and %v, want %s", got, responseErr, authErr, want)
	}
}

func TestHeaderConfigMaps_CannotBeDefaults(t *testing.T) {
	for _, name := range []string{customHeadersName, authHeadersName} {
		var d Defaults
		d.Annotations = map[string]v1alpha1.AnnotationValue{"auth-url": "https://login.example/", name: "edge/headers"}
		if err := d.complete(nil); err == nil || !strings.Contains(err.Error(), "cannot have a default") {
			t.Errorf("%s: complete() error = %v, want a refusal", name, err)
		}
	}
}
