// Package preview predicts what happens to Ingresses if Holdfast replaces ingress-nginx. It runs the controller's
// decision from package ingress, and adds the cases in which ingress-nginx reads the same objects differently.
//
// The package is pure.
package preview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/ingress"
)

// Input has the objects of a cluster or of files.
type Input struct {
	Classes    []*networkingv1.IngressClass
	Ingresses  []*networkingv1.Ingress
	Services   []*corev1.Service
	Secrets    []*corev1.Secret
	ConfigMaps []*corev1.ConfigMap
	Workloads  []*Workload
	// IsUnknown reports whether a Service or Secret that is not listed above may exist anyway.
	IsUnknown func(ingress.Object) bool
	// Unread describes the inputs that exist but could not be read.
	Unread []string
}

// Request says what to preview.
type Request struct {
	// Class is the IngressClass that Holdfast would serve.
	Class string
	// IsDefaultClass makes it the default class, whatever the IngressClasses say.
	IsDefaultClass bool
	// Namespace, if set, restricts the report. Ingresses of other namespaces still compete for hosts.
	Namespace string
	// Settings are the operator's changes to the extraContext of the Ingress library.
	Settings map[string]any
	Now      time.Time
}

// Options returns the options of the decision.
func (r *Request) Options() (ingress.Options, error) {
	options, err := ingress.OptionsFrom(r.Settings)
	if err != nil {
		return options, fmt.Errorf("extraContext.ingress: %w", err)
	}
	options.Class = r.Class
	options.PublishService = ingress.Object{} // it exists only after the installation
	return options, nil
}

// preview is the working state from which a Report is built.
type preview struct {
	Request
	in      *Input
	options ingress.Options
	// ingresses are the Ingresses of the class, oldest first.
	ingresses []*networkingv1.Ingress
	decision  *ingress.Explanation
	results   map[ingress.Object]*Ingress
	report    *Report
}

