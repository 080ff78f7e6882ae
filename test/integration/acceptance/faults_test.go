//go:build integration

package acceptance

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

// editTemplate changes the template's spec and returns a function that restores it.
func (s *scenario) editTemplate(edit func(spec *v1alpha1.HAProxyTemplateConfigSpec)) (restore func()) {
	s.t.Helper()
	var before *v1alpha1.HAProxyTemplateConfigSpec
	apply := func(change func(spec *v1alpha1.HAProxyTemplateConfigSpec)) {
		s.t.Helper()
		err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
			templates := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(s.namespace)
			template, err := templates.Get(s.t.Context(), templateName, metav1.GetOptions{})
			if err != nil {
				return err
			}
			if before == nil {
				before = template.Spec.DeepCopy()
			}
			change(&template.Spec)
			_, err = templates.Update(s.t.Context(), template, metav1.UpdateOptions{})
			return err
		})
		if err != nil {
			s.t.Fatal(err)
		}
	}
	apply(edit)
	return func() { apply(func(spec *v1alpha1.HAProxyTemplateConfigSpec) { *spec = *before }) }
}

func (s *scenario) editConfig(edit func(text string) string) (restore func()) {
	s.t.Helper()
	return s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		text := edit(spec.HAProxyConfig.Template)
		if text == spec.HAProxyConfig.Template {
			s.t.Fatal("the edit changed nothing")
		}
		spec.HAProxyConfig.Template = text
	})
}

// addSource adds a critical HTTP resource that no controller has fetched yet.
func (s *scenario) addSource(name, url string) {
	s.t.Helper()
	s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		source := spec.HTTPResources[sourceName]
		source.URL = url
		spec.HTTPResources = maps.Clone(spec.HTTPResources)
		spec.HTTPResources[name] = source
	})
}

// breakSource adds a critical HTTP resource whose port is closed. repair opens the port.
func breakSource(s *scenario) (repair func()) {
	s.t.Helper()
	address := fmt.Sprint("127.0.0.1:", freeport.Reserve(s.t))
	s.addSource("unreachable", "http://"+address)
	return func() {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			s.t.Fatal(err)
		}
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, sourceText) // if the write fails, the controller retries
		}))
		if err := server.Listener.Close(); err != nil {
			s.t.Fatal(err)
		}
		server.Listener = listener
		server.Start()
		s.t.Cleanup(server.Close)
	}
}

// addOversizedSource adds a critical HTTP resource that exceeds its maxBytes. repair shrinks the
// response.
func addOversizedSource(s *scenario) (repair func()) {
	s.t.Helper()
	var small atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		text := sourceText
		if !small.Load() {
			text = strings.Repeat("x", 2048)
		}
		_, _ = io.WriteString(w, text) // if the write fails, the controller retries
	}))
	s.t.Cleanup(server.Close)
	s.addSource("large", server.URL)
	return func() { small.Store(true) }
}

// watchForbidden makes the template watch LimitRanges, which the controller has no RBAC permission
// for. repair grants the permission.
func watchForbidden(s *scenario) (repair func()) {
	s.t.Helper()
	s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		spec.WatchedResources = maps.Clone(spec.WatchedResources)
		spec.WatchedResources["limitranges"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "limitranges"}
	})
	return func() {
		role := &rbacv1.Role{
			ObjectMeta: metav1.ObjectMeta{Name: "holdfast-controller-limitranges"},
			Rules:      []rbacv1.PolicyRule{{APIGroups: []string{""}, Resources: []string{"limitranges"}, Verbs: []string{"list", "watch"}}},
		}
		binding := &rbacv1.RoleBinding{
			ObjectMeta: metav1.ObjectMeta{Name: role.Name},
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: role.Name},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Name: "holdfast-controller", Namespace: s.namespace}},
		}
		_, err := s.core.RbacV1().Roles(s.namespace).Create(s.t.Context(), role, metav1.CreateOptions{})
		if err == nil {
			_, err = s.core.RbacV1().RoleBindings(s.namespace).Create(s.t.Context(), binding, metav1.CreateOptions{})
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

// replaceCertificate replaces the certificate in the TLS Secret of host X.
func (s *scenario) replaceCertificate(certificate []byte) (restore func()) {
	s.t.Helper()
	replace := func(with []byte) (before []byte) {
		s.t.Helper()
		secrets := s.core.CoreV1().Secrets(s.namespace)
		secret, err := secrets.Get(s.t.Context(), "web-tls", metav1.GetOptions{})
		if err != nil {
			s.t.Fatal(err)
		}
		before = secret.Data[corev1.TLSCertKey]
		secret.Data[corev1.TLSCertKey] = with
		if _, err := secrets.Update(s.t.Context(), secret, metav1.UpdateOptions{}); err != nil {
			s.t.Fatal(err)
		}
		return before
	}
	before := replace(certificate)
	return func() { replace(before) }
}
