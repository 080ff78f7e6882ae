package preview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// Workload is the part of a Deployment or a DaemonSet that identifies ingress-nginx.
type Workload struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct {
				Containers []container
			}
		}
	}
}

type container struct {
	Image         string
	Command, Args []string
}

// container returns the container of ingress-nginx, or nil if the workload runs something else.
func (w *Workload) container() *container {
	isController := func(arg string) bool { return strings.HasSuffix(arg, "/nginx-ingress-controller") }
	for _, c := range w.Spec.Template.Spec.Containers {
		if slices.ContainsFunc(slices.Concat(c.Command, c.Args), isController) {
			return &c
		}
	}
	return nil
}

// flags returns the flags of ingress-nginx, or nil if the workload runs something else.
func (w *Workload) flags() map[string]string {
	c := w.container()
	if c == nil {
		return nil
	}

	args := slices.Concat(c.Command, c.Args)
	flags := map[string]string{}
	for i, arg := range args {
		name, value, hasValue := strings.Cut(arg, "=")
		if !hasValue {
			value = "true"
			if i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") {
				value = args[i+1]
			}
		}

		flags[name] = strings.ReplaceAll(value, "$(POD_NAMESPACE)", w.Namespace)
	}
	return flags
}

// controllers returns the flags of each installation of ingress-nginx that may serve one of the classes.
func (in *Input) controllers(classes []string) (out []map[string]string) {
	for _, w := range in.workloadsFor(classes) {
		out = append(out, w.flags())
	}
	return out
}

// workloadsFor returns the workloads of ingress-nginx that may serve one of the classes.
func (in *Input) workloadsFor(classes []string) (out []*Workload) {
	for _, w := range in.Workloads {
		flags := w.flags()
		serves := func(class string) bool {
			at := slices.IndexFunc(in.Classes, func(c *networkingv1.IngressClass) bool {
				return c.Name == class && c.Spec.Controller != ""
			})
			if at < 0 {
				return true // the controller of the class is unknown, so it could be any installation
			}
			return cmp.Or(flags["--ingress-class"], "nginx") == class ||
				controllerClassOf(flags) == in.Classes[at].Spec.Controller
		}
		if flags != nil && slices.ContainsFunc(classes, serves) {
			out = append(out, w)
		}
	}
	return out
}

// controllerClassOf returns the spec.controller of the IngressClasses that an installation serves.
func controllerClassOf(flags map[string]string) string {
	return cmp.Or(flags["--controller-class"], "k8s.io/ingress-nginx")
}

// hasFlag reports whether an installation of ingress-nginx was found that runs with the flag.
func (p *preview) hasFlag(name string) bool {
	return slices.ContainsFunc(p.controllers, func(flags map[string]string) bool { return flags[name] != "" && !isFalse(flags[name]) })
}

// mayHaveFlag is false only if ingress-nginx was found, and runs without the flag.
func (p *preview) mayHaveFlag(name string) bool { return len(p.controllers) == 0 || p.hasFlag(name) }

// configMapNames returns the ConfigMaps that the workloads of ingress-nginx name for their settings.
func configMapNames(controllers []map[string]string) (out []model.Object) {
	for _, flags := range controllers {
		if namespace, name, ok := strings.Cut(flags["--configmap"], "/"); ok {
			out = append(out, model.Object{Kind: "ConfigMap", Namespace: namespace, Name: name})
		}
	}
	return out
}

// mayConfigureIngressNginx guesses from a ConfigMap's name and keys whether it holds the settings of ingress-nginx.
// A key that protects applications is enough by itself.
func mayConfigureIngressNginx(c *corev1.ConfigMap) bool {
	text := c.Namespace + " " + c.Name + " " + c.Labels["app.kubernetes.io/name"]
	if strings.Contains(text, "nginx") && strings.Contains(text, "ingress") && strings.HasSuffix(c.Name, "controller") {
		return true
	}
	hasLikelyName := strings.Contains(text, "nginx") || strings.Contains(text, "ingress")
	return slices.ContainsFunc(globalSettings, func(s globalSetting) bool {
		return (s.protects || hasLikelyName) && len(s.keysIn(c)) > 0
	})
}

