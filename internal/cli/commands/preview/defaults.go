package preview

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// This file has the settings that a fleet needs beside an ingress-nginx whose configuration is empty.

const (
	keyBodySize         = "proxy-body-size"
	keyRequestBuffering = "proxy-request-buffering"
)

// nginxDefault is an annotation whose default protects applications in ingress-nginx, but not in Holdfast.
type nginxDefault struct{ key, value, reason, loss string }

var nginxDefaults = []nginxDefault{
	{keyBodySize, "1m", findingDefaultBodySize, "ingress-nginx limits request bodies to 1 MiB by default, but the fleet does not"},
	{
		keyRequestBuffering, "on", findingBuffering,
		"ingress-nginx waits for request bodies by default, but the fleet does not, so slow clients can occupy all workers of a server such as gunicorn",
	},
}

// compareDefault adds a default of ingress-nginx to the values, and reports it until the fleet has a default of its own.
// If a ConfigMap is unknown, it only adds a note, because a guessed limit could reject uploads that work today.
func (p *preview) compareDefault(d nginxDefault) {
	setsKey := func(c *corev1.ConfigMap) bool { return strings.TrimSpace(c.Data[d.key]) != "" }
	lacksKey := func(c *corev1.ConfigMap) bool { return !setsKey(c) }
	someSetKey := slices.ContainsFunc(p.configMaps, setsKey)
	allSetKey := someSetKey && !slices.ContainsFunc(p.configMaps, lacksKey)
	if allSetKey || p.options.Defaults.Annotations[d.key] != "" {
		return
	}

	isCarried := p.knowsConfigMaps && !someSetKey
	if isCarried {
		setEntries(&p.report.Values.Defaults.Annotations, map[string]v1alpha1.AnnotationValue{d.key: v1alpha1.AnnotationValue(d.value)})
	}

	usesDefault := func(i *networkingv1.Ingress) bool { return p.shows(i.Namespace) && !hasAnnotation(i, d.key) }
	if !slices.ContainsFunc(p.ingresses, usesDefault) {
		return
	}

	if isCarried {
		p.addGlobal(newFinding(Differs, d.reason, d.loss, installValues).about(d.key))
		return
	}

	fix := fmt.Sprintf("unless its ConfigMap has another value, set %s: %q in spec.ingress.defaults.annotations", d.key, d.value)
	p.addGlobalWithValues(newFinding(differsIf(p.knowsConfigMaps), d.reason, d.loss, fix).about(d.key))
}

// requireClass adds the class to the values, and reports settings that lack it. The decision always assumes the class.
func (p *preview) requireClass() {
	class := v1alpha1.ObjectName(p.Class)
	serves := func(c *v1alpha1.IngressConfig) bool {
		return c.Class == class || slices.Contains(c.AdditionalClasses, class)
	}

	switch values := p.report.Values; {
	case serves(values):
	case values.Class == "":
		values.Class = class
	default:
		values.AdditionalClasses = append(values.AdditionalClasses, class)
	}

	if p.Settings != nil && p.isMigration() && !serves(p.Settings.WithDefaults("")) {
		message := fmt.Sprintf("spec.ingress.class is not %s, so the fleet would not serve these Ingresses", class)
		p.addGlobal(newFinding(Differs, findingCoexistence, message, installValues).about("class"))
	}
}

// requireNoAddress keeps the fleet from writing the status of Ingresses while ingress-nginx does.
func (p *preview) requireNoAddress() {
	updatesStatus := slices.ContainsFunc(p.controllers, func(flags map[string]string) bool { return !isFalse(flags["--update-status"]) })
	if !updatesStatus && p.Settings != nil {
		return
	}

	p.report.Values.Publish = v1alpha1.IngressPublish{Service: &v1alpha1.NamespacedReference{}}

	publishes := p.options.Publish.Service.Name != "" || len(p.options.Publish.Addresses) > 0
	if publishes && p.Settings != nil {
		const message = "spec.ingress.publish makes the fleet overwrite the address of ingress-nginx in each Ingress, so external-dns would move the sites at once"
		p.addGlobal(newFinding(Differs, findingCoexistence, message, installValues).about("publish"))
	}
}