// Run returns an error if the settings are invalid or no Ingress matches.
func Run(in *Input, request Request) (*Report, error) {
	options, err := request.Options()
	if err != nil {
		return nil, err
	}
	p := &preview{
		Request: request, in: in, options: options, ingresses: in.Select(&request), results: map[ingress.Object]*Ingress{},
		report: &Report{
			Class: request.Class, Controller: []Finding{}, NotChecked: append([]string{}, in.Unread...), Incomplete: len(in.Unread) > 0,
			Summary: map[Verdict]int{Works: 0, Differs: 0, Refused: 0}, SuggestedSettings: map[string]any{},
		},
	}
	for _, i := range p.ingresses {
		p.resultOf(i)
	}

	// 1. Decide as the controller does.
	objects, err := p.withStandIns()
	if err != nil {
		return nil, err
	}
	p.decision = ingress.Explain(objects, options)
	if p.omitExcess(objects) {
		p.decision = ingress.Explain(objects, options)
	}
	for _, problem := range p.decision.Problems {
		p.addProblem(problem)
	}

	// 2. Compare with ingress-nginx.
	p.checkExternalNames()
	p.noteBodyLimits()
	p.notePassthrough()
	p.compareHosts()
	p.compareController()

	// 3. Summarize.
	for option, entries := range p.decision.MissingEntries(p.Namespace) {
		if err := unstructured.SetNestedStringSlice(p.report.SuggestedSettings, entries, strings.Split(option, ".")...); err != nil {
			return nil, fmt.Errorf("suggesting %s: %w", option, err)
		}
	}
	for _, result := range p.results {
		if p.shows(result.Namespace) {
			slices.SortStableFunc(result.Findings, func(a, b Finding) int { return b.Verdict.rank() - a.Verdict.rank() })
			p.report.Ingresses = append(p.report.Ingresses, result)
			p.report.Summary[result.Verdict]++
		}
	}
	if len(p.report.Ingresses) == 0 {
		return nil, p.noMatchError()
	}
	slices.SortFunc(p.report.Ingresses, func(a, b *Ingress) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return p.report, nil
}

// Select returns the Ingresses that a fleet with the requested class would serve, oldest first.
func (in *Input) Select(r *Request) []*networkingv1.Ingress {
	return ingress.OfClass(&ingress.Input{Classes: in.classesFor(r), Ingresses: in.Ingresses}, r.Class)
}

func (in *Input) classesFor(r *Request) []*networkingv1.IngressClass {
	if !r.IsDefaultClass {
		return in.Classes
	}
	return []*networkingv1.IngressClass{{ObjectMeta: metav1.ObjectMeta{Name: r.Class, Annotations: map[string]string{networkingv1.AnnotationIsDefaultIngressClass: "true"}}}}
}

func (p *preview) shows(namespace string) bool { return p.Namespace == "" || p.Namespace == namespace }

func objectOf(i *networkingv1.Ingress) ingress.Object {
	return ingress.Object{Kind: "Ingress", Namespace: i.Namespace, Name: i.Name}
}

// resultOf returns the result for an Ingress, and creates it if necessary.
func (p *preview) resultOf(i *networkingv1.Ingress) *Ingress {
	if p.results[objectOf(i)] == nil {
		p.results[objectOf(i)] = &Ingress{Namespace: i.Namespace, Name: i.Name, Verdict: Works, Findings: []Finding{}}
	}
	return p.results[objectOf(i)]
}

func (p *preview) notChecked(format string, args ...any) {
	p.report.NotChecked = append(p.report.NotChecked, fmt.Sprintf(format, args...))
}

func classOf(i *networkingv1.Ingress) string {
	return cmp.Or(i.Annotations["kubernetes.io/ingress.class"], ptr.Deref(i.Spec.IngressClassName, ""))
}

func (p *preview) noMatchError() error {
	counts := map[string]int{}
	for _, i := range p.in.Ingresses {
		if p.shows(i.Namespace) {
			counts[classOf(i)]++
		}
	}
	var text strings.Builder
	for _, class := range slices.Sorted(maps.Keys(counts)) {
		if class == "" {
			fmt.Fprintf(&text, "; found %d without a class, which --default-class includes", counts[class])
		} else {
			fmt.Fprintf(&text, "; found %d of class %q", counts[class], class)
		}
	}
	for _, unread := range p.in.Unread {
		text.WriteString("; not checked: " + unread)
	}
	if len(p.in.Unread) > 0 {
		return fmt.Errorf("none of the readable Ingresses has the class %q%s", p.Class, text.String())
	}
	return fmt.Errorf("no Ingress has the class %q%s", p.Class, text.String())
}

// largeFleetRoutes is a little below the smallest capacity in docs/tasks/capacity.md.
const largeFleetRoutes = 2000

// omitExcess omits the Ingresses that exceed their namespace's limit, and reports whether there are any. Like the
// controller, it admits the oldest first.
func (p *preview) omitExcess(objects *ingress.Input) bool {
	usage := &p.decision.Usage
	if usage.Routes > largeFleetRoutes {
		p.notChecked("whether %d routes and their endpoints fit into one fleet; see docs/tasks/capacity.md", usage.Routes)
	}
	used := map[string]int{}
	for secret, routes := range usage.SecretRoutes {
		used[secret.Namespace] += routes
	}
	objects.Ingresses = nil
	for _, i := range p.ingresses {
		n := usage.Namespaces[i.Namespace]
		routes := ingress.CountRoutes(i)
		if !n.ExceedsRouteLimit() || used[i.Namespace]+routes <= n.RouteLimit {
			used[i.Namespace] += routes
			objects.Ingresses = append(objects.Ingresses, i)
			continue
		}
		objects.Omitted = append(objects.Omitted, i)
		p.resultOf(i).add(Finding{Refused, findingCapacity, fmt.Sprintf("namespace %s needs %d routes, and its limit is %d", i.Namespace, n.Routes, n.RouteLimit), "raise namespaceLimits"})
	}
	return len(objects.Omitted) > 0
}

// generalFixes are for the problems whose message has no fix after a semicolon.
var generalFixes = map[ingress.Reason]string{
	ingress.ReasonHostTaken:          "add the host to sharedHosts, and use hostOwners to choose the namespace that provides its certificate",
	ingress.ReasonPathTaken:          "remove the path from one of the Ingresses, or correct the other Ingress",
	ingress.ReasonServiceNotFound:    "create the Service, or correct the backend",
	ingress.ReasonSecretNotFound:     "create the Secret, or set defaultCertificate to the Secret in --default-ssl-certificate of ingress-nginx",
	ingress.ReasonCertificateInvalid: "issue a valid certificate for the host",
	ingress.ReasonAnnotationInvalid:  "correct the annotation, or the object that it names",
}

func (p *preview) addProblem(problem ingress.Problem) {
	f := Finding{Verdict: p.verdictOf(problem), Reason: string(problem.Reason), Message: problem.Message}
	if f.Verdict != Works {
		f.Message, f.Fix, _ = strings.Cut(problem.Message, "; ")
		f.Fix = cmp.Or(f.Fix, generalFixes[problem.Reason], "correct the Ingress")
	}
	result := p.results[problem.Object]
	if result == nil {
		p.report.Controller = append(p.report.Controller, f)
		return
	}
	result.add(f)
}

// verdictOf classifies a problem. A reason that it does not know is never harmless.
func (p *preview) verdictOf(problem ingress.Problem) Verdict {
	switch {
	case problem.Reason == ingress.ReasonAnnotationIgnored:
		return Works
	case problem.Reason == ingress.ReasonAnnotationNotApplied:
		// ingress-nginx ignores its former prefix too. Buffer sizes are usually set far above the need.
		if strings.HasPrefix(problem.Annotation, "ingress.kubernetes.io/") || problem.Annotation == ingress.AnnotationBufferSize {
			return Works
		}
		return Differs
	case p.decision.AffectsRoutes(problem):
		return Refused
	case problem.Reason == ingress.ReasonSecretNotFound && problem.Kind == "Ingress" && p.options.DefaultCertificate.Name != "":
		return Works // both controllers serve the default certificate
	case problem.Reason == ingress.ReasonHostMissing:
		return Works // ingress-nginx serves no certificate for a host without a rule either
	case problem.Reason == ingress.ReasonHostTaken:
		return Works // compareHosts checks that the host has a certificate from its owner
	}
	return Differs
}