// compareController reports the flags and settings of ingress-nginx that Holdfast does not read.
func (p *preview) compareController() {
	p.requireWorkload()
	p.requireClass()
	p.requireNoAddress()

	p.balancerEndsTLS = p.options.Listeners.TLSAtLoadBalancer
	for _, flags := range p.controllers {
		p.compareFlags(flags)
		p.reportStreams(flags, "tcp")
		p.reportStreams(flags, "udp")
		p.checkPublishedService(flags)
	}

	p.compareExposure()
	p.reportOtherClasses()
	p.reportClassless(slices.ContainsFunc(p.controllers, func(flags map[string]string) bool {
		return isTrue(flags["--watch-ingress-without-class"])
	}))

	configMaps := p.configMaps
	p.noteBodyLimits(configMaps)
	p.compareHeaderSizes(configMaps)
	p.compareErrorPages(configMaps)
	bufferSize := ""
	for _, c := range configMaps {
		p.compareConfigMap(c)
		bufferSize = cmp.Or(bufferSize, c.Data["proxy-buffer-size"])
	}

	for _, d := range nginxDefaults {
		p.compareDefault(d)
	}

	p.requireTrafficFrom()
	p.requireTrafficPolicy()
	p.compareAuthBuffers(bufferSize, slices.ContainsFunc(configMaps, func(c *corev1.ConfigMap) bool {
		return c.Data["global-auth-url"] != ""
	}))
}

func configMapObject(c *corev1.ConfigMap) model.Object {
	return model.Object{Kind: "ConfigMap", Namespace: c.Namespace, Name: c.Name}
}

func (p *preview) addGlobal(f Finding) {
	if !slices.Contains(p.report.Controller, f) {
		p.report.Controller = append(p.report.Controller, f)
	}
}

// addGlobalWithValues adds a finding for the fleet that the chart values cannot resolve, so it is printed with them too.
func (p *preview) addGlobalWithValues(f Finding) {
	p.addGlobal(f)
	p.printWithValues(f)
}

func (p *preview) printWithValues(f Finding) {
	label := map[Compatibility]string{Works: "Note", Differs: "Differs", Refused: "Refused"}[f.Verdict]
	p.report.omit(label+": "+f.Message, f.Fix)
}

func (p *preview) compareFlags(flags map[string]string) {
	if namespace, name, ok := strings.Cut(flags["--default-ssl-certificate"], "/"); ok && p.options.DefaultCertificate.Name == "" {
		p.suggested["tls.defaultCertificate"] = map[string]any{"namespace": namespace, "name": name}
	}
	if namespace, name, ok := strings.Cut(flags["--default-backend-service"], "/"); ok && p.options.DefaultBackend.Name == "" {
		p.suggested["traffic.defaultBackend"] = map[string]any{
			"namespace": namespace,
			"service":   name,
			"port":      p.firstPort(namespace, name),
		}
	}

	isUnwatched := func(i *networkingv1.Ingress) bool { return i.Namespace != flags["--watch-namespace"] }
	isExternalName := func(s *corev1.Service) bool { return s.Spec.Type == corev1.ServiceTypeExternalName }
	const allNamespaces = "make sure that no other namespace has Ingresses of the class that must stay unserved"
	for _, flag := range []struct {
		name, fix  string
		handled    bool // Holdfast already behaves as the flag asks
		isInValues bool // the printed values carry it over
	}{
		{"--default-ssl-certificate", "set spec.ingress.tls.defaultCertificate to that Secret", p.options.DefaultCertificate.Name != "", true},
		{"--default-backend-service", "set spec.ingress.traffic.defaultBackend to that Service, which then serves unknown hosts", p.options.DefaultBackend.Name != "", true},
		{"--enable-metrics", "rewrite alerts, dashboards and autoscalers that use nginx_ingress_controller_* for the traffic metrics of Holdfast", isFalse(flags["--enable-metrics"]), false},
		{"--enable-ssl-chain-completion", "put the intermediate certificates into tls.crt of each Secret", isFalse(flags["--enable-ssl-chain-completion"]), false},
		{
			"--disable-svc-external-name", "remove the paths to ExternalName Services that must stay unserved",
			isFalse(flags["--disable-svc-external-name"]) || !slices.ContainsFunc(p.in.Services, isExternalName), false,
		},
		{"--watch-namespace", allNamespaces, false, false},
		{"--watch-namespace-selector", allNamespaces, false, false},
		{
			"--annotations-prefix", "copy each annotation to the prefix nginx.ingress.kubernetes.io, or its protection is lost, and keep the original for ingress-nginx",
			flags["--annotations-prefix"] == "nginx.ingress.kubernetes.io", false,
		},
	} {
		if flags[flag.name] == "" || flag.handled {
			continue
		}

		isNoticeable := flag.name != "--watch-namespace" || slices.ContainsFunc(p.ingresses, isUnwatched)
		message := fmt.Sprintf("ingress-nginx runs with %s=%s", flag.name, flags[flag.name])
		f := newFinding(differsIf(isNoticeable), findingSetting, message, flag.fix).about(strings.TrimPrefix(flag.name, "--"))
		if flag.isInValues {
			p.addGlobal(f)
		} else {
			p.addGlobalWithValues(f)
		}
	}
}

