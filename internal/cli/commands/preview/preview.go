// Package preview predicts what happens to Ingresses if Holdfast replaces ingress-nginx. It runs the controller's
// decision from package routes, and adds the cases in which ingress-nginx reads the same objects differently.
//
// The prediction is pure. The files cluster.go, files.go and settings.go read its input, and print.go prints its report.
package preview

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Input has the objects of a cluster or of files.
type Input struct {
	Classes    []*networkingv1.IngressClass
	Ingresses  []*networkingv1.Ingress
	Services   []*corev1.Service
	Secrets    []*corev1.Secret
	ConfigMaps []*corev1.ConfigMap
	Workloads  []*Workload
	// IsUnknown reports whether a Service, Secret or ConfigMap that is not listed above may exist anyway.
	IsUnknown func(model.Object) bool
	// IsFromFiles means that the cluster may have further Ingresses.
	IsFromFiles bool
	// Unread describes the inputs that exist but could not be read.
	Unread []string
}

// Request says what to preview.
type Request struct {
	// Class is the IngressClass that Holdfast would serve. Settings can name additional ones.
	Class string
	// IsDefaultClass makes it the default class, whatever the IngressClasses say.
	IsDefaultClass bool
	// Namespace, if set, restricts the report. Ingresses of other namespaces still compete for hosts.
	Namespace string
	// Accepted names the differences that the operator has reviewed. See Finding.names.
	Accepted []string
	// Settings are the operator's. They are nil if they are unknown.
	Settings *v1alpha1.IngressConfig
	// Written are the settings without defaults, on which the printed values build. They may be nil.
	Written *v1alpha1.IngressConfig
	// HasTrafficFrom is true if the operator's chart values set networkPolicy.trafficFrom.
	HasTrafficFrom bool
	// ProxyService is from the operator's chart values.
	ProxyService ProxyService
	// Validate checks settings against the CRD before they are suggested. It may be nil.
	Validate func(*v1alpha1.IngressConfig) error
	Now      time.Time
}

// Options returns the options of the decision.
func (r *Request) Options() (parse.Options, error) {
	options, err := parse.NewOptions(cmp.Or(r.Settings, &v1alpha1.IngressConfig{}).WithDefaults(""))
	if err != nil {
		return options, fmt.Errorf("spec.ingress.%w", err)
	}
	options.Class = v1alpha1.ObjectName(r.Class)
	// These objects exist only after the installation.
	options.PublishService = model.Object{}
	options.FallbackCertificate = model.Object{}
	return options, nil
}

// isValid reports whether both the controller and the CRD accept some settings.
func (r *Request) isValid(values *v1alpha1.IngressConfig) bool {
	_, err := parse.NewOptions(values)
	return err == nil && (r.Validate == nil || r.Validate(values) == nil)
}

// preview is the working state from which a MigrationReport is built.
type preview struct {
	Request
	in      *Input
	options parse.Options
	// ingresses are the Ingresses of the class, oldest first.
	ingresses []*networkingv1.Ingress
	// controllers has the flags of each installation of ingress-nginx.
	controllers []map[string]string
	// configMaps have the settings of those installations.
	configMaps []*corev1.ConfigMap
	// knowsConfigMaps is true if ingress-nginx was found, and the input has each ConfigMap that it names for its settings.
	knowsConfigMaps bool
	// missing has the names for Request.Accepted of the parts of ingress-nginx that the input lacks.
	missing sets.Set[string]
	// hostUses has the namespaces of each host, and chosenOwners the entries that tenants.hostOwners lacks.
	hostUses     map[string]*hostUse
	chosenOwners map[string]string
	// ignoredFields are the paths, rules and default backends to which ingress-nginx sends no request, with the cause.
	ignoredFields map[ingressField]string
	// tieLosers has, for a path that ingress-nginx serves, an Ingress of the same age whose equal path it ignores.
	tieLosers map[ingressField]model.Object
	// balancerEndsTLS is true if the settings or the Service of ingress-nginx say that a load balancer terminates TLS.
	balancerEndsTLS bool
	// keyPairs has an entry for each Secret that may exist. It is nil if the Secret is unknown or Holdfast cannot use it.
	keyPairs map[model.Object]*secrets.KeyPair
	// objects is the input of decision.
	objects  *routes.Input
	decision *routes.Result
	results  map[model.Object]*Ingress
	// suggested has the values for SuggestedSettings that are not validated yet, by their path in spec.ingress.
	suggested map[string]any
	report    *MigrationReport
}

// Run previews the Ingresses of the requested class. It returns an error if the settings are invalid or no Ingress matches.
func Run(in *Input, request Request) (*MigrationReport, error) {
	p, err := predict(in, request)
	if err != nil {
		return nil, err
	}

	if p.Settings == nil {
		lifted, err := p.tryValues()
		if err != nil {
			return nil, err
		}

		p.excuseUnknownSettings(lifted.Union(p.liftableRefusals(*p.objects)))
	}
	return p.summarize()
}

