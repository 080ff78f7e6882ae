package routefeed

import (
	"bytes"
	"encoding/json"
	"errors"
	"sync"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/precheck"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// This file gives package precheck the fleets' settings and checkpoints, for the webhook.

const askOperator = "if this lasts, ask the fleet's operator to run kubectl retained status"

// These errors say why an Ingress is not checked. Tenants see them.
var (
	errNoCheckpoint    = errors.New("its fleet has no current checkpoint that holdfast-apiserver can read; " + askOperator)
	errUnknownSettings = errors.New("the settings that its fleet runs are unknown; " + askOperator)
	errOtherRelease    = errors.New("its fleet runs another release than holdfast-apiserver; try again after the upgrade")
	errUnknownClasses  = errors.New("holdfast-apiserver cannot watch IngressClasses; set spec.ingressClassName to a fleet's class")
)

// prechecker holds what a fleet needs to check Ingresses. Feed.mu guards it.
type prechecker struct {
	// accepted is the last revision of the template that the leader has validated, or nil if that is unknown.
	accepted *inventory.Template
	// prepare returns the precheck.Fleet for accepted and preparedFor. Its first call does the work, without the lock.
	prepare     func() (*precheck.Fleet, error)
	preparedFor *views.RetainedCheckpoint
}

// observe follows the template. While an edit is being tested or is rejected, the fleet keeps the earlier settings.
func (p *prechecker) observe(t *inventory.Template) {
	if t == nil || (p.accepted != nil && p.accepted.UID != t.UID) {
		*p = prechecker{}
	}
	if t == nil {
		return
	}

	validated := meta.FindStatusCondition(t.Conditions, v1alpha1.ConditionValidated)
	switch {
	case validated == nil || validated.Status != metav1.ConditionTrue:
	case p.accepted != nil && p.accepted.Generation == validated.ObservedGeneration:
	case t.Generation == validated.ObservedGeneration:
		*p = prechecker{accepted: t}
	default:
		*p = prechecker{} // the accepted revision was edited again before this feed saw it
	}
}

// Precheck returns what the author of an Ingress should know before it is stored. old is nil for a new Ingress. It makes
// no request, and holds the lock only to choose the fleets, so it does not slow the views.
func (f *Feed) Precheck(edit, old *networkingv1.Ingress) []precheck.Finding {
	request := precheck.Request{Ingress: edit, Old: old}
	fleets, findings := f.chooseFleets(&request)

	for _, prepare := range fleets {
		prepared, err := prepare()
		switch {
		case errors.Is(err, precheck.ErrCustomTemplate):
			findings = append(findings, precheck.NotChecked(edit, err.Error()))
		case err != nil || !prepared.Serves(request): // the checkpoint can be older than an edit of the classes
			findings = append(findings, precheck.NotChecked(edit, errUnknownSettings.Error()))
		default:
			findings = append(findings, prepared.Check(request)...)
		}
	}
	return findings
}

// chooseFleets sets r.Classes. It returns the fleets that can check the Ingress, and the findings that need no check.
func (f *Feed) chooseFleets(r *precheck.Request) (fleets []func() (*precheck.Fleet, error), findings []precheck.Finding) {
	ingress := &watchedObject{class: parse.ClassOf(r.Ingress)}
	f.mu.Lock()
	defer f.mu.Unlock()
	r.Classes = f.ingressClasses()

	var others viewFleets
	var isServed bool
	for _, fl := range f.fleets {
		switch {
		case !fl.mayReportOn(r.Ingress.Namespace):
		case !f.selects(fl, model.KindIngress, ingress):
			others.anyUnread = others.anyUnread || fl.unread
		case !fl.watches(r.Ingress.Namespace):
			others.anyIgnoresNamespace = true
		default:
			isServed = true
			findings = append(findings, fl.frozenFindings(r.Ingress)...)
			if err := fl.whyUnchecked(); err != nil {
				findings = append(findings, precheck.NotChecked(r.Ingress, err.Error()))
			} else {
				fleets = append(fleets, fl.preparer())
			}
		}
	}

	if !isServed {
		findings = f.findingsWithoutFleet(r, others)
	}
	return fleets, findings
}

// ingressClasses returns the classes with the fields that precheck reads. The caller must hold f.mu.
func (f *Feed) ingressClasses() (classes []*networkingv1.IngressClass) {
	for _, o := range f.classes.objects {
		class := &networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: o.Name}}
		if o.isDefault {
			class.Annotations = map[string]string{networkingv1.AnnotationIsDefaultIngressClass: "true"}
		}

		classes = append(classes, class)
	}
	return classes
}

