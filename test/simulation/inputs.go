package simulation

import (
	"fmt"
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
	// inputsLargeTypo has a typo in a branch that only a backend with several servers takes.
	inputsLargeTypo = "large-typo"
	// inputsUnloadable renders an output that passes HAProxy's check, but that no pod can load.
	inputsUnloadable = "unloadable"
	// inputsWrongClass is valid, but selects no tenant and no Ingress, like a misspelled class.
	inputsWrongClass = "wrong-class"
	// inputsNarrow is valid, but does not select the tenants with routeV2.
	inputsNarrow = "narrow"
)

// breaks reports whether the template has an error that affects this route.
func (i inputs) breaks(route string) bool {
	return i.state == inputsTypo || i.state == inputsPartial && route == routeV2
}

// ignores reports whether the template does not select the tenants with this route.
func (i inputs) ignores(route string) bool {
	return i.state == inputsWrongClass || i.state == inputsNarrow && route == routeV2
}

// selector returns a template expression that is true if the tenant in dot gets a route.
func (i inputs) selector() string {
	const active = `(ne .data.route "none") (not (and (eq .data.route "dormant") (resource "tenants" "n0" "holder")))`
	switch i.state {
	case inputsWrongClass:
		return "false"
	case inputsNarrow:
		return `and (ne .data.route "v2") ` + active
	}
	return "and " + active
}

// tenantsTemplate renders a comment for each ConfigMap, a backend for each selected tenant, and a
// backend for the endpoints. Its arguments are the selector, the text for the loop over the
// selected tenants, and the text for a large backend. parseOutput reads the result.
const tenantsTemplate = `{{ range resources "tenants" -}}
# tenant {{ .metadata.namespace }}/{{ .metadata.name }} {{ .data.serial }} {{ .data.route }}
{{ end -}}
frontend web
  use_backend %%[req.hdr(host),map_str({{ mapPath "routes.map" }})]
{{ range resources "tenants" }}{{ if %s }}
{{- $options := list (print "description " .data.route) }}
{{- if and (eq .data.route "local") (not (resource "tenants" .metadata.namespace "settings")) }}{{ fail "no settings" }}{{ end }}
{{- if and (eq .data.route "shared") (not (resource "tenants" "edge" "shared")) }}{{ fail "no shared settings" }}{{ end }}
{{- "" }}%s
{{- backend (dict "name" (print .metadata.namespace "_" .metadata.name) "options" $options) }}
{{ end }}{{ end }}
{{- $servers := list }}{{ $options := list }}
{{- range resources "endpoints" }}{{ range get . "endpoints" | default list }}
{{- $servers = append $servers (dict "name" (first .addresses) "address" (first .addresses) "port" 80) }}
{{- end }}{{ end }}
{{- if gt (len $servers) 1 }}%s{{ end }}
{{- backend (dict "name" "app" "options" $options "servers" $servers) }}
`

// routesTemplate renders the map from host to backend. The host of a tenant is its key. The argument
// is the selector.
const routesTemplate = `app app
{{ range resources "tenants" }}{{ if %s -}}
{{ .metadata.namespace }}/{{ .metadata.name }} {{ .metadata.namespace }}_{{ .metadata.name }}
{{ end }}{{ end }}`

// typo is template text that adds an invalid option to a backend.
const typo = `{{ $options = append $options "` + misspelledOption + `" }}`

// largeBackendError returns the template text for a backend with several servers.
func (i inputs) largeBackendError() string {
	if i.state == inputsLargeTypo {
		return typo
	}
	return ""
}