// predict collects the findings and the values.
func predict(in *Input, request Request) (*preview, error) {
	options, err := request.Options()
	if err != nil {
		return nil, err
	}

	p := &preview{
		Request: request, in: in, options: options, ingresses: in.selectIngresses(&request, &options), results: map[model.Object]*Ingress{},
		controllers: in.controllers(options.Classes()), keyPairs: map[model.Object]*secrets.KeyPair{}, suggested: map[string]any{},
		ignoredFields: map[ingressField]string{}, tieLosers: map[ingressField]model.Object{},
		missing: sets.New[string](), hostUses: map[string]*hostUse{},
		report: &MigrationReport{
			Class:             request.Class,
			Controller:        []Finding{},
			NotChecked:        append([]string{}, in.Unread...),
			Incomplete:        len(in.Unread) > 0,
			Summary:           map[Compatibility]int{Works: 0, Differs: 0, Refused: 0},
			SuggestedSettings: &v1alpha1.IngressConfig{},
			Values:            cmp.Or(request.Written, &v1alpha1.IngressConfig{}).DeepCopy(),
		},
	}
	if in.IsFromFiles {
		p.notChecked("whether objects outside the files own these hosts")
	}

	for _, i := range p.ingresses {
		p.resultOf(i) // creates the result, so that an Ingress without findings is reported too
	}

	p.findConfigMaps()
	p.findIgnoredFields()

	// 1. Decide as the controller does.
	p.objects, err = p.withStandIns()
	if err != nil {
		return nil, err
	}

	p.findHostUses()
	p.chosenOwners = p.chooseOwners()
	if p.Settings == nil {
		p.options.HostOwners = p.chosenOwners // the printed values have them
	}

	decider := &routes.Decider{Options: p.options}
	held := holdExcess(decider, p.objects)
	p.decision = decider.Decide(p.objects)
	for _, problem := range slices.Concat(held, p.decision.Problems) {
		p.addProblem(problem)
	}

	// 2. Compare with ingress-nginx.
	p.checkExternalNames()
	p.checkTopology()
	p.checkForwardedFor()
	p.checkPassthrough()
	p.checkDisabledSnippets()
	p.checkCatchAll()
	p.checkHeaderNames()
	p.checkAllowedHeaders()
	p.checkOpenTracing()
	p.noteGuards()
	p.compareOwners()
	p.compareHosts()
	p.compareController()

	// 3. Complete the values.
	p.applySuggestions()
	return p, nil
}