// checkPublishedService reports a Service that sends port 443 to the HTTP port of ingress-nginx, until the settings say which
// kind of load balancer terminates TLS. Both kinds use such a Service, but only an HTTP load balancer appends to X-Forwarded-For.
func (p *preview) checkPublishedService(flags map[string]string) {
	name := flags["--publish-service"]
	at := slices.IndexFunc(p.in.Services, func(s *corev1.Service) bool { return s.Namespace+"/"+s.Name == name })
	if at < 0 {
		if name != "" {
			p.reportMissing("publish-service/"+name, "whether a load balancer terminates TLS or keeps clients out, because the Service "+name+" was not found")
		}
		return
	}

	targets := map[int32]string{}
	for _, port := range p.in.Services[at].Spec.Ports {
		target := cmp.Or(port.TargetPort, intstr.FromInt32(port.Port))
		targets[port.Port] = target.String()
	}

	httpTargets := []string{"http", cmp.Or(flags["--http-port"], "80"), targets[80]}
	if targets[443] == "" || !slices.Contains(httpTargets, targets[443]) {
		return
	}

	p.balancerEndsTLS = true
	if !p.options.Listeners.TLSAtLoadBalancer && !trustsProxies(&p.options) {
		message := "a load balancer terminates TLS, because the Service " + name + " sends port 443 to the HTTP port"
		const fix = "for a network load balancer, set spec.ingress.listeners.tlsAtLoadBalancer; for an HTTP one, set spec.ingress.listeners.trustedProxies and send its requests to the proxies' HTTP port"
		p.addGlobalWithValues(newFinding(Differs, findingSetting, message, fix).about("publish-service"))
	}
}

// firstPort returns the port of a Service that ingress-nginx uses for its default backend.
func (p *preview) firstPort(namespace, name string) int32 {
	for _, s := range p.in.Services {
		if s.Namespace == namespace && s.Name == name && len(s.Spec.Ports) > 0 {
			return s.Spec.Ports[0].Port
		}
	}
	p.notChecked("the port of the default backend, because its Service was not found; it is assumed to be 80")
	return 80
}

// reportOtherClasses reports the IngressClasses that the same ingress-nginx serves, but the fleet would not.
func (p *preview) reportOtherClasses() {
	for _, class := range p.in.Classes {
		isOwn := func(flags map[string]string) bool { return controllerClassOf(flags) == class.Spec.Controller }
		isInUse := func(i *networkingv1.Ingress) bool { return parse.ClassOf(i).Name == class.Name && p.shows(i.Namespace) }
		if slices.Contains(p.options.Classes(), class.Name) || !slices.ContainsFunc(p.controllers, isOwn) || !slices.ContainsFunc(p.in.Ingresses, isInUse) {
			continue
		}

		message := "ingress-nginx also serves the Ingresses of the class " + class.Name + ", but the fleet would not"
		const fix = "add the class to spec.ingress.additionalClasses, unless ingress-nginx keeps serving it"
		p.addGlobalWithValues(newFinding(Differs, findingSetting, message, fix).about("class/" + class.Name))
	}
}

// reportClassless reports the Ingresses without a class that Holdfast would not serve. servedBefore is true if
// ingress-nginx serves them.
func (p *preview) reportClassless(servedBefore bool) {
	skipped := 0
	for _, i := range p.in.Ingresses {
		if parse.ClassOf(i).IsSet || p.results[parse.ObjectOf(i)] != nil || !p.shows(i.Namespace) {
			continue
		}
		if servedBefore {
			p.resultOf(i).add(newFinding(Refused, findingClass, "the Ingress has no class, and is served only because of --watch-ingress-without-class",
				"set spec.ingressClassName, or make the IngressClass the default"))
		} else {
			skipped++
		}
	}

	if skipped > 0 {
		p.notChecked("the Ingresses without a class (%d), which are served only if the class is the default; --default-class includes them", skipped)
	}
}
