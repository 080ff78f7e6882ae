package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	agent "github.com/holdfast-project/holdfast/internal/proxy/agent/server"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// libraryFile is relative to the root of the repository.
const libraryFile = "manifests/examples/ingress.yaml"

// routeAnnotations are used in turn by the annotated routes.
var routeAnnotations = []string{
	"allowlist-source-range: '192.0.2.0/24, 2001:db8::/32'", "proxy-read-timeout: '300'", "affinity: cookie", "enable-cors: 'true'",
	"proxy-body-size: 8m", "limit-rps: '100'", "upstream-hash-by: $request_uri", "use-regex: 'true'", "rewrite-target: /app", "app-root: /start",
}

// applicationObjects has the objects of an application by watched resource. The arguments are its
// name, its annotations and its port.
var applicationObjects = map[string]string{
	"ingresses": `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: %[1]s, name: web, annotations: {%[2]s}}, spec: {ingressClassName: holdfast,
  rules: [{host: %[1]s.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: %[3]d}}}}]}}]}}`,
	"services": `{apiVersion: v1, kind: Service, metadata: {namespace: %[1]s, name: web}, spec: {ports: [{port: %[3]d}]}}`,
	"endpoints": `{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {namespace: %[1]s, name: web, labels: {kubernetes.io/service-name: web}},
  addressType: IPv4, ports: [{port: %[3]d}], endpoints: [{addresses: [127.0.0.1]}]}`,
}

// renderLibrary renders the Ingress library for the proxy's address and directory.
func renderLibrary(ctx context.Context, p *localProxy) (*render.Output, error) {
	library, err := os.ReadFile(libraryFile)
	if err != nil {
		return nil, err
	}
	edits := strings.NewReplacer(`[0.0.0.0, "::"]`, "["+p.ip+"]", "accessLog: true", fmt.Sprint("accessLog: ", p.accessLog), "/var/lib/holdfast", p.dir+"/pod")
	template := &v1alpha1.HAProxyTemplateConfig{}
	if err := yaml.UnmarshalStrict([]byte(edits.Replace(string(library))), template); err != nil {
		return nil, err
	}
	template.Spec.Recovery.Strict = true // no agent adds the servers
	snapshot := render.Snapshot{}
	for resource := range template.Spec.WatchedResources {
		snapshot[resource] = render.Kind{}
	}
	for resource, format := range applicationObjects {
		objects := make([]*unstructured.Unstructured, plainRoutes+p.annotated)
		for n := range objects {
			annotation := ""
			if n >= plainRoutes {
				annotation = "nginx.ingress.kubernetes.io/" + routeAnnotations[n%len(routeAnnotations)]
			}
			if err := yaml.Unmarshal(fmt.Appendf(nil, format, applicationName(n), annotation, backendPort), &objects[n]); err != nil {
				return nil, err
			}
		}
		snapshot[resource] = render.Kind{Objects: objects}
	}
	renderer, err := render.Compile(template)
	if err != nil {
		return nil, err
	}
	return renderer.Render(ctx, snapshot, render.Options{})
}

// startPod starts HAProxy and the agent, which are the processes of a proxy pod that a plain route
// uses. The output is their bootstrap configuration, so they need no controller.
func startPod(ctx context.Context, p *localProxy) error {
	output, err := renderLibrary(ctx, p)
	if err != nil {
		return fmt.Errorf("rendering %s: %w", libraryFile, err)
	}
	for _, a := range output.Artifacts {
		if err := p.write(a.RuntimePath, a.Content); err != nil {
			return err
		}
	}
	certificate, key, err := selfSigned(api.AgentName)
	if err != nil {
		return err
	}
	if err := errors.Join(p.write("tls.crt", certificate), p.write("ca.crt", certificate), p.write("tls.key", key)); err != nil {
		return err
	}
	pod := p.dir + "/pod"
	configuration := bytes.ReplaceAll(output.Configuration, []byte("default-path config"), []byte("default-path origin "+p.dir))
	if err := agent.Initialize(ctx, pod, configuration); err != nil {
		return err
	}
	p.counter = "holdfast_agent_ingress_requests_total"
	if err := p.run(ctx, "holdfast-agent", "--dir="+pod, "--tls-dir="+p.dir, "--pod-name=bench", "--pod-uid=bench",
		"--listen="+p.ip+":9444", "--health-listen="+p.ip+":9445"); err != nil {
		return err
	}
	return p.run(ctx, "haproxy", "-W", "-dr", "-S", pod+"/run/master.sock,level,admin", "-f", pod+"/current/haproxy.cfg", "-f", pod+"/nonce.cfg")
}

// startMinimalHAProxy starts an HAProxy that only routes by host.
func startMinimalHAProxy(ctx context.Context, p *localProxy) error {
	config := fmt.Appendf(nil, `global
    maxconn 5000
defaults
    mode http
    timeout connect 1s
    timeout client 60s
    timeout server 60s
frontend web
    bind %s:8080
    use_backend %%[req.hdr(host),lower]
`, p.ip)
	if p.accessLog {
		config = append(config, "    log stdout format raw local0\n    option httplog\n"...)
	}
	for n := range plainRoutes {
		config = fmt.Appendf(config, "backend %s\n    server a 127.0.0.1:%d\n", applicationHost(n), backendPort)
	}
	if err := p.write("haproxy.cfg", config); err != nil {
		return err
	}
	return p.run(ctx, "haproxy", "-f", p.dir+"/haproxy.cfg")
}

// startTraefik starts Traefik with its default Prometheus metrics, and with the rules that it derives from Ingresses.
func startTraefik(ctx context.Context, p *localProxy) error {
	var routes []byte
	for n := range plainRoutes {
		routes = fmt.Appendf(routes, `[http.routers.%[1]s]
entryPoints = ["web"]
rule = 'Host("%[2]s") && PathPrefix("/")'
service = "%[1]s"
[[http.services.%[1]s.loadBalancer.servers]]
url = "http://127.0.0.1:%[3]d"
`, applicationName(n), applicationHost(n), backendPort)
	}
	if err := p.write("routes.toml", routes); err != nil {
		return err
	}
	p.counter = "traefik_service_requests_total"
	return p.run(ctx, "traefik", "--global.checknewversion=false", "--global.sendanonymoususage=false", "--providers.file.filename="+p.dir+"/routes.toml",
		"--entrypoints.web.address="+p.ip+":8080", "--entrypoints.metrics.address="+p.ip+":9445", "--metrics.prometheus.entrypoint=metrics",
		fmt.Sprint("--accesslog=", p.accessLog))
}