// summarize completes the report with the results of the Ingresses that it covers.
func (p *preview) summarize() (*MigrationReport, error) {
	for _, result := range p.results {
		if p.shows(result.Namespace) {
			p.report.Ingresses = append(p.report.Ingresses, result)
		}
	}

	p.acceptDifferences()
	for _, result := range p.report.Ingresses {
		slices.SortStableFunc(result.Findings, func(a, b Finding) int { return b.Verdict.rank() - a.Verdict.rank() })
		p.report.Summary[result.Verdict]++
	}

	if len(p.report.Ingresses) == 0 {
		return nil, p.noMatchError()
	}

	slices.SortFunc(p.report.Ingresses, func(a, b *Ingress) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return p.report, nil
}

// selectIngresses returns the Ingresses that a fleet with the requested classes would serve, oldest first.
func (in *Input) selectIngresses(r *Request, options *parse.Options) []*networkingv1.Ingress {
	classes := in.classesFor(r)
	selected := slices.DeleteFunc(slices.Clone(in.Ingresses), func(i *networkingv1.Ingress) bool {
		return !parse.HasClass(i, options.Classes(), classes)
	})
	slices.SortFunc(selected, parse.IngressesByAge)
	return selected
}

func (in *Input) classesFor(r *Request) []*networkingv1.IngressClass {
	if !r.IsDefaultClass {
		return in.Classes
	}
	return []*networkingv1.IngressClass{
		{
			ObjectMeta: metav1.ObjectMeta{
				Name:        r.Class,
				Annotations: map[string]string{networkingv1.AnnotationIsDefaultIngressClass: "true"},
			},
		},
	}
}

// shows reports whether the report covers a namespace.
func (p *preview) shows(namespace string) bool { return p.Namespace == "" || p.Namespace == namespace }

// resultOf returns the result for an Ingress, and creates it if necessary.
func (p *preview) resultOf(i *networkingv1.Ingress) *Ingress {
	object := parse.ObjectOf(i)
	if p.results[object] == nil {
		p.results[object] = &Ingress{Namespace: i.Namespace, Name: i.Name, Verdict: Works, Findings: []Finding{}}
	}
	return p.results[object]
}

func (p *preview) notChecked(format string, args ...any) {
	p.report.NotChecked = append(p.report.NotChecked, fmt.Sprintf(format, args...))
}

func (p *preview) noMatchError() error {
	counts := map[string]int{}
	for _, i := range p.in.Ingresses {
		if p.shows(i.Namespace) {
			counts[parse.ClassOf(i).Name]++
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

// holdExcess holds the Ingresses for which a new fleet would have no room, and returns their problems.
func holdExcess(decider *routes.Decider, objects *routes.Input) (problems []model.Problem) {
	all := sets.New[model.Object]()
	for _, i := range objects.Ingresses {
		all.Insert(parse.ObjectOf(i))
	}

	refused := sets.New[model.Object]()
	capacity := admit.Capacity{StoredBytes: admit.DefaultStoredBytes, IsLarge: decider.IsLarge()}
	for _, outcome := range decider.Admit(objects, routes.Changes{Changed: all}, capacity) {
		refused.Insert(outcome.From.Object)
		problems = append(problems, outcome.Problems[0])
	}

	isRefused := func(i *networkingv1.Ingress) bool { return refused.Has(parse.ObjectOf(i)) }
	objects.Held.Ingresses, objects.Ingresses = sliceutil.Partition(objects.Ingresses, isRefused)
	return problems
}

// addProblem turns a problem into a finding for its Ingress, or for the fleet if it concerns another object.
func (p *preview) addProblem(problem model.Problem) {
	if problem.Annotation == parse.AnnotationBufferSize || p.isJudgedByPassthroughFlag(problem) {
		return // see compareHeaderSizes and checkPassthrough
	}

	f := newFinding(p.verdictOf(problem), string(problem.Reason), problem.Cause(), "")
	if f.Verdict != Works || problem.Annotation != "" {
		f.Fix = problem.Fix
	}
	if problem.Annotation != "" {
		f.Subject = path.Base(problem.Annotation)
	}
	if other, isTie := p.tieLosers[ingressField{problem.Object, problem.Field}]; isTie && problem.Reason == model.ReasonPathTaken {
		f.Fix = fmt.Sprintf("remove the path from %s, because both have the same age, and ingress-nginx then serves this one", other)
	}
	if f.Verdict == Refused && problem.Reason == model.ReasonHostTaken && p.needsSharing(problem.Host) {
		f.Fix = "ask the operator to share the host, with the values that -o values prints"
	}
	if cause := p.whyHarmless(problem); cause != "" {
		f.Verdict = Works
		f.Fix = "none is needed, because " + cause
	}

	result := p.results[problem.Object]
	if result == nil {
		p.report.Controller = append(p.report.Controller, f)
		return
	}

	result.add(f)
}

// verdictOf says how a problem compares with ingress-nginx. The default is Differs. The order of the cases matters:
// a problem that keeps a route from being served is Refused, so the cases after that one see only problems that close nothing.
func (p *preview) verdictOf(problem model.Problem) Compatibility {
	switch {
	case problem.Reason == model.ReasonAnnotationIgnored:
		return Works
	case problem.Reason == model.ReasonAnnotationNotApplied:
		// ingress-nginx also ignores annotations with other prefixes, so they make no difference.
		isForeign := problem.Annotation != "" && !strings.HasPrefix(problem.Annotation, "nginx.ingress.kubernetes.io/")
		return differsIf(!isForeign)
	case problem.Effect > model.Differs:
		return Refused
	case problem.Reason == model.ReasonSecretNotFound && problem.Kind == "Ingress" && p.options.DefaultCertificate.Name != "":
		return Works // both controllers serve the default certificate
	case problem.Reason == model.ReasonSecretNotFound, problem.Reason == model.ReasonCertificateInvalid:
		nginxMayDoBetter := func(i *networkingv1.Ingress) bool {
			return parse.ObjectOf(i) == problem.Object && p.nginxMayCertify(i, "")
		}
		if problem.Kind == "Ingress" && !slices.ContainsFunc(p.ingresses, nginxMayDoBetter) {
			return Works // clients get no trusted certificate today either
		}
	case problem.Reason == model.ReasonHostMissing:
		return Works // ingress-nginx serves no certificate for a host without a rule either
	case problem.Reason == model.ReasonHostTaken && !p.hasCatchAll(problem.Object):
		return Works // compareHosts checks that the host has a certificate from its owner
	}
	return Differs
}

// hasCatchAll reports whether an Ingress has a wildcard above another namespace's host. Unless the settings allow that,
// the fleet refuses whichever of the two it gets later.
func (p *preview) hasCatchAll(ingress model.Object) bool {
	owners := &p.decision.Owners
	isCatchAll := func(rule networkingv1.IngressRule) bool {
		host := parse.RuleHost(rule.Host)
		return owners.IsCatchAll[host] && owners.Hosts[host].Namespace == ingress.Namespace
	}
	return slices.ContainsFunc(p.ingresses, func(i *networkingv1.Ingress) bool {
		return parse.ObjectOf(i) == ingress && slices.ContainsFunc(i.Spec.Rules, isCatchAll)
	})
}
