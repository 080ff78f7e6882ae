package simulation

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// inputs determine the current content of the template.
type inputs struct {
	version int
	state   string
}

// States of the inputs.
const (
	inputsGood = "good"
	// inputsBroken fails to compile or to render.
	inputsBroken = "broken"
	// inputsRefused renders an output that HAProxy's check rejects.
	inputsRefused = "refused"
	// inputsHarmful is valid, but its output fails the probe.
	inputsHarmful = "harmful"
	// inputsTypo has a typo inside the loop over the tenants, so it is valid without them.
	inputsTypo = "typo"
	// inputsPartial fails only for tenants with routeV2.
	inputsPartial = "partial"
)

// breaks reports whether the template has an error that affects this route.
func (i inputs) breaks(route string) bool {
	return i.state == inputsTypo || i.state == inputsPartial && route == routeV2
}

// tenantsTemplate renders one backend per route and one for the endpoint. Its argument is inserted
// into the loop over the routes. parseOutput reads the result.
const tenantsTemplate = `{{ range resources "tenants" }}{{ if ne .data.route "none" }}
{{- $options := list (print "description " .data.route) }}
{{- if and (eq .data.route "local") (not (resource "tenants" .metadata.namespace "settings")) }}{{ fail "no settings" }}{{ end }}
{{- if and (eq .data.route "shared") (not (resource "tenants" "edge" "shared")) }}{{ fail "no shared settings" }}{{ end }}
{{- "" }}%s
{{- $comment := print "route " .metadata.namespace "/" .metadata.name " " .data.serial " " .data.route }}
{{- backend (dict "name" (print .metadata.namespace "_" .metadata.name) "options" $options "comments" (list $comment)) }}
{{ end }}{{ end }}
{{- range resources "endpoints" }}
{{- $server := dict "name" "app" "address" (first (first .endpoints).addresses) "port" (first .ports).port }}
{{- backend (dict "name" "app" "servers" (list $server)) }}
{{ end }}`

// routeError returns template text that fails for every route for which i.breaks returns true.
func (i inputs) routeError() string {
	const typo = `{{ $options = append $options "` + misspelledOption + `" }}`
	switch {
	case i.state == inputsTypo:
		return typo
	case i.state == inputsPartial && i.version%2 == 0:
		return `{{ if eq .data.route "v2" }}` + typo + `{{ end }}`
	case i.state == inputsPartial:
		return `{{ if eq .data.route "v2" }}{{ fail "unsupported" }}{{ end }}`
	}
	return ""
}

// spec returns the template spec for the inputs. Different versions have some files in common.
func (i inputs) spec(p profile, strict bool) v1alpha1.HAProxyTemplateConfigSpec {
	template := func(format string, args ...any) v1alpha1.Template {
		return v1alpha1.Template{Template: fmt.Sprintf(format, args...)}
	}
	var spec v1alpha1.HAProxyTemplateConfigSpec
	spec.PodSelector.MatchLabels = podLabels
	spec.Recovery.Strict = strict
	spec.Rollout.Probes = []v1alpha1.RolloutProbe{{Name: probeName, Protocol: v1alpha1.ProbeProtocolTCP, Port: 8080}}
	spec.HAProxyConfig = template("global\n  default-path config\n  log-tag %d %s\n", i.version, i.state)
	if i.state == inputsRefused {
		spec.HAProxyConfig.Template += invalidLine + "\n"
	}
	if p.tenants {
		spec.WatchedResources = map[string]v1alpha1.WatchedResource{
			"tenants":   {APIVersion: "v1", Resources: resourceTenants, Namespaces: []string{"*"}},
			"endpoints": {APIVersion: "discovery.k8s.io/v1", Resources: resourceEndpoints, Namespaces: []string{"*"}},
		}
		spec.HAProxyConfig.Template += fmt.Sprintf(tenantsTemplate, i.routeError())
	}
	spec.Maps = map[string]v1alpha1.Template{"hosts.map": template("host v%d\n", i.version%3)}
	spec.Files = map[string]v1alpha1.Template{"error.http": template("HTTP/1.0 503 v%d\n", i.version%2)}
	spec.SSLCertificates = map[string]v1alpha1.Template{"site.pem": template("certificate %d\n", i.version%2)}
	spec.Dataplane.ConfigPublishInterval = &metav1.Duration{Duration: p.publishInterval}
	switch {
	case i.state == inputsBroken && i.version%2 == 0:
		spec.HAProxyConfig = template(`{{ fail "broken" }}`)
	case i.state == inputsBroken:
		// This revision has no watchedResources. The controller must keep the watches that the last
		// known good template needs.
		spec.HAProxyConfig, spec.WatchedResources = template(`{{ if }}`), nil
	}
	return spec
}

// inputsChanged notes a change of any input and returns its serial number.
func (w *world) inputsChanged() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.serial, w.checks, w.lastActivity = w.serial+1, 0, time.Now()
	return w.serial
}

// setInputs creates or updates the template.
func (w *world) setInputs(next inputs) {
	if next.state == inputsGood && w.inputs.state != inputsGood && w.inputs.state != "" {
		w.repaired = time.Now()
	}
	w.inputs, w.templates = next, append(w.templates, next)
	w.note("    the template is now %v, strict %t", next, w.strict)
	w.updateTemplate(func(t *v1alpha1.HAProxyTemplateConfig) { t.Spec = next.spec(w.profile, w.strict) })
}

// switchMode toggles spec.recovery.strict.
func (s *schedule) switchMode(string) error {
	s.strict = !s.strict
	s.noteMode()
	s.setInputs(s.inputs)
	return nil
}

// override sets the operator's override for the current generation of the template.
func (s *schedule) override(string) error {
	s.overridden = append(s.overridden, s.inputs)
	s.updateTemplate(func(t *v1alpha1.HAProxyTemplateConfig) {
		metav1.SetMetaDataAnnotation(&t.ObjectMeta, v1alpha1.AnnotationOverride, t.Status.Override)
	})
	return nil
}

func (w *world) updateTemplate(change func(*v1alpha1.HAProxyTemplateConfig)) {
	w.inputsChanged()
	client := w.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace)
	// A controller may be updating the status concurrently.
	w.must(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		stored, err := client.Get(w.t.Context(), templateName, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			stored = &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: templateName, Namespace: namespace}}
			change(stored)
			_, err = client.Create(w.t.Context(), stored, metav1.CreateOptions{})
			return err
		} else if err != nil {
			return err
		}
		change(stored)
		if stored, err = client.Update(w.t.Context(), stored, metav1.UpdateOptions{}); err == nil {
			w.overriding = strings.HasPrefix(stored.Annotations[v1alpha1.AnnotationOverride], strconv.FormatInt(stored.Generation, 10)+"-")
		}
		return err
	}))
}
