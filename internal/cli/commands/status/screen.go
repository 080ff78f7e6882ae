package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// row is one labeled line of the status screen.
type row struct{ Label, Text string }

// verdictRow shows one condition. Status is Pending instead of False while a checkpoint is being written.
type verdictRow struct{ Type, Status, Detail string }

// screen presents one DeploymentIntent, for a terminal or the HTML report.
//
// In a terminal, the Verdicts are followed by the Rows:
//
//	Rendering    False for 2m (TemplateInvalid)
//	why          TemplateInvalid: ...
//	do           Fix the template.
//	proxies      2 of 2 ready
type screen struct {
	Verdicts []verdictRow
	// Rows has the problems first, and then the facts.
	Rows []row
	// NotServed counts the objects that are not Served. It is empty if none is known.
	NotServed string

	permitted map[source.Permission]bool
	kubectl   display.Kubectl
	intent    *views.DeploymentIntent
	// checkpoint matches the intent. It may be nil.
	checkpoint *views.RetainedCheckpoint
	// now is the time that the view describes. It is zero if that is unknown.
	now time.Time
	// messages are the problems that have been added, so that none is repeated.
	messages []string
	// commands are the suggested commands, whose permissions reviewAdvice checks.
	commands []source.Command
}

var shownConditions = []string{views.ConditionReady, views.ConditionRendering, views.ConditionServing, views.ConditionRecoverable}

func newScreen(status *Status, intent *views.DeploymentIntent) *screen {
	r := status.Report
	s := &screen{permitted: status.permitted, kubectl: status.kubectl, intent: intent, now: r.Input.TimeOf(intent.Namespace)}
	for _, c := range r.CheckpointsOf(intent) {
		if c.Name == intent.Status.Checkpoint {
			s.checkpoint = c
		}
	}

	s.addUnreachableFleet()
	for _, conditionType := range shownConditions {
		s.addCondition(intentCondition(intent, conditionType))
	}

	s.addPin()
	s.addRollbackAdvice(r.CheckpointsOf(intent))
	s.addCanary()
	for _, w := range intent.Status.Warnings {
		if s.onlyAddsOverride(w.Message) || s.repeatsHeld(w.Message) {
			continue
		}

		s.addProblem("warning", w.Reason, w.Message)
		if w.Reason == string(fleetstatus.ReasonPinIgnored) {
			s.suggest(pinCommand(intent, "resume", "remove the pin"))
		}
	}

	s.addHeld()
	s.addWaiting()
	s.addRehearsal()
	s.addNotServed(status)
	s.addFacts()
	s.addCertificates()
	s.addProxies()
	if intent.Status.Controller == views.ControllerHAPTIC {
		s.add("note", "Pods and HAProxy were not asked. HAPTIC can still refuse a recovery. It reports that, and render failures, only in events, which expire.")
	}
	if !r.Input.Live && !s.now.IsZero() {
		s.add("as of", "%s, the newest timestamp in the input", s.now.UTC().Format(screenTime))
	}
	return s
}

// add adds a row, unless the screen already has it.
func (s *screen) add(label, format string, args ...any) {
	if r := (row{label, fmt.Sprintf(format, args...)}); !slices.Contains(s.Rows, r) {
		s.Rows = append(s.Rows, r)
	}
}

// suggest adds each command that the user may run. For the others, it says what to ask an administrator for.
func (s *screen) suggest(commands ...source.Command) {
	for _, c := range commands {
		if !isSafe(c) {
			continue
		}

		s.commands = append(s.commands, c)
		if s.permitted[c.Needs] {
			s.add(display.CommandLabel, "%s", s.kubectl.Command(c.Args...))
		} else {
			s.add("ask", "An administrator can %s.", c.Purpose)
		}
	}
}

// lasting returns a suffix such as " for 2m", or "" if a time is unknown.
func (s *screen) lasting(start metav1.Time) string {
	if s.now.IsZero() || start.IsZero() {
		return ""
	}
	return " for " + duration.HumanDuration(max(0, s.now.Sub(start.Time)))
}

// addUnreachableFleet says why the controller reaches no proxy. That comes first, because it causes the other problems.
func (s *screen) addUnreachableFleet() {
	c := intentCondition(s.intent, views.ConditionRecoverable)
	if c.Status == metav1.ConditionUnknown && c.Reason == string(fleetstatus.ReasonPodUnreachable) {
		s.addProblem("why", c.Reason, c.Message)
		s.add("do", "If the error is about a certificate, check that the fleet's issuer runs. Otherwise check the proxies' nodes, and the network from the controllers to them.")
	}
}

