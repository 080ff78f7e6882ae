package simulation

import (
	"fmt"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The Ingress of the schedules with certificates is edited too. world.objects holds its revisions under ingressKey, with one
// of these contents. The Service of nextServiceKey comes and goes.
const (
	siteValid = "valid"
	siteTypo  = "typo"  // It has an invalid timeout.
	siteMoved = "moved" // It names the Service of nextServiceKey.
	siteWrong = "wrong" // It is valid, but a rollback undoes it.

	siteName       = "site"
	nextService    = "next"
	ingressKey     = siteNamespace + "/" + siteName
	nextServiceKey = siteNamespace + "/" + nextService
)

// siteTemplate renders a comment with the revision of the Ingress. parseOutput reads it.
const siteTemplate = `{{ range resources "ingresses" -}}
# site {{ .metadata.annotations.serial }} {{ .metadata.annotations.content }}
{{ end }}`

// siteChanges returns further subjects of the "change tenant" fault.
func (s *schedule) siteChanges() []string {
	if !s.profile.certificates {
		return nil
	}
	return slices.Repeat([]string{
		ingressKey + " " + siteValid, ingressKey + " " + siteTypo, ingressKey + " " + siteMoved,
		nextServiceKey + " " + noRoute, nextServiceKey + " " + deleted,
	}, 6)
}

// setSite creates or updates the Ingress.
func (s *schedule) setSite(content string) error {
	existed := s.objects.exists(ingressKey)
	annotations := map[string]string{"serial": strconv.Itoa(s.addRevision(ingressKey, content)), "content": content}
	service := &networkingv1.IngressServiceBackend{Name: siteName, Port: networkingv1.ServiceBackendPort{Number: 80}}
	switch content {
	case siteTypo:
		annotations["nginx.ingress.kubernetes.io/proxy-read-timeout"] = "6O"
	case siteWrong:
		annotations["nginx.ingress.kubernetes.io/proxy-buffer-size"] = "8k"
	case siteMoved:
		service.Name = nextService
	}

	site := &networkingv1.Ingress{
		ObjectMeta: metav1.ObjectMeta{Name: siteName, Namespace: siteNamespace, Annotations: annotations},
		Spec: networkingv1.IngressSpec{
			IngressClassName: new(ingressClass),
			TLS:              []networkingv1.IngressTLS{{Hosts: tlsNames, SecretName: secretName}},
			DefaultBackend:   &networkingv1.IngressBackend{Service: service},
		},
	}
	for _, name := range tlsNames {
		site.Spec.Rules = append(site.Spec.Rules, networkingv1.IngressRule{Host: name})
	}

	var err error
	if client := s.core.NetworkingV1().Ingresses(siteNamespace); existed {
		_, err = client.Update(s.t.Context(), site, metav1.UpdateOptions{})
	} else {
		_, err = client.Create(s.t.Context(), site, metav1.CreateOptions{})
	}
	return err
}

func (s *schedule) createSiteService(name string) error {
	service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}}
	_, err := s.core.CoreV1().Services(siteNamespace).Create(s.t.Context(), service, metav1.CreateOptions{})
	return err
}

// setNextService creates or deletes the Service of nextServiceKey.
func (s *schedule) setNextService(content string) error {
	if content == s.objects.current(nextServiceKey).route {
		return nil
	}
	s.addRevision(nextServiceKey, content)
	if content == deleted {
		return s.core.CoreV1().Services(siteNamespace).Delete(s.t.Context(), nextService, metav1.DeleteOptions{})
	}
	return s.createSiteService(nextService)
}

// staleSite describes an edit of the Ingress that is missing from an output without a good reason, or returns "".
func (w *world) staleSite(o *output) string {
	current := w.objects.current(ingressKey)
	breaksPath := current.route == siteTypo || current.route == siteMoved && !w.objects.exists(nextServiceKey)
	switch {
	case o.site == current:
		return ""
	case !breaksPath:
		return fmt.Sprintf("the Ingress is %v instead of the valid %v", o.site, current)
	case w.heldReason(ingressKey) == "":
		return "the edit of the Ingress is neither merged nor reported as held"
	}
	return ""
}
