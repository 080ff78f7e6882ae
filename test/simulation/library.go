package simulation

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// release names a release of the controllers, and its stand-in for the built-in template.
type release string

const (
	firstRelease  release = "first"
	secondRelease release = "second"
	// harmfulRelease has a built-in template whose outputs fail the probe.
	harmfulRelease release = "harmful"
)

// usesLibrary reports whether the template of the schedule with this seed has spec.ingress. The divisor is
// independent of those of the other shares.
func usesLibrary(seed uint64) bool { return seed%11 >= 8 }

// The CRD allows no main template and no values beside spec.ingress, so the stand-in for the built-in template reads them from these snippets.
const (
	mainSnippet   = "main"
	valuesSnippet = "values"
)

// asTyped returns the spec that release.expand turns into the given custom template.
func asTyped(spec v1alpha1.HAProxyTemplateConfigSpec) v1alpha1.HAProxyTemplateConfigSpec {
	spec.Ingress = &v1alpha1.IngressConfig{}
	spec.TemplateSnippets = map[string]v1alpha1.Template{mainSnippet: spec.HAProxyConfig}
	if values := spec.TemplatingSettings.ExtraContext; values != nil {
		spec.TemplateSnippets[valuesSnippet] = v1alpha1.Template{Template: string(values.Raw)}
	}
	spec.HAProxyConfig = v1alpha1.Template{}
	spec.TemplatingSettings.ExtraContext = nil
	return spec
}

// expand reverses asTyped, and adds a line that names the release.
func (r release) expand(spec *v1alpha1.HAProxyTemplateConfigSpec, _ string) (*v1alpha1.HAProxyTemplateConfigSpec, error) {
	if spec.Ingress == nil {
		return spec, nil
	}
	out := spec.DeepCopy()
	out.HAProxyConfig.Template = fmt.Sprintf("%s\nuserlist %s\n", spec.TemplateSnippets[mainSnippet].Template, r)
	if values, found := spec.TemplateSnippets[valuesSnippet]; found {
		out.TemplatingSettings.ExtraContext = &runtime.RawExtension{Raw: []byte(values.Template)}
	}
	out.TemplateSnippets = nil
	return out, nil
}

// templateHash returns the reference that an intent of the current release has to the newest template.
func (w *world) templateHash() string {
	expanded, err := w.release.expand(w.spec, namespace)
	w.must(err)
	spec, _ := inputstore.RenderSpec(w.spec)
	return inputstore.NewTemplate(spec, library.Digest(expanded), string(w.release)).Hash
}

func libraryFaults() []fault {
	releases := oneOf(string(firstRelease), string(secondRelease), string(harmfulRelease))
	return []fault{
		// Only the controllers that start later get the release, so leaders can alternate.
		{name: "change release", weight: 20, subjects: releases, inject: func(s *schedule, name string) error {
			s.release = release(name)
			return nil
		}},
		// The following decisions hit the test of the built-in template.
		{name: "roll out release", weight: 30, subjects: releases, inject: func(s *schedule, name string) error {
			s.rollOut(release(name))
			return nil
		}},
	}
}

// rollOut replaces all controllers, and returns when a new one has claimed the retained-state Lease.
func (s *schedule) rollOut(next release) {
	s.note("    the release is now %s", next)
	before := s.leases.intent().Claim
	s.restartControllers(func() { s.release = next })
	s.settleUntil(func() bool { return s.leases.intent().Claim != before })
}

// finishRollout leaves only controllers of one harmless release running.
func (s *schedule) finishRollout() {
	if s.release == harmfulRelease {
		s.release = firstRelease
	}
	if slices.ContainsFunc(s.running(), func(p *process) bool { return p.release != s.release }) {
		s.rollOut(s.release)
	}
}

// testUpgrade rolls out a random release, whose first leader crashes at a random step.
func (s *schedule) testUpgrade() bool {
	next := []release{firstRelease, secondRelease, harmfulRelease}[s.livenessRNG.IntN(3)]
	return s.runUpgrade(next, s.livenessRNG.IntN(maxChangeDeliveries))
}

// runUpgrade gives a healthy fleet another release, and replaces its controllers again after the given number of deliveries.
// A harmful built-in template must be rejected while new pods still start, and the previous release must repair the fleet.
func (s *schedule) runUpgrade(next release, deliveries int) bool {
	if !s.repair() || s.strict {
		return len(s.currentViolations()) == 0
	}
	s.note("upgrade")
	previous := s.release
	served := s.leases.intent().PlanID
	s.rollOut(next)
	s.crashLeaderAfter(deliveries)
	if next != harmfulRelease {
		return s.rest()
	}
	isRejected := s.converge(func() string {
		if !s.newestIsRejected() || !s.reportsBlocked() {
			return "the harmful library is not reported as rejected"
		}
		return s.podNotRunning(served)
	})
	if !isRejected {
		return false
	}
	s.rollOut(previous)
	return s.rest()
}

// libraryChecker checks that a new built-in template becomes the intent only after a canary. By invariant 2, it reaches no
// second pod before that.
type libraryChecker struct {
	noopChecker
	w      *world
	intent fencing.Intent
	// intended has rendered the intended output. It is empty if that is unknown.
	intended release
	// proven has rendered the last output that a pod has loaded outside a canary.
	proven release
	// passed has the processes whose canary a pod has committed since the intended built-in template last changed.
	passed []string
}

func (c *libraryChecker) onChange(change fakeapi.Change) {
	if change.Name != retainedName {
		return
	}
	before := c.intent
	c.intent = c.w.leases.intent()
	if c.intent.PlanID == before.PlanID {
		return
	}
	previous := c.intended
	p := c.w.process(change.Client)
	isRendered := p != nil && c.intent.Claim == before.Claim && !isRollback(before, c.intent)
	if !isRendered {
		c.readIntended()
		return
	}
	c.intended = p.release
	if previous == "" || previous == p.release {
		return
	}
	c.w.counter.Upgrades++
	isRevert := c.w.isUnloadable(before.PlanID) && p.release == c.proven
	maySkip := p.sawStrictMode || p.sawNothingServed || c.w.restored
	if !slices.Contains(c.passed, p.name) && !isRevert && !maySkip {
		c.w.violate(invariantLibrary, "%s replaced library %s by %s without a canary", p.name, previous, p.release)
	}
	c.passed = nil
}

func (c *libraryChecker) readIntended() {
	c.intended = ""
	if o := c.w.output(c.intent.PlanID); o != nil {
		c.intended = o.release
	}
}

func (c *libraryChecker) onRestore() {
	c.intent = c.w.leases.intent()
	c.readIntended()
}

func (c *libraryChecker) onLoad(l load) {
	if l.canary {
		c.passed = append(c.passed, l.process)
	} else {
		c.proven = c.w.output(l.plan).release
	}
}