func (s *screen) addCondition(c metav1.Condition) {
	verdict := verdictRow{Type: c.Type, Status: string(c.Status)}
	if c.Status == metav1.ConditionTrue {
		s.Verdicts = append(s.Verdicts, verdict)
		return
	}

	switch {
	case c.Reason == string(fleetstatus.ReasonPinned): // addPin explains it
		verdict.Detail = s.lasting(c.LastTransitionTime) + " (" + c.Reason + ")"
	case isNotReported(c):
		verdict.Detail = " (" + c.Reason + ")"
	case isPending(s.intent, c):
		verdict.Status = string(views.IntentPending)
		verdict.Detail = " (the newest checkpoint is being written)"
	default:
		verdict.Detail = s.lasting(c.LastTransitionTime) + " (" + c.Reason + ")"
		s.addProblem("why", c.Reason, c.Message)
		if c.Type == views.ConditionRecoverable { // the other messages can quote a tenant's input, so commands in them are not trusted
			s.suggest(podCommandsIn(s.intent.Namespace, c.Message)...)
		}
	}

	s.Verdicts = append(s.Verdicts, verdict)
}

// addProblem adds a message with its remedy, unless an earlier message contains it.
func (s *screen) addProblem(label, reason, message string) {
	if s.hasShown(message) {
		return
	}

	s.messages = append(s.messages, message)
	s.add(label, "%s: %s", reason, strings.TrimPrefix(withoutCommands(message), reason+": "))
	cause := checkpoint.Reason(reason)
	if cause == fleetstatus.ReasonNotVerified && s.checkpoint != nil {
		cause = checkpoint.Reason(source.ConditionOf(s.checkpoint, views.ConditionVerified).Reason)
	}
	if remedy := remedyFor(cause, s.intent.Status.Canary); remedy != "" {
		s.add("do", "%s", remedy)
	}
}

// onlyAddsOverride reports whether a message repeats a problem in order to offer the override, which addCanary has done.
func (s *screen) onlyAddsOverride(message string) bool {
	repeats := slices.ContainsFunc(s.messages, func(shown string) bool { return shown != "" && strings.HasPrefix(message, shown) })
	return repeats && safeArgument.MatchString(s.intent.Status.Override) && strings.Contains(message, s.intent.Status.Override)
}

func (s *screen) hasShown(message string) bool {
	return slices.ContainsFunc(s.messages, func(shown string) bool { return quotes(shown, message) })
}

// quotes reports whether message contains another, non-empty message.
func quotes(message, other string) bool { return other != "" && strings.Contains(message, other) }

func (s *screen) addPin() {
	pin := s.intent.Status.Pin
	if pin == nil {
		return
	}

	target := source.DescribePin(pin.Value, s.intent)
	s.add("pinned", "to %s (%s). Changes, revocations and renewals wait until the fleet is resumed.", target, pin.State)
	if pin.Reason != "" {
		s.add("reason", "%s", pin.Reason)
	}
	if pin.Message != "" && !s.hasShown(pin.Message) {
		s.add("why", "%s", pin.Message)
	}

	for _, line := range source.ExpiringCertificates(s.intent.Status.Certificates, s.now) {
		s.add("expiry", "%s", line)
	}

	s.suggest(pinCommand(s.intent, "resume", "resume the fleet once the cause is repaired"))
}

// addRollbackAdvice suggests a rollback if new pods can get an output neither from a render nor from the intent's checkpoint.
func (s *screen) addRollbackAdvice(checkpoints []*views.RetainedCheckpoint) {
	isUsable := func(c *views.RetainedCheckpoint) bool {
		return c != nil && c.Status.Position != views.PositionUnpromoted && c.Status.State != views.CheckpointDamaged
	}
	isStuck := !isUsable(s.checkpoint) && !s.reliesOnDelta() &&
		intentCondition(s.intent, views.ConditionRendering).Status == metav1.ConditionFalse
	if isStuck && s.intent.Status.Controller == views.ControllerHoldfast && slices.ContainsFunc(checkpoints, isUsable) {
		s.add("rollback", "Outside strict mode, returning to an earlier checkpoint lets new proxies start.")
		s.suggest(pinCommand(s.intent, "rollback", "roll the fleet back"))
	}
}

func (s *screen) reliesOnDelta() bool {
	return intentCondition(s.intent, views.ConditionRecoverable).Reason == string(fleetstatus.ReasonDeltaStored)
}

