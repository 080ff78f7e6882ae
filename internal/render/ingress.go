package render

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress"
	"github.com/holdfast-project/holdfast/internal/ingress/certificates"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/ingress/secrets"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/render/routing"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ingresses implements the "ingress" template function. The result is computed once per render and
// shared by all files.
func (r *renderState) ingresses() (*ingress.Result, error) {
	var err error
	if r.routes == nil {
		r.routes, err = r.decideRoutes(r.snapshot, r.options)
	}
	return r.routes, err
}

// hasRouteSettings reports whether the template implements annotations as the Ingress library does.
func (r *Renderer) hasRouteSettings() bool {
	_, declared := r.files[rows.SettingsMap]
	return declared
}

// validateRouteSettings rejects a custom template that would serve a route without the rules for its annotations.
func (r *renderState) validateRouteSettings() error {
	if r.routes == nil {
		return nil
	}
	if !r.hasRouteSettings() {
		if object, needed := r.routes.NeedsRules(); needed {
			return &Error{Reason: ReasonTemplateOutdated, Template: configTemplate, Objects: []ObjectRef{object},
				Err: errors.New("the template lacks the rules for annotations; update it from the current Ingress library")}
		}
		return nil
	}
	for i := range r.routes.Backends {
		b := &r.routes.Backends[i]
		if section := r.backends[b.Name]; b.Profile != "" && (section == nil || section.record.Profile != b.Profile) {
			return templateInvalid(configTemplate, "a backend of the ingress function is not printed with its profile; pass its Name and Profile to the backend function")
		}
	}
	return nil
}

// CertificatesOf returns the value of Options.Certificates for an output whose Report is not known, such as a
// checkpoint. o may be nil.
func CertificatesOf(o *checkpoint.Output) certificates.Served {
	return certificates.Of(o)
}

// maxRejected bounds the remembered files. It is several times the number of certificates that a fleet can serve.
const maxRejected = 1 << 15

// Reject makes the "ingress" function treat files that HAProxy cannot load as unusable content. That lasts for this
// revision of the template, whose TLS settings may be the cause.
//
// It returns true if any of the files is new, so that another render may succeed. Beyond maxRejected, it forgets the
// earlier files and returns false, which ends a caller's loop of rendering and rejecting.
func (r *Renderer) Reject(files secrets.Rejected) bool {
	before := len(r.rejected)
	maps.Copy(r.rejected, files)
	if len(r.rejected) > max(before, maxRejected) {
		r.rejected = maps.Clone(files)
		return false
	}
	return len(r.rejected) > before
}

func (r *Renderer) decideRoutes(s Snapshot, options Options) (*ingress.Result, error) {
	in, err := r.ingressInput(s)
	if err != nil {
		return nil, err
	}
	in.Served = options.Certificates
	in.Owners = options.Owners
	in.Rejected = r.rejected
	in.Now = time.Now()
	return r.ingress.Decide(in), nil
}

// ingressInput selects objects by kind, not by their names in watchedResources.
func (r *Renderer) ingressInput(s Snapshot) (*ingress.Input, error) {
	kinds, err := r.convert(s)
	in := &ingress.Input{}
	for _, kind := range kinds {
		addObjects(&in.Objects, kind.objects...)
		addObjects(&in.Waiting, kind.waiting...)
		addObjects(&in.Held, kind.held...)
	}
	return in, err
}

// Refusal explains why there is no room for a change. See ingress.Refusal for Expendable.
type Refusal struct {
	Message    string
	Expendable bool
}

