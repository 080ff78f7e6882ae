package simulation

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// routesMap is the name of the map from host to backend.
const routesMap = "routes.map"

// output describes a rendered output. It is parsed from the files that HAProxy would read, so that
// the checkers depend neither on the plan nor on the controller's routing table.
type output struct {
	// template and tenants are the inputs that the output was rendered from. tenants has all ConfigMaps.
	template inputs
	tenants  map[string]revision
	// release is empty for a custom template.
	release release
	// routes holds the hosts that the map sends to a backend. The host of a tenant is its key.
	routes map[string]bool
	// servers holds the addresses of the backend "app". endpoint is the number of the first
	// endpoint, or 0 if it is not among them.
	servers  []string
	endpoint int
	// certificates is keyed by TLS name.
	certificates map[string]certificate
	// site is the revision of the Ingress.
	site         revision
	gatewayRoute gatewayRoute
	text         string
}

func (o *output) String() string {
	if o == nil {
		return "{unknown}"
	}
	text := fmt.Sprintf("{template %v, tenants %v, %d routes, servers %v", o.template, o.tenants, len(o.routes), o.servers)
	if len(o.certificates) > 0 {
		text += fmt.Sprint(", certificates ", o.certificates)
	}
	if o.gatewayRoute.attached {
		text += fmt.Sprint(", HTTPRoute to Service ", o.gatewayRoute.service)
	}
	if o.release != "" {
		text += ", release " + string(o.release)
	}
	return text + "}"
}

// contains reports whether a section of the configuration has the given route as its description.
func (o *output) contains(route string) bool {
	return strings.Contains(o.text, " description "+route+"\n")
}

// parseOutput parses the files of an output, which are keyed by path.
func parseOutput(files map[string][]byte) *output {
	o := &output{tenants: map[string]revision{}, routes: map[string]bool{}, text: string(files[api.ConfigPath])}
	number := func(text string) int {
		n, _ := strconv.Atoi(text) // The simulation's own template printed it.
		return n
	}
	var backends []string
	for line := range strings.Lines(o.text) {
		switch f := strings.Fields(line); {
		case len(f) == 3 && f[0] == "log-tag":
			o.template = inputs{number(f[1]), f[2]}
		case len(f) == 2 && f[0] == "userlist":
			o.release = release(f[1])
		case len(f) == 5 && f[1] == "tenant":
			o.tenants[f[2]] = revision{number(f[3]), f[4]}
		case len(f) == 4 && f[0] == "#" && f[1] == "site":
			o.site = revision{number(f[2]), f[3]}
		case len(f) == 2 && f[0] == "backend":
			backends = append(backends, f[1])
		case len(f) >= 3 && f[0] == "server":
			address, _, _ := strings.Cut(f[2], ":")
			o.servers = append(o.servers, address)
			o.endpoint = max(o.endpoint, endpointNumber(address))
		}
	}
	for name, content := range files {
		switch path.Base(name) {
		case routesMap:
			for line := range strings.Lines(string(content)) {
				if f := strings.Fields(line); len(f) == 2 && slices.Contains(backends, f[1]) {
					o.routes[f[0]] = true
				}
			}
		case gatewayMap:
			o.gatewayRoute = parseGatewayRoute(string(content))
		case certificateList:
			o.certificates = parseCertificates(string(content), files)
		}
	}
	return o
}

// filesOf returns the files of an output by path.
func filesOf(o *checkpoint.Output) map[string][]byte {
	files := map[string][]byte{api.ConfigPath: o.Configuration}
	for _, a := range o.Artifacts {
		files[a.RuntimePath] = a.Content
	}
	return files
}

// recordOutput records the files of a plan that is checked or sent to a pod.
func (w *world) recordOutput(plan string, files map[string][]byte) *output {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outputs[plan] == nil {
		w.outputs[plan] = parseOutput(files)
	}
	return w.outputs[plan]
}

// output returns the output of a plan, or nil if it was neither checked nor sent to a pod.
func (w *world) output(plan string) *output {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.outputs[plan]
}

// isRefused reports whether the HAProxy of a process rejects a plan, or never finishes checking it.
func (w *world) isRefused(process, plan string) bool {
	o := w.output(plan)
	p := w.process(process)
	return o != nil && (rejectedLine(o.text, p != nil && p.upgraded) > 0 || o.contains(routeSlow))
}

// isUnloadable reports whether pods reject a plan because of its content.
func (w *world) isUnloadable(plan string) bool {
	o := w.output(plan)
	return o != nil && o.contains(routeUnloadable)
}