// addCanary adds the canary of the newest template, and the override of a refusal by the canary or the removal check.
func (s *screen) addCanary() {
	status := &s.intent.Status

	// A rejected canary stays on record until the next one starts, even if the template has changed.
	if c := status.Canary; c != nil && c.Generation == s.intent.Generation && !s.hasShown(c.Message) {
		s.add("canary", "%s: %s", c.State, c.Message)
	}
	if status.IgnoreTraffic {
		s.add("canary", "spec.rollout.ignoreTraffic is set, so a template that locks visitors out would reach all proxies.")
	}
	if safeArgument.MatchString(status.Override) {
		s.add("override", "The refused change can be forced onto all proxies, at the risk of an outage.")
		s.suggest(overrideCommand(s.intent))
	}
}

// listedHeld returns the held changes that get a line.
func (s *screen) listedHeld() []views.HeldChange {
	return s.intent.Status.Held[:min(len(s.intent.Status.Held), maxListedNames)]
}

// errorOf returns what the warning about held changes says about one of them, or "". It quotes only the first one's error.
func errorOf(h views.HeldChange, warning string) string {
	_, text, _ := strings.Cut(warning, fmt.Sprintf(". %s: ", h.Input))
	return text
}

// repeatsHeld reports whether addHeld prints everything that a warning says.
func (s *screen) repeatsHeld(warning string) bool {
	return slices.ContainsFunc(s.listedHeld(), func(h views.HeldChange) bool { return errorOf(h, warning) != "" })
}

func (s *screen) addHeld() {
	held := s.intent.Status.Held
	listed := s.listedHeld()
	for _, h := range listed {
		effect := "it is omitted"
		if h.EarlierRevision {
			effect = "an earlier revision is used"
		}

		quoting := slices.IndexFunc(s.intent.Status.Warnings, func(w views.Warning) bool { return errorOf(h, w.Message) != "" })
		if quoting >= 0 {
			effect += ": " + withoutCommands(errorOf(h, s.intent.Status.Warnings[quoting].Message))
		} else if string(h.Reason) == string(model.ReasonWouldBreakPath) {
			effect += ", and its ServedRoute names the mistake"
		}

		s.add("held", "%s%s (%s); %s", h.Input, s.lasting(h.Since), h.Reason, effect)
	}

	if more := len(held) - len(listed) + int(s.intent.Status.OmittedHeld); more > 0 {
		s.add("held", "%s", textutil.AndMore(more))
	}
	if slices.ContainsFunc(held, func(h views.HeldChange) bool { return h.Input.Type != views.InputTemplate }) {
		s.suggest(heldEventsCommand)
	}
}

func (s *screen) addWaiting() {
	waiting := s.intent.Status.Waiting
	listed := waiting[:min(len(waiting), maxListedNames)]
	for _, name := range listed {
		s.add("waiting", "%s has not taken effect", name)
	}
	if more := len(waiting) - len(listed) + int(s.intent.Status.OmittedWaiting); more > 0 {
		s.add("waiting", "%s", textutil.AndMore(more))
	}
}

// addRehearsal adds the limitations of a recovery that would succeed.
func (s *screen) addRehearsal() {
	rehearsed := intentCondition(s.intent, views.ConditionRehearsed)
	if recoverable := intentCondition(s.intent, views.ConditionRecoverable); recoverable.Status == metav1.ConditionTrue {
		for _, message := range []string{recoverable.Message, rehearsed.Message} {
			if _, caveats, found := strings.Cut(message, inventory.CaveatSeparator); found {
				s.add("recovery", "possible, but %s", withoutCommands(caveats))
				s.suggest(podCommandsIn(s.intent.Namespace, caveats)...)
			}
		}
	}
	if rehearsed.Reason == string(fleetstatus.ReasonHAProxyDiffers) {
		versions, _, _ := strings.Cut(rehearsed.Message, inventory.CaveatSeparator)
		s.add("haproxy", "%s", versions)
	}

	var ignored []string
	for _, pod := range s.intent.Status.IgnoredPods {
		ignored = append(ignored, fmt.Sprintf("%s (%s)", pod.Name, pod.Message))
	}

	if len(ignored) > 0 {
		s.add("ignored", "%s", textutil.PartialList(ignored, maxListedNames, len(ignored)+int(s.intent.Status.OmittedIgnoredPods)))
	}
}

var sourceTexts = map[views.OutputSource]string{
	views.SourceFreshRender:  "a fresh render",
	views.SourceProvenInputs: "the last known good inputs",
	views.SourceLastOutput:   "the leader's last configuration",
	views.SourceCheckpoint:   "the checkpoint",
}