// Admit returns a refusal for each of the changes in a snapshot for which the fleet has no room. It renders nothing,
// and applies only to a template that sets an Ingress class. served may be nil, and storedLimit is in bytes.
func (r *Renderer) Admit(s Snapshot, changes []Change, served *routing.Table, storedLimit int) map[ObjectKey]Refusal {
	if r.ingress.Options.Class == "" {
		return nil
	}
	var counted ingress.Changes
	// An object has one key for each watched resource that selects it.
	keys := map[ObjectRef][]ObjectKey{}
	for _, c := range changes {
		usesCapacity := c.New != nil && (c.New.GetKind() == "Ingress" || c.New.GetKind() == "Secret")
		if !usesCapacity {
			continue
		}
		name := ObjectRef{Kind: c.New.GetKind(), Namespace: c.Key.Namespace, Name: c.Key.Name}
		keys[name] = append(keys[name], c.Key)
		if c.Old != nil {
			before, _ := ToTyped(c.Old) // cannot fail, because an earlier render has converted it
			addObjects(&counted.Before, before)
		}
	}
	in, err := r.ingressInput(s)
	if len(keys) == 0 || err != nil {
		return nil // no change needs room, or Render will report the error
	}
	counted.Changed = sets.KeySet(keys)
	counted.ServedRoutes = served.Ingresses()
	counted.ServedTLSNames = sets.KeySet(maps.Collect(served.TLSNames()))
	refused := map[ObjectKey]Refusal{}
	for _, outcome := range r.ingress.Admit(in, counted, storedLimit) {
		for _, key := range keys[outcome.From.Object] {
			refused[key] = Refusal{Message: outcome.Problems[0].Text(), Expendable: outcome.Expendable && served.NamesIngresses()}
		}
	}
	return refused
}

// convert returns the typed objects of each watched resource, in the order of their names.
func (r *Renderer) convert(s Snapshot) (kinds []*typedKind, err error) {
	converted := make(map[string]*typedKind, len(s))
	for _, name := range slices.Sorted(maps.Keys(s)) {
		kind, err := convertKind(s[name], r.typedObjects[name])
		if err != nil {
			return nil, err
		}
		converted[name] = kind
		kinds = append(kinds, kind)
	}
	r.typedObjects = converted
	return kinds, nil
}

// typedKind holds the results of ToTyped for the objects of one watched resource.
type typedKind struct {
	source                 Kind
	objects, waiting, held []any
	// byObject is keyed by pointer, because an informer replaces an object when it changes.
	byObject map[*unstructured.Unstructured]any
}

// convertKind converts only the objects that previous, which may be nil, does not have.
func convertKind(kind Kind, previous *typedKind) (*typedKind, error) {
	if previous == nil {
		previous = &typedKind{}
	}
	if kind.equal(previous.source) {
		return previous, nil
	}
	all := slices.Concat(kind.Objects, kind.Waiting, kind.Held)
	values := make([]any, len(all))
	byObject := make(map[*unstructured.Unstructured]any, len(all))
	for i, o := range all {
		value, known := previous.byObject[o]
		if !known {
			var err error
			value, err = ToTyped(o)
			isRendered := i < len(kind.Objects)
			if err != nil && isRendered {
				return nil, fmt.Errorf("%s %s/%s: %w", o.GetKind(), o.GetNamespace(), o.GetName(), err)
			}
			if err != nil {
				continue // a malformed object that is waiting or held must not fail the render
			}
		}
		values[i] = value
		byObject[o] = value
	}
	// values has the same order as all: rendered, waiting, held.
	pending := values[len(kind.Objects):]
	return &typedKind{
		source: kind, byObject: byObject,
		objects: values[:len(kind.Objects)], waiting: pending[:len(kind.Waiting)], held: pending[len(kind.Waiting):],
	}, nil
}

func addObjects(in *ingress.Objects, values ...any) {
	for _, value := range values {
		switch o := value.(type) {
		case *networkingv1.Ingress:
			in.Ingresses = append(in.Ingresses, o)
		case *networkingv1.IngressClass:
			in.Classes = append(in.Classes, o)
		case *corev1.Namespace:
			in.Namespaces = append(in.Namespaces, o)
		case *corev1.Service:
			in.Services = append(in.Services, o)
		case *secrets.Secret:
			in.Secrets = append(in.Secrets, o)
		}
	}
}

