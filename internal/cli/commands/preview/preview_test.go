package preview

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// findingsFor previews one Ingress. global is the key's value in the ConfigMap, and own its value as an annotation.
func findingsFor(t *testing.T, key, global, own string, given *v1alpha1.IngressConfig) []Finding {
	t.Helper()
	i := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "a"}}
	i.Spec.Rules = []networkingv1.IngressRule{{Host: "a.example"}}
	i.Spec.DefaultBackend = &networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: "web", Port: networkingv1.ServiceBackendPort{Number: 80}}}
	if own != "" {
		i.Annotations = map[string]string{"nginx.ingress.kubernetes.io/" + key: own}
	}
	c := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "old", Name: "ingress-nginx-controller"}, Data: map[string]string{key: global}}
	in := &Input{Ingresses: []*networkingv1.Ingress{i}, ConfigMaps: []*corev1.ConfigMap{c}, IsUnknown: func(model.Object) bool { return true }}
	report, err := Run(in, Request{Class: "nginx", IsDefaultClass: true, Settings: given})
	if err != nil {
		t.Fatal(err)
	}
	return slices.Concat(report.Controller, report.Ingresses[0].Findings)
}

func TestRun_AdviceStaysWithinLimits(t *testing.T) {
	numbered := func(format string, count int) string {
		entries := make([]string, count)
		for i := range entries {
			entries[i] = fmt.Sprintf(format, 500+i)
		}
		return strings.Join(entries, ",")
	}
	for _, tc := range []struct {
		name, key, global, own string
		pages                  int
		want, unwanted         string
	}{
		{name: "pages fit", key: keyCustomErrors, global: numbered("%d", 32), want: howToCopyPages, unwanted: "at most"},
		{name: "too many pages", key: keyCustomErrors, global: numbered("%d", 38), want: "leave 6 of", unwanted: correctValue},
		{name: "no room left", key: keyCustomErrors, global: "404", pages: 32, want: "leave 1 of", unwanted: howToCopyPages},
		{name: "annotation", key: keyCustomErrors, own: "403,404", pages: 31, want: "list fewer statuses", unwanted: "to add pages"},
		{name: "too many networks", key: "denylist-source-range", global: numbered("2001:db8:%x::1", 20000), want: correctValue, unwanted: sameAnnotation},
	} {
		t.Run(tc.name, func(t *testing.T) {
			pages := map[string]v1alpha1.ErrorPage{}
			for i := range tc.pages {
				pages[strconv.Itoa(500+i)] = "page"
			}
			got := fmt.Sprint(findingsFor(t, tc.key, tc.global, tc.own, &v1alpha1.IngressConfig{Traffic: v1alpha1.IngressTraffic{ErrorPages: pages}}))
			if !strings.Contains(got, tc.want) || strings.Contains(got, tc.unwanted) {
				t.Errorf("got %s, want %q and not %q", got, tc.want, tc.unwanted)
			}
		})
	}
}

func TestRun_NotesChunkedBodiesForEverySourceOfLimit(t *testing.T) {
	const key = "proxy-body-size"
	for size, want := range map[string]bool{"8m": true, "0": false, "0m": false} {
		for source, findings := range map[string][]Finding{
			"ConfigMap":  findingsFor(t, key, size, "", nil),
			"annotation": findingsFor(t, key, "", size, nil),
			"defaults":   findingsFor(t, key, "", "", overlay(&v1alpha1.IngressConfig{}, size, "defaults", "annotations", key)),
		} {
			if got := slices.ContainsFunc(findings, func(f Finding) bool { return f.Reason == findingBodySize }); got != want {
				t.Errorf("%s in the %s: noted = %t, want %t", size, source, got, want)
			}
		}
	}
}

func TestSizesAndCipherPatterns_MatchIngressLibrary(t *testing.T) {
	for _, tc := range []struct{ file, want string }{
		{"../../pkg/apis/haptic/v1alpha1/ingress_defaults.go", fmt.Sprintf("MaxHeaderBytes, %d)", defaultHeaderBytes)},
		{"../../pkg/apis/haptic/v1alpha1/ingress_types.go", fmt.Sprintf("Maximum=%d\n\tMaxHeaderBytes ", largestHeaderBytes)},
		{"haproxy.cfg.tmpl", fmt.Sprintf("$reserved := max %d ", defaultReservedBytes)},
		{"features/ciphers.tmpl", fmt.Sprintf("$addsNoOldSuite := regexMatch %q", addsNoOldSuite)},
		{"features/ciphers.tmpl", fmt.Sprintf("$forbidsOldSuites := regexMatch %q", forbidsOldSuites)},
	} {
		text, err := os.ReadFile("../../../../library/ingress/" + tc.file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), tc.want) {
			t.Errorf("%s lacks %q", tc.file, tc.want)
		}
	}
}
