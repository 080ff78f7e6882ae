package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	agent "github.com/holdfast-project/holdfast/internal/proxy/agent/server"
	"github.com/holdfast-project/holdfast/internal/proxy/logrelay"
	"github.com/holdfast-project/holdfast/internal/render"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/proxycommand"
)

// trafficMetricsLines matches the lines of the configuration that send the traffic metrics.
const trafficMetricsLines = "log .* profile (traffic|unanswered|failures)|http-request set-log-level warning|http-after-response (do-log|set-log-level|set-var.txn.shed)"

// routeAnnotations are used in turn by the annotated routes.
var routeAnnotations = []string{
	"allowlist-source-range: '192.0.2.0/24, 2001:db8::/32'", "proxy-read-timeout: '300'", "affinity: cookie", "enable-cors: 'true'",
	"proxy-body-size: 8m", "limit-rps: '100'", "upstream-hash-by: $request_uri", "use-regex: 'true'", "rewrite-target: /app", "app-root: /start",
}

// applicationObjects has the objects of an application by watched resource. The arguments are its
// name, its annotations, its port, its TLS entries, its host and its paths.
var applicationObjects = map[string]string{
	"ingresses": `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: %[1]s, name: web, annotations: {%[2]s}}, spec: {ingressClassName: holdfast,
  tls: [%[4]s], rules: [{host: %[5]s, http: {paths: [%[6]s]}}]}}`,
	"services": `{apiVersion: v1, kind: Service, metadata: {namespace: %[1]s, name: web}, spec: {ports: [{port: %[3]d}]}}`,
	"endpoints": `{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {namespace: %[1]s, name: web, labels: {kubernetes.io/service-name: web}},
  addressType: IPv4, ports: [{port: %[3]d}], endpoints: [{addresses: [127.0.0.1]}]}`,
}

func prefixPath(path string) string {
	return fmt.Sprintf("{path: %s, pathType: Prefix, backend: {service: {name: web, port: {number: %d}}}}", path, backendPort)
}

// renderLibrary renders the built-in template for the proxy's address and directory.
func renderLibrary(ctx context.Context, p *localProxy) (*render.RenderedOutput, error) {
	template := &v1alpha1.HAProxyTemplateConfig{}
	template.Namespace = "edge"
	listeners := v1alpha1.IngressListeners{Addresses: []v1alpha1.ListenAddress{v1alpha1.ListenAddress(p.ip)}}
	if p.trustsClients {
		listeners.TrustedProxies = []v1alpha1.Network{"127.0.0.0/8"}
	}
	template.Spec.Ingress = &v1alpha1.IngressConfig{
		Listeners: listeners,
		AccessLog: v1alpha1.IngressAccessLog{Enabled: &p.accessLog},
	}
	if p.gatewayAPI {
		template.Spec.Ingress.GatewayAPI = &v1alpha1.GatewayAPI{Passthrough: p.passthrough}
	}
	spec, err := library.Expand(&template.Spec, template.Namespace)
	if err != nil {
		return nil, err
	}
	template.Spec = *spec
	template.Spec.HAProxyConfig.Template = strings.ReplaceAll(spec.HAProxyConfig.Template, "/var/lib/holdfast", p.dir+"/pod")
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
			paths := prefixPath("/")
			if p.isOrdinary(n) {
				annotation = "nginx.ingress.kubernetes.io/proxy-body-size: 8m, nginx.ingress.kubernetes.io/proxy-read-timeout: '300'"
				paths += ", " + prefixPath("/static")
			}
			tls := ""
			if n == httpsApplication {
				tls = "{secretName: web, hosts: [" + p.host(n) + "]}"
			}
			if err := yaml.Unmarshal(fmt.Appendf(nil, format, applicationName(n), annotation, backendPort, tls, p.host(n), paths), &objects[n]); err != nil {
				return nil, err
			}
		}
		snapshot[resource] = render.Kind{Objects: objects}
	}
	snapshot["certificates"] = render.Kind{Objects: []*unstructured.Unstructured{{Object: map[string]any{
		"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
		"metadata": map[string]any{"namespace": applicationName(httpsApplication), "name": "web"},
		"data":     map[string]any{"tls.crt": base64.StdEncoding.EncodeToString(p.certificate), "tls.key": base64.StdEncoding.EncodeToString(p.key)},
	}}}}
	renderer, err := render.Compile(template)
	if err != nil {
		return nil, err
	}
	return renderer.Render(ctx, snapshot, render.Options{})
}

