// Package precheck tells the author of one Ingress what a fleet will do with it, before it is stored.
//
// It runs the controller's own decision with the fleet's settings and host owners, but without any other object. Every
// Service, Secret and ConfigMap is a valid stand-in, and the problems that depend on other Ingresses or routes are left out. The
// order in which a chart applies its objects therefore does not matter. Only the ServedRoute shows the rest, such as a
// missing Service, a path that another Ingress has, or a full fleet.
//
// The Gateways are unknown too. A host below another namespace's exclusive wildcard route is therefore reported as taken,
// even if the host's own HTTPS listener refuses that route.
//
// A caller prepares each Fleet once for each checkpoint, and then does this for each Request:
//
//  1. It collects the results of Fleet.Check, and adds NotChecked for each fleet of the class that it could not prepare.
//  2. If no fleet has the class, it uses the result of CheckClass instead.
//  3. It answers a real write with Warnings. It answers the gate, which is a dry run, with Denial too.
package precheck

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ErrCustomTemplate means that a fleet does not use the built-in template, so its rules are unknown.
var ErrCustomTemplate = errors.New("the fleet has a custom template")

// Config describes a fleet at one checkpoint.
type Config struct {
	// Namespace is that of the fleet's template.
	Namespace string
	// Settings is the spec.ingress from which the checkpoint was rendered, with or without its defaults.
	Settings *v1alpha1.IngressConfig
	// Mode is that of the template's spec.
	Mode fleetmode.Mode
	// Outcomes is the checkpoint's file plan.OutcomesPath.
	Outcomes []byte
}

// Fleet checks Ingresses against one checkpoint. It never changes, so it is safe for concurrent use.
type Fleet struct {
	options parse.Options
	mode    fleetmode.Mode
	owners  model.Owners
	served  map[model.Object]revision
}

// revision identifies the content of an Ingress.
type revision struct{ uid, digest string }

// NewFleet does the work that all checks against a checkpoint share. The result keeps no reference to the Config.
// An error other than ErrCustomTemplate can quote the settings, so a tenant must not see it.
func NewFleet(c Config) (*Fleet, error) {
	template, objects, err := routes.DecodeOutcomes(string(c.Outcomes))
	if err != nil {
		return nil, fmt.Errorf("reading the outcomes: %w", err)
	}
	if template.Modified || c.Settings == nil {
		return nil, ErrCustomTemplate
	}

	options, err := parse.NewOptions(c.Settings.WithDefaults(c.Namespace))
	if err != nil {
		return nil, fmt.Errorf("spec.ingress.%w", err)
	}
	options.IsLibrary = true

	f := &Fleet{options: options, mode: c.Mode, served: make(map[model.Object]revision, len(objects))}
	outcomes := checkpoint.Artifact{Descriptor: checkpoint.Descriptor{RuntimePath: plan.OutcomesPath}, Content: c.Outcomes}
	f.owners = routes.OwnersOf(&checkpoint.Output{Artifacts: []checkpoint.Artifact{outcomes}})
	f.owners.Stay = true
	for _, o := range objects {
		if o.Object.Kind == model.KindIngress && o.Digest != "" {
			f.served[o.Object.Clone()] = revision{uid: strings.Clone(o.UID), digest: strings.Clone(o.Digest)}
		}
	}
	return f, nil
}

// Serves reports whether the fleet has the class of the Ingress, and watches its namespace.
func (f *Fleet) Serves(r Request) bool {
	watched := f.options.Watch.Namespaces
	isWatched := len(watched) == 0 || slices.Contains(watched, v1alpha1.NamespaceName(r.Ingress.Namespace))
	return isWatched && f.options.ServesIngresses() && parse.HasClass(r.Ingress, f.options.Classes(), r.Classes)
}

// Check returns the findings for an Ingress, worst first. It returns none unless the fleet serves it, so an Ingress of
// another controller or another fleet passes in silence. An Ingress above MaxBytes or MaxPaths is not checked.
func (f *Fleet) Check(r Request) []Finding {
	if !f.Serves(r) {
		return nil
	}
	if err := checkSize(r.Ingress); err != nil {
		return []Finding{NotChecked(r.Ingress, err.Error())}
	}

	decider := &routes.Decider{Options: f.options, Mode: f.mode}
	edit := decider.Parse(r.Ingress)
	in := &routes.Input{Objects: routes.Objects{Classes: r.Classes, Ingresses: []*networkingv1.Ingress{r.Ingress}}, Owners: f.owners}
	if err := addStandIns(in, edit, &f.options); err != nil {
		return []Finding{NotChecked(r.Ingress, err.Error())}
	}

	// 1. Find out whether the change is held. Nothing of it is served then.
	changes := routes.Changes{Changed: sets.New(edit.Object)}
	knowsServed := f.isServed(r.Old)
	if knowsServed {
		changes.Before.Ingresses = []*networkingv1.Ingress{r.Old}
	}

	capacity := admit.Capacity{StoredBytes: admit.DefaultStoredBytes, IsLarge: decider.IsLarge()}
	if refused := decider.Admit(in, changes, capacity); len(refused) > 0 {
		return []Finding{heldFinding(refused[0].Problems[0])}
	}

	// 2. Find out what is served. A typo may still be held, if the fleet serves a revision that the request does not have.
	_, hasRevision := f.served[edit.Object]
	mayBeHeld := hasRevision && r.Old != nil && !knowsServed && edit.Typo != nil
	var findings []Finding
	for _, p := range decider.Decide(in).Problems {
		if p.Object != edit.Object || !isWorthWarning(p) {
			continue
		}
		if mayBeHeld && p.Reason == model.ReasonAnnotationInvalid {
			p = withPrefix("unless the fleet holds this edit, ", p)
		}

		findings = append(findings, findingOf(p))
	}
	return worstFirst(findings)
}

// isServed reports whether the checkpoint has this revision, which may be nil. One that is too large to parse counts as unknown.
func (f *Fleet) isServed(i *networkingv1.Ingress) bool {
	return i != nil && checkSize(i) == nil && f.served[parse.ObjectOf(i)] == revision{uid: string(i.UID), digest: parse.Digest(i)}
}

// isWorthWarning is false for a note, and for a problem that the real Secrets or other objects may not have.
func isWorthWarning(p model.Problem) bool {
	isNote := p.Effect == model.Served && !p.IsTypo
	concernsCertificate := p.Reason == model.ReasonCertificateInvalid || p.Reason == model.ReasonSecretNotFound
	return !isNote && !concernsCertificate && !p.DependsOnOthers
}