func (s *screen) addFacts() {
	status := &s.intent.Status
	if status.StartFrom != "" {
		s.add("new pods", "start from %s", cmp.Or(sourceTexts[status.StartFrom], string(status.StartFrom)))
	}
	if status.Leader != "" {
		s.add("leader", "%s", fencing.PodOf(status.Leader))
	}
	if s.reliesOnDelta() {
		s.add("retained", "an earlier checkpoint and a stored difference, until the newest checkpoint is stored")
	} else if c := s.checkpoint; c != nil {
		verified := ""
		if source.ConditionOf(c, views.ConditionVerified).Status == metav1.ConditionTrue {
			verified = ", verified"
		}

		s.add("retained", "checkpoint %s from %s%s", c.Name, c.CreationTimestamp.UTC().Format(screenTime), verified)
	}
	if r := status.Routing; r != nil {
		// Prefer the checkpoint's route count. The leader's count can be 15 seconds old, and omits handwritten backends.
		routes := r.Routes
		if c := s.checkpoint; c != nil {
			routes = cmp.Or(c.Status.Routes, routes)
		}

		s.add("routing", "routes: %d, backends: %d, without endpoints: %d", routes, r.Backends, r.BackendsWithoutEndpoints)
	}
}

func (s *screen) addCertificates() {
	certificates := s.intent.Status.Certificates
	if certificates == nil || certificates.Count == 0 {
		return
	}

	text := fmt.Sprintf("certificates: %d", certificates.Count)
	if certificates.Unreadable > 0 {
		text += fmt.Sprintf(", unreadable: %d", certificates.Unreadable)
	}
	if len(certificates.ExpiringFirst) > 0 {
		first := certificates.ExpiringFirst[0]
		name := first.Path
		if len(first.Names) > 0 {
			name = first.Names[0]
		}

		text += fmt.Sprintf(", first expiry: %s (%s)", first.NotAfter.UTC().Format(screenTime), name)
	}

	s.add("tls", "%s", text)
}

func (s *screen) addProxies() {
	proxies := s.intent.Status.Proxies
	if proxies == nil {
		return
	}

	var notReady []string
	recovered := 0
	for _, p := range proxies.Pods {
		if p.Ready && p.Recovered {
			recovered++
		}
		if !p.Ready && !p.Terminating {
			notReady = append(notReady, p.Name)
		}
	}

	text := fmt.Sprintf("%d of %d ready", proxies.Ready, proxies.Total)
	if recovered > 0 && proxies.OmittedPods > 0 {
		text += fmt.Sprintf(", at least %d of them started from the checkpoint", recovered)
	} else if recovered > 0 {
		text += fmt.Sprintf(", %d of them started from the checkpoint", recovered)
	}
	if len(notReady) > 0 {
		text += "; not ready: " + textutil.PartialList(notReady, maxListedNames, int(proxies.Total-proxies.Ready))
	}

	s.add("proxies", "%s", text)

	for _, p := range firstWithEachError(proxies.Pods, func(p views.Proxy) string { return p.StartError }) {
		s.add("stuck", "%s: %s", p.Name, p.StartError)
		s.suggest(describeCommand(s.intent.Namespace, "pod", p.Name))
	}

	for _, p := range firstWithEachError(proxies.Pods, func(p views.Proxy) string { return p.ApplyError }) {
		s.add("failing", "%s: %s", p.Name, p.ApplyError)
		s.suggest(logsCommand(s.intent.Namespace, p.Name))
	}
}

// firstWithEachError returns up to maxListedNames pods that have different errors.
func firstWithEachError(pods []views.Proxy, errorOf func(views.Proxy) string) []views.Proxy {
	var found []views.Proxy
	seen := map[string]bool{"": true} // skips the pods without an error
	for _, p := range pods {
		if !seen[errorOf(p)] && !p.Terminating && len(found) < maxListedNames {
			seen[errorOf(p)] = true
			found = append(found, p)
		}
	}
	return found
}

// screenTime is the layout of timestamps. The time must be in UTC.
const screenTime = "2006-01-02 15:04Z"

const (
	// maxMessageRunes limits a row to about six lines, and
	// maxListedNames the names in a list, so that the status fits on one screen.
	maxMessageRunes = 360
	maxListedNames  = 3
)

// abbreviate cuts a message to maxMessageRunes. It removes the middle, because errors tend to end with
// their cause or with a suggestion.
func abbreviate(message string) string {
	const half = maxMessageRunes / 2
	if runes := []rune(message); len(runes) > maxMessageRunes {
		return string(runes[:half]) + " … " + string(runes[len(runes)-half:])
	}
	return message
}