// findingsWithoutFleet judges an Ingress that no known fleet serves. One of another controller gets no finding, even if
// a fleet serves its class in other namespaces, as during a migration. The caller must hold f.mu.
func (f *Feed) findingsWithoutFleet(r *precheck.Request, fleets viewFleets) []precheck.Finding {
	var ownClasses []string
	for _, class := range f.classes.objects {
		if !class.isForeign {
			ownClasses = append(ownClasses, class.Name)
		}
	}

	hasOwnClass := parse.ClassOf(r.Ingress).IsAmong(ownClasses, f.isDefaultClass)
	switch {
	case f.classes.err != nil:
		return []precheck.Finding{precheck.NotChecked(r.Ingress, errUnknownClasses.Error())}
	case fleets.anyUnread:
		return []precheck.Finding{precheck.NotChecked(r.Ingress, errNoCheckpoint.Error())}
	case hasOwnClass && fleets.anyIgnoresNamespace:
		const text = "no fleet of its class watches this namespace; ask the operator to add it to spec.ingress.watch.namespaces"
		return []precheck.Finding{findingAbout(r.Ingress, precheck.KindUnknownClass, text)}
	case hasOwnClass:
		const cause = "no fleet of its class has a readable checkpoint and may report on this namespace; ask the operator to check the fleet and --route-fleets"
		return []precheck.Finding{precheck.NotChecked(r.Ingress, cause)}
	}
	return precheck.CheckClass(*r)
}

// frozenFindings warns that the fleet deploys no change. The gate still passes, because the Ingress is not at fault.
func (fl *fleet) frozenFindings(i *networkingv1.Ingress) []precheck.Finding {
	var text string
	switch {
	case fl.stale:
		return nil
	case fl.live.Pinned:
		text = "this change will wait, because the fleet is pinned to a checkpoint; ask the fleet's operator to run kubectl retained resume"
	case fl.live.Report != nil && fl.live.Report.Rendering.IsFalse():
		text = "this change will wait, because the fleet does not deploy changes; " + askOperator
	default:
		return nil
	}
	return []precheck.Finding{findingAbout(i, precheck.KindDiffers, text)}
}

func findingAbout(i *networkingv1.Ingress, kind precheck.Kind, text string) precheck.Finding {
	return precheck.Finding{Kind: kind, Text: parse.ObjectOf(i).String() + ": " + text}
}

// whyUnchecked returns an error unless this program has the rules, the settings and the host owners of the fleet.
func (fl *fleet) whyUnchecked() error {
	template := fl.observed.Template
	switch {
	case fl.live.UnverifiedReason != "":
		return errNoCheckpoint
	case fl.prechecker.accepted == nil:
		return errUnknownSettings
	case fl.prechecker.accepted.Settings == "":
		return precheck.ErrCustomTemplate
	case template.Release != fencing.ReleaseOf(version.Get()):
		return errOtherRelease
	}
	return nil
}

// preparer returns prechecker.prepare for the loaded checkpoint. The caller must hold Feed.mu.
func (fl *fleet) preparer() func() (*precheck.Fleet, error) {
	p := &fl.prechecker
	if p.preparedFor == fl.loaded {
		return p.prepare
	}

	config := precheck.Config{Namespace: fl.Namespace, Mode: p.accepted.Mode}
	var outcomes [][]byte
	for _, part := range inventory.PartsOf(fl.loaded, plan.OutcomesPath) {
		outcomes = append(outcomes, fl.files[part.Checksum])
	}

	settings := p.accepted.Settings
	p.preparedFor = fl.loaded
	p.prepare = sync.OnceValues(func() (*precheck.Fleet, error) {
		if err := json.Unmarshal([]byte(settings), &config.Settings); err != nil {
			return nil, err
		}

		config.Outcomes = bytes.Join(outcomes, nil)
		return precheck.NewFleet(config)
	})
	return p.prepare
}