// routeError returns template text that fails for every route for which i.breaks returns true.
func (i inputs) routeError() string {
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
	if i.state == inputsUnloadable {
		spec.HAProxyConfig.Template += "  description " + routeUnloadable + "\n"
	}
	spec.Maps = map[string]v1alpha1.Template{"hosts.map": template("host v%d\n", i.version%3)}
	spec.Files = map[string]v1alpha1.Template{"error.http": template("HTTP/1.0 503 v%d\n", i.version%2)}
	secretRule := ""
	if p.certificates {
		secretRule = `{{ if and (eq .data.route "keyed") (not (resource "secrets" "n1" "tls")) }}{{ fail "no Secret" }}{{ end }}`
	}
	if p.tenants {
		spec.WatchedResources = map[string]v1alpha1.WatchedResource{
			"tenants":   {APIVersion: "v1", Resources: resourceTenants, Namespaces: []string{"*"}},
			"endpoints": {APIVersion: "discovery.k8s.io/v1", Resources: resourceEndpoints, Namespaces: []string{"*"}},
		}
		spec.HAProxyConfig.Template += fmt.Sprintf(tenantsTemplate, i.selector(), secretRule+i.routeError(), i.largeBackendError())
		spec.Maps[routesMap] = template(routesTemplate, i.selector())
	}
	if p.streamed && !strict {
		spec.HAProxyConfig.Template += streamedBackend
	}
	if p.certificates {
		i.addCertificates(&spec)
	}
	if p.gateways {
		addGateways(&spec)
	}
	spec.SSLCertificates = map[string]v1alpha1.Template{"site.pem": template("certificate %d\n", i.version%2)}
	spec.Dataplane.ConfigPublishInterval = &metav1.Duration{Duration: p.publishInterval}
	spec.Controller.ConfigPublishing.EarlierCheckpoints = new(p.earlierCheckpoints)
	switch {
	case i.state == inputsBroken && i.version%2 == 0:
		spec.HAProxyConfig = template(`{{ fail "broken" }}`)
	case i.state == inputsBroken:
		delete(spec.Maps, routesMap)
		delete(spec.Files, certificateList)
		// This revision has no watchedResources. The controller must keep the watches that the
		// last known good template needs.
		spec.HAProxyConfig = template(`{{ if }}`)
		spec.WatchedResources = nil
	}
	return spec
}

// inputsChanged notes a change of any input and returns its serial number.
func (w *world) inputsChanged() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.serial = w.serial + 1
	w.checks = 0
	w.lastActivity = time.Now()
	return w.serial
}

// setInputs creates or updates the template.
func (w *world) setInputs(next inputs) {
	if next.state == inputsGood && w.inputs.state != inputsGood && w.inputs.state != "" {
		w.repaired = time.Now()
	}
	w.inputs = next
	w.templates = append(w.templates, next)
	if w.strict {
		w.strictTemplates = append(w.strictTemplates, next)
	}
	w.note("    the template is now %v, strict %t", next, w.strict)
	spec := next.spec(w.profile, w.strict)
	if w.release != "" {
		spec = asTyped(spec)
	}
	w.updateTemplate(func(t *v1alpha1.HAProxyTemplateConfig) { t.Spec = spec })
}

// editTemplate makes a new revision of the template.
func (w *world) editTemplate(state string) {
	w.setInputs(inputs{version: (w.inputs.version + 1) % w.profile.versions, state: state})
}

// switchMode toggles spec.recovery.strict.
func (s *schedule) switchMode(string) error {
	s.strict = !s.strict
	s.noteMode()
	s.setInputs(s.inputs)
	return nil
}

func (w *world) updateTemplate(change func(*v1alpha1.HAProxyTemplateConfig)) {
	w.inputsChanged()
	client := w.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace)
	var stored *v1alpha1.HAProxyTemplateConfig
	// A controller may be updating the status concurrently.
	w.must(retry.RetryOnConflict(retry.DefaultRetry, func() (err error) {
		stored, err = client.Get(w.t.Context(), templateName, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			stored = &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: templateName, Namespace: namespace}}
			change(stored)
			stored, err = client.Create(w.t.Context(), stored, metav1.CreateOptions{})
			return err
		} else if err != nil {
			return err
		}
		change(stored)
		stored, err = client.Update(w.t.Context(), stored, metav1.UpdateOptions{})
		return err
	}))
	w.spec = &stored.Spec
}