// ToTyped converts an object to the type that package ingress expects. It returns nil for kinds
// that affect neither routes nor servers.
func ToTyped(o *unstructured.Unstructured) (any, error) {
	var out any
	switch o.GroupVersionKind() {
	case networkingv1.SchemeGroupVersion.WithKind("Ingress"):
		out = &networkingv1.Ingress{}
	case networkingv1.SchemeGroupVersion.WithKind("IngressClass"):
		out = &networkingv1.IngressClass{}
	case corev1.SchemeGroupVersion.WithKind("Namespace"):
		out = &corev1.Namespace{}
	case corev1.SchemeGroupVersion.WithKind("Service"):
		out = &corev1.Service{}
	case discoveryv1.SchemeGroupVersion.WithKind("EndpointSlice"):
		out = &discoveryv1.EndpointSlice{}
	case corev1.SchemeGroupVersion.WithKind("Secret"):
		out = &corev1.Secret{}
	default:
		return nil, nil
	}
	err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, out)
	if secret, ok := out.(*corev1.Secret); ok && err == nil {
		return secrets.Parse(secret), nil
	}
	return out, err
}

// certificate implements the "certificate" template function. It adds a certificate file whose
// name comes from the input data, such as a tenant's Secret, and returns its path. An invalid key
// pair is rejected here, where the error can still name the source object.
func (r *renderState) certificate(name string, content any) (string, error) {
	if !r.inMainConfig {
		return "", fmt.Errorf("certificate can be called only from %s", configTemplate)
	}
	path := certsDir + name
	if _, wasValid := r.lastFiles.certificates[path]; !wasValid {
		if err := validateFileName(path, name); err != nil {
			return "", err
		}
	}
	pair, isPair := content.(*secrets.KeyPair)
	if text, isText := content.(string); isText {
		var err error
		if pair, err = secrets.ParseKeyPair(text); err != nil {
			return "", fmt.Errorf("%q: %w", name, err)
		}
	} else if !isPair {
		return "", fmt.Errorf("%q: the content must be a string, got %T", name, content)
	}
	if _, declared := r.files[path]; declared {
		return "", fmt.Errorf("%q is already declared in sslCertificates", name)
	}
	if before, ok := r.addedCerts[path]; ok {
		if !bytes.Equal(before, pair.PEM) {
			return "", fmt.Errorf("%q is added twice with different content", name)
		}
		return path, nil
	}
	if files := len(r.files) + len(r.addedCerts) + 1; files >= api.MaxFiles {
		return "", tooLarge("%d files exceed the limit of %d", files+1, api.MaxFiles)
	}
	r.addedCerts[path] = pair.PEM
	return path, nil
}

// certificates implements the "certificates" template function, which calls certificate for each
// certificate from the "ingress" function, and adds the files of its client CA.
func (r *renderState) certificates(all []certificates.Certificate) (string, error) {
	for i := range all {
		if _, err := r.certificate(all[i].File, all[i].KeyPair); err != nil {
			return "", err
		}
		maps.Copy(r.addedCerts, all[i].ClientCA.Files())
	}
	return "", nil
}

// isKeyPair implements the "isKeyPair" template function, which lets a template skip invalid
// certificates.
func isKeyPair(text string) bool {
	_, err := secrets.ParseKeyPair(text)
	return err == nil
}

// IngressOptions returns a template's settings for Ingresses, as far as they are valid. Compile reports the errors.
func IngressOptions(spec *v1alpha1.HAProxyTemplateConfigSpec) parse.Options {
	values, _ := topLevelValues(&v1alpha1.HAProxyTemplateConfig{Spec: *spec})
	options, _ := parse.OptionsFrom(values)
	return options
}

// ClassOf returns the class that an Ingress names, or "".
func ClassOf(o *unstructured.Unstructured) string {
	class, annotated := o.GetAnnotations()[parse.ClassAnnotation]
	if !annotated {
		class, _, _ = unstructured.NestedString(o.Object, "spec", "ingressClassName")
	}
	return class
}