// startPod starts HAProxy, holdfast-logs and the agent, which are the processes of a proxy pod that a plain route
// uses. The output is their bootstrap configuration, so they need no controller.
func startPod(ctx context.Context, p *localProxy) error {
	output, err := renderLibrary(ctx, p)
	if err != nil {
		return fmt.Errorf("rendering the built-in template: %w", err)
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
	if p.omit != "" {
		lines := regexp.MustCompile(`(?m)^ +(` + p.omit + `).*$`)
		if !lines.Match(configuration) {
			return fmt.Errorf("no line of the configuration matches %q", p.omit)
		}
		configuration = lines.ReplaceAll(configuration, nil)
	}
	if err := agent.Initialize(ctx, pod, configuration); err != nil {
		return err
	}
	if err := logrelay.Install(pod + "/run"); err != nil {
		return err
	}
	if p.omit != trafficMetricsLines {
		p.counter = "holdfast_agent_ingress_requests_total"
	}
	if err := p.run(ctx, "holdfast-agent", "--dir="+pod, "--tls-dir="+p.dir, "--pod-name=bench", "--pod-uid=bench",
		"--listen="+p.ip+":9444", "--health-listen="+p.ip+":9445"); err != nil {
		return err
	}
	command := proxycommand.Wrap(pod+"/run", "haproxy", "-W", "-dr", "-S", pod+"/run/master.sock,level,admin",
		"-f", pod+"/current/haproxy.cfg", "-f", pod+"/nonce.cfg")
	return p.run(ctx, command[0], command[1:]...)
}

// headerRules set the six headers with which Holdfast describes a request to the application.
const headerRules = `    http-request set-header X-Request-ID %[uuid]
    http-request set-header X-Real-IP %[src]
    http-request set-header X-Forwarded-For %[src]
    http-request set-header X-Forwarded-Host %[req.fhdr(Host,1)]
    http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
    http-request set-header X-Forwarded-Port %[ssl_fc,iif(443,80)]`

// startMinimalHAProxy starts an HAProxy that only applies p.rules and routes by host.
func startMinimalHAProxy(ctx context.Context, p *localProxy) error {
	config := fmt.Appendf(nil, `global
    maxconn 5000
defaults
    mode http
    timeout connect 1s
    timeout client 60s
    timeout server 60s
frontend web
    bind %[1]s:8080
    bind %[1]s:8443 ssl crt %[2]s/site.crt
%[3]s
    use_backend %%[req.hdr(host),lower]
`, p.ip, p.dir, p.rules)
	if p.accessLog {
		config = append(config, "    log stdout format raw local0\n    option httplog\n"...)
	}
	for n := range plainRoutes {
		config = fmt.Appendf(config, "backend %s\n    server a 127.0.0.1:%d\n", p.host(n), backendPort)
	}
	if err := p.write("haproxy.cfg", config); err != nil {
		return err
	}
	return p.run(ctx, "haproxy", "-f", p.dir+"/haproxy.cfg")
}

// startApplication starts the nginx behind all proxies.
func startApplication(ctx context.Context, p *localProxy) error {
	if err := errors.Join(p.write(smallPath, make([]byte, 1<<10)), p.write(largePath, make([]byte, 1<<20))); err != nil {
		return err
	}
	// Without a master process, nginx keeps the user who can read the files.
	return runNginx(ctx, p, "master_process off;", fmt.Appendf(nil, "server { listen 127.0.0.1:%d; root .; sendfile on; tcp_nopush on; open_file_cache max=2; }", backendPort))
}

// startNginx starts an nginx that only routes by host. Like the other proxies, it reuses its
// connections to the application, and writes no response to disk.
func startNginx(ctx context.Context, p *localProxy) error {
	config := fmt.Appendf(nil, `upstream application { server 127.0.0.1:%d; keepalive 32; keepalive_requests 1000000; }
server_names_hash_bucket_size 128;
proxy_http_version 1.1;
proxy_set_header Connection "";
proxy_set_header Host $host;
proxy_max_temp_file_size 0;
ssl_protocols TLSv1.3;
ssl_certificate site.crt;
ssl_certificate_key site.crt.key;
`, backendPort)
	for n := range plainRoutes {
		config = fmt.Appendf(config, "server { listen %[1]s:8080; listen %[1]s:8443 ssl http2; server_name %[2]s; location / { proxy_pass http://application; } }\n",
			p.ip, p.host(n))
	}
	return runNginx(ctx, p, "worker_processes auto;", config)
}

// runNginx starts nginx with the directives of its main and http contexts.
func runNginx(ctx context.Context, p *localProxy, mainDirectives string, httpDirectives []byte) error {
	accessLog := "off"
	if p.accessLog {
		accessLog = os.DevNull
	}
	config := fmt.Appendf(nil, `%s
daemon off;
pid nginx.pid;
events { worker_connections 1000; }
http {
access_log %s;
keepalive_requests 1000000;
client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
%s
}
`, mainDirectives, accessLog, httpDirectives)
	if err := p.write("nginx.conf", config); err != nil {
		return err
	}
	return p.run(ctx, "nginx", "-e", "stderr", "-p", p.dir, "-c", p.dir+"/nginx.conf")
}

// startTraefik starts Traefik with its default Prometheus metrics, and with the rules that it derives from Ingresses.
func startTraefik(ctx context.Context, p *localProxy) error {
	routes := fmt.Appendf(nil, "[[tls.certificates]]\ncertFile = %q\nkeyFile = %q\n", p.dir+"/site.crt", p.dir+"/site.crt.key")
	for n := range plainRoutes {
		routes = fmt.Appendf(routes, `[http.routers.%[1]s]
entryPoints = ["web", "websecure"]
rule = 'Host("%[2]s") && PathPrefix("/")'
service = "%[1]s"
[[http.services.%[1]s.loadBalancer.servers]]
url = "http://127.0.0.1:%[3]d"
`, applicationName(n), p.host(n), backendPort)
	}
	if err := p.write("routes.toml", routes); err != nil {
		return err
	}
	p.counter = "traefik_service_requests_total"
	return p.run(ctx, "traefik", "--global.checknewversion=false", "--global.sendanonymoususage=false", "--providers.file.filename="+p.dir+"/routes.toml",
		"--entrypoints.web.address="+p.ip+":8080", "--entrypoints.metrics.address="+p.ip+":9445", "--metrics.prometheus.entrypoint=metrics",
		"--entrypoints.websecure.address="+p.ip+":8443", "--entrypoints.websecure.http.tls=true", fmt.Sprint("--accesslog=", p.accessLog))
}
