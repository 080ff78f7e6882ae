package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/selection"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// ScreenFormats are the output formats of a status or history.
var ScreenFormats = []string{"table", "json"}

// screenWidth is the column at which text is wrapped.
const screenWidth = 80

// Print prints the status in one of ScreenFormats.
func (s *Status) Print(out io.Writer, format string) error {
	if format == "json" {
		return printJSON(out, s)
	}
	var text strings.Builder
	if len(s.Templates) == 0 {
		text.WriteString(s.report.noTemplateText() + "\n")
		if len(s.report.otherTemplates) > 0 {
			wrap(&text, "there is", printable(strings.Join(s.report.otherTemplates, ", ")))
		}
	}
	short := s.report.terminalText()
	for i := range s.Templates {
		t := &s.Templates[i]
		fmt.Fprintf(&text, "%s/%s\n  serving current configuration: %s\n  replacement pods start: %s\n",
			printable(t.Namespace), printable(t.Template), t.servingHeadline(), t.headline())
		for _, r := range t.rows(s.report.input.now) {
			if r.Label != commandLabel {
				r.Text = short(r.Text)
			}
			wrap(&text, r.Label, r.Text)
		}
	}
	for _, n := range withoutDeltaNotes(s.report.Notices) {
		if n.Reason != checkpoint.ReasonNothingFound { // already covered by the message above
			wrap(&text, strings.ToLower(string(n.State)), short(string(n.Reason)+": "+n.Message))
		}
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// noTemplateText explains a status that has no templates.
func (r *Report) noTemplateText() string {
	switch {
	case r.templatesUnknown:
		return "Whether replacement pods start is UNKNOWN: no template is visible to you."
	case len(r.Checkpoints) > 0:
		return "Checkpoints exist, but no HAProxyTemplateConfig was found for them."
	}
	return "No HAProxyTemplateConfig was found, so nothing is retained."
}

// screenTime is the layout of timestamps. The time must be in UTC.
const screenTime = "2006-01-02 15:04Z"

// commandLabel marks a row that holds a command. It is not wrapped, so that it can be pasted.
const commandLabel = "run"

const (
	// maxMessageRunes limits a message from the template's status to five lines, and
	// maxListedNames the names in a list, so that the status fits on one screen.
	maxMessageRunes = 300
	maxListedNames  = 3
)

// row is one labeled line of the status screen.
type row struct{ Label, Text string }

// screen collects the rows of one template.
type screen struct {
	namespace string
	// now is zero if the cluster's time is unknown.
	now  time.Time
	rows []row
}

func (s *screen) add(label, format string, args ...any) {
	s.rows = append(s.rows, row{label, fmt.Sprintf(format, args...)})
}

// since describes when a state began and, if the cluster's time is known, how long it has lasted.
func (s *screen) since(start time.Time) string {
	text := "since " + start.UTC().Format(screenTime)
	if s.now.IsZero() {
		return text
	}
	return "for " + duration.HumanDuration(s.now.Sub(start)) + ", " + text
}

// shellSafe matches a command without shell syntax. Names that come from a file can contain some.
var shellSafe = regexp.MustCompile(`^[\w ./=,-]+$`)

// run adds a command, unless it is already on the screen or is not safe to paste.
func (s *screen) run(command string) {
	if r := (row{commandLabel, command}); shellSafe.MatchString(command) && !slices.Contains(s.rows, r) {
		s.rows = append(s.rows, r)
	}
}

// kubectl adds a kubectl command for the template's namespace.
func (s *screen) kubectl(verb string, args ...string) {
	s.run(strings.Join(append([]string{"kubectl", verb, "-n", s.namespace}, args...), " "))
}

// conditionText is the user-facing wording for a False condition or an Event.
type conditionText struct {
	// summary appears on the status screen, title in the timeline, and remedy tells the user what
	// to do.
	summary, title, remedy string
}

const (
	renderingFailed = "Rendering failed"
	untilThen       = " Until then, routes and endpoints are not updated."
)

// conditionTexts is keyed by condition type, and by the reason of a condition or Event.
var conditionTexts = map[string]conditionText{
	v1alpha1.ConditionValidated:           {"NOT RENDERING", renderingFailed, "Fix the template." + untilThen},
	v1alpha1.ConditionInputsAccepted:      {"objects are quarantined", "Objects quarantined", "Fix the objects. An event on each one gives the cause:"},
	v1alpha1.ConditionRetained:            {"the running output is NOT STORED", "Checkpoint not stored", "Fix the problem described above. Then restart the leader, or wait 10 minutes for it to retry."},
	v1alpha1.ConditionLeaderElected:       {"NO CONTROLLER CAN LEAD", "No controller can lead", "Fix the Lease, the RBAC permission or the webhook named above. Until then, nothing is rendered, deployed or recovered."},
	v1alpha1.ConditionConflictFree:        {"HAPTIC IS ALSO INSTALLED", "HAPTIC installed", "Remove HAPTIC and apply Holdfast's CRDs again."},
	v1alpha1.ConditionWatchesCurrent:      {"watched objects are out of date", "Objects unavailable", "Grant the missing RBAC permission or install the CRD. This warning stays for one minute after the watch has recovered."},
	v1alpha1.ConditionHTTPResources:       {"HTTP resources are out of date", "HTTP resource unavailable", "Make the URLs reachable again. Until then, a restarted controller may be unable to render."},
	v1alpha1.ConditionLastKnownGoodStored: {"the last known good inputs are INCOMPLETE", "Inputs not stored", "Fix the cause above. Until then, a new leader may be unable to fall back to them."},

	"InputUnavailable":  {title: renderingFailed, remedy: "Restore the input. If it is a forbidden watched resource, grant the controller the RBAC verbs list and watch on it." + untilThen},
	"TooLarge":          {title: renderingFailed, remedy: "Reduce the size of the output, or split the template." + untilThen},
	"CapacityExceeded":  {title: renderingFailed, remedy: "Delete the new Ingresses that do not fit, or raise namespaceLimits."},
	"GateRefused":       {title: renderingFailed, remedy: "Fix the reported line, or roll back to the HAProxy version that accepted it." + untilThen},
	"GateUnknown":       {title: renderingFailed, remedy: "Find out why the controller cannot validate the change. Until then, it is not deployed."},
	"WouldRemoveRoutes": {title: renderingFailed, remedy: "Fix the named object or the template." + untilThen},
	"LoadFailed":        {title: renderingFailed, remedy: "Fix the cause that the pod reports." + untilThen},

	hapticConfigInvalid:    {"the newest template is NOT IN USE", "Template rejected", "Fix the template. Until then, the running leader continues with the previous one."},
	hapticLoadGateFailed:   {"NO NEW CONTROLLER CAN START", "Template rejected", "Fix the template. Until then, do not restart a running controller."},
	hapticValidationFailed: {"HAProxy REJECTS the output", renderingFailed, "Fix the cause that status.validationErrors of the template names." + untilThen},

	reasonCanaryFailed:                 {title: "Canary failed"},
	hapticValidationSucceeded:          {title: "Template loaded"},
	"Accepted":                         {title: "Rendering succeeded"},
	"HAPTICInstalled":                  {title: "HAPTIC installed"},
	"TemplateInvalid":                  {title: renderingFailed},
	"RenderFailed":                     {title: renderingFailed},
	"UsingLastKnownGood":               {title: "Using last known good inputs"},
	"LastKnownGoodNotStored":           {title: "Inputs not stored"},
	"LastKnownGoodNotRestored":         {title: "Inputs not restored"},
	"CheckpointNotStored":              {title: "Checkpoint not stored"},
	"TermRefused":                      {title: "No controller can lead"},
	"WatchesNotCurrent":                {title: "Objects unavailable"},
	"HTTPResourcesNotCurrent":          {title: "HTTP resource unavailable"},
	"CheckpointDamaged":                {title: "Checkpoint damaged"},
	"CheckpointRepaired":               {title: "Checkpoint repaired"},
	"CheckpointStored":                 {title: "Checkpoint stored"},
	"DeploymentFailed":                 {title: "Pods rejected an output"},
	string(selection.EventActive):      {title: "Recovery"},
	string(selection.EventUnavailable): {title: "Recovery refused"},
}

// servingHeadline returns the answer to whether the fleet serves the current configuration.
func (t *TemplateStatus) servingHeadline() string {
	answer := strings.ToUpper(string(t.Serving))
	switch {
	case t.ServingMessage != "":
		return answer + ", " + t.ServingMessage
	case t.HAPTIC:
		return answer + ", as far as HAPTIC reports"
	}
	return answer
}

var sourceTexts = map[Source]string{
	SourceFreshRender: "from a fresh render", SourceLastKnownGood: "from last known good inputs",
	SourceLastOutput: "from the leader's last output", SourceCheckpoint: "from the checkpoint",
}

// headline returns the answer to whether a replacement pod would start.
func (t *TemplateStatus) headline() string {
	source := sourceTexts[t.Source]
	switch {
	case t.Starts == RecoverabilityNo && source != "":
		return "ONLY " + source + ", no recovery"
	case t.Starts == RecoverabilityUnknown && source != "":
		return "NOW " + source + "; recovery UNKNOWN"
	case t.Starts == RecoverabilityPending && source != "":
		return "NOW " + source + "; checkpoint PENDING"
	case t.Starts != RecoverabilityYes:
		return strings.ToUpper(string(t.Starts))
	}
	answer := strings.TrimSuffix("YES, "+source, ", ")
	switch {
	case t.Proxies.noneReady():
		return answer + " (no proxy is Ready)"
	case t.leaderless:
		return answer + " (once a controller leads)"
	case len(t.Proxies.Stuck) > 0:
		return answer + " (but a pod is stuck)"
	case t.HAPTIC:
		return answer + " (not rehearsed)"
	case !t.Proxies.Read:
		return answer + " (pods were not read)"
	}
	return answer
}

// rows returns the lines of the status screen for a template, most important first. now is zero if
// the cluster's time is unknown.
func (t *TemplateStatus) rows(now time.Time) []row {
	s := &screen{namespace: t.Namespace, now: now}
	t.addCanary(s)
	t.addConditions(s)
	if t.RecoveryEvent != "" {
		s.add("inputs", "NOT RENDERING, as HAPTIC reported %s", abbreviate(t.RecoveryEvent))
	}
	if counts := t.FrozenEndpoints; counts.Served > 0 {
		s.add("endpoints", "FROZEN: %d of %d served addresses are no longer endpoints", counts.Stale, counts.Served)
	} else if t.Frozen {
		s.add("endpoints", "FROZEN: the number of stale addresses is unknown")
	}
	if t.LastKnownGood != "" {
		s.add("fallback", "%s", abbreviate(shortenList(t.LastKnownGood)))
	}
	t.addCauses(s)
	if t.Reservations != "" {
		s.addWithPodCommand("but", t.Reservations)
	}
	if len(t.IgnoredPods) > 0 {
		s.add("ignored", "%s", listNames(t.IgnoredPods))
	}
	if t.HAProxy != "" {
		s.add("haproxy", "%s", t.HAProxy)
	}
	t.addLeader(s)
	if c := t.Checkpoint; c != nil {
		verified := ""
		if conditionOf(c, views.ConditionVerified).Status == metav1.ConditionTrue {
			verified = ", fully verified"
		}
		s.add("retained", "checkpoint %.8s from %s%s", c.Status.Checksum, c.CreationTimestamp.UTC().Format(screenTime), verified)
	}
	t.addCapacity(s)
	t.addProxies(s)
	if t.HAPTIC {
		s.add("note", "Pods and HAProxy were not asked. HAPTIC can still refuse a recovery. It reports that, and render failures, only in events, which expire.")
	}
	return s.rows
}

// addConditions adds the template's False conditions.
func (t *TemplateStatus) addConditions(s *screen) {
	abbreviated := false
	for _, c := range t.Blocked {
		label := "inputs"
		message := c.Message
		summary := cmp.Or(conditionTexts[c.Reason].summary, conditionTexts[c.Type].summary)
		remedy := cmp.Or(conditionTexts[c.Reason].remedy, conditionTexts[c.Type].remedy)
		switch {
		case c.Type == v1alpha1.ConditionRetained:
			label = "retained"
		case c.Type == v1alpha1.ConditionInputsAccepted:
			message = shortenList(message)
		case c.Type != v1alpha1.ConditionValidated:
		case c.Reason == reasonCanaryFailed && t.Canary != nil:
			continue // addCanary has reported it
		case t.LastKnownGood != "":
			summary = "the newest template is NOT IN USE"
			remedy = "Fix the template. Until then, routes and endpoints are updated with the previous one."
		case t.HAPTIC && conditionTexts[c.Reason].summary == "":
			summary = "HAPTIC rejects the template"
			remedy = "Fix the template."
		}
		if t.Override != "" {
			message = strings.TrimSuffix(message, ": "+t.Override) // the command gets its own row
		}
		if t.Override != "" && c.Type == v1alpha1.ConditionValidated {
			remedy += " To accept the loss that is named above, run:"
		}
		s.add(label, "%s %s", summary, s.since(c.LastTransitionTime.Time))
		s.add("why", "%s", abbreviate(message))
		s.add("do", "%s", remedy)
		abbreviated = abbreviated || abbreviate(message) != message
		if c.Type == v1alpha1.ConditionValidated && t.Override != "" {
			s.run(t.Override)
		} else if c.Type == v1alpha1.ConditionInputsAccepted {
			s.run("kubectl get events -A --field-selector reason=InputQuarantined") // the objects are in their owners' namespaces
		}
	}
	if abbreviated {
		s.add("more", "For the full messages:")
		s.kubectl("describe haproxytemplateconfig", t.Template)
	}
}

// addCauses adds the reasons why a recovery would not start pods.
func (t *TemplateStatus) addCauses(s *screen) {
	if t.Starts == RecoverabilityPending {
		s.add("recovery", "pending: %s", t.Message)
		return
	}
	for _, c := range t.causes() {
		s.addWithPodCommand("recovery", c.Reason+": "+c.Message)
		remedy := checkpoint.Remedy(checkpoint.Reason(c.Reason))
		if c.Reason == string(checkpoint.ReasonNotVerified) && t.Checkpoint != nil {
			remedy = checkpoint.Remedy(checkpoint.Reason(conditionOf(t.Checkpoint, views.ConditionVerified).Reason))
		}
		if remedy != "" {
			s.add("do", "%s", remedy)
		}
	}
}

// podCommand matches the commands that a leader's advice contains.
var podCommand = regexp.MustCompile(`kubectl (delete pod|describe pod) -n [a-z0-9-]+ ([a-z0-9](?:[a-z0-9.-]*[a-z0-9])?(?: --force --grace-period=0)?)`)

// addWithPodCommand adds a leader's message. A command in it moves to its own row, where it is not
// wrapped.
func (s *screen) addWithPodCommand(label, message string) {
	s.add(label, "%s", podCommand.ReplaceAllString(message, "see the command below"))
	for _, match := range podCommand.FindAllStringSubmatch(message, maxListedNames) {
		s.kubectl(match[1], match[2])
	}
}

func (t *TemplateStatus) addCapacity(s *screen) {
	switch c := t.Capacity; {
	case c == nil:
	case c.Status == metav1.ConditionTrue:
		s.add("capacity", "%s", abbreviate(c.Message))
	default:
		s.add("capacity", "FULL %s: %s", s.since(c.LastTransitionTime.Time), abbreviate(c.Message))
		s.add("do", "Delete unused routes, set namespaceLimits, or add a second fleet.")
	}
}

func (t *TemplateStatus) addLeader(s *screen) {
	switch l := t.Leader; {
	case l == nil:
	case l.Holder == "":
		s.add("leader", "no controller holds Lease %s", l.Lease)
	case l.PodMissing:
		s.add("leader", "%s is GONE: its pod does not exist; last renewed %d s ago", podOf(l.Holder), l.age)
	case l.Expired:
		s.add("leader", "%s is GONE, last renewed %d s ago", podOf(l.Holder), l.age)
	case l.Renewed != nil:
		s.add("leader", "%s, renewed %d s ago", podOf(l.Holder), l.age)
	default:
		s.add("leader", "%s", podOf(l.Holder))
	}
}

func (t *TemplateStatus) addProxies(s *screen) {
	p := &t.Proxies
	if !p.Read {
		return
	}
	more := ""
	if p.Recovered > 0 {
		more = fmt.Sprintf(", %d of them started from the checkpoint", p.Recovered)
	}
	if len(p.NotReady) > 0 {
		more += "; not ready: " + listNames(p.NotReady)
	}
	s.add("proxies", "%d of %d ready%s", p.Ready, p.Total, more)
	for _, stuck := range p.Stuck[:min(len(p.Stuck), maxListedNames)] {
		s.add("stuck", "%s: %s", listNames(stuck.Pods), abbreviate(stuck.Problem))
		s.kubectl("describe pod", stuck.Pods[0])
	}
	if len(p.Failing) > 0 {
		s.add("failing", "%s cannot apply the newest output", listNames(p.Failing))
		s.kubectl("logs", p.Failing[0], "--all-containers", "--tail=20")
	}
}

// listNames joins the first maxListedNames names and counts the rest.
func listNames(names []string) string {
	if more := len(names) - maxListedNames; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListedNames], ", "), more)
	}
	return strings.Join(names, ", ")
}

// shortenList shortens a message that starts with a list of the form "a; b; c; 7 more." to two
// items and a count. It returns any other message unchanged.
func shortenList(message string) string {
	const kept = 2
	list, rest, _ := strings.Cut(message, ". ")
	items := strings.Split(strings.TrimSuffix(list, "."), "; ")
	if len(items) <= kept+1 {
		return message
	}
	more := len(items) - kept
	if n, err := strconv.Atoi(strings.TrimSuffix(items[len(items)-1], " more")); err == nil {
		more += n - 1
	}
	return strings.TrimSpace(fmt.Sprintf("%s; %d more. %s", strings.Join(items[:kept], "; "), more, rest))
}

// abbreviate cuts a message to maxMessageRunes.
func abbreviate(message string) string {
	if runes := []rune(message); len(runes) > maxMessageRunes {
		return string(runes[:maxMessageRunes]) + "…"
	}
	return message
}

// podOf returns the pod name from a Lease holder identity, which has the form POD_RANDOM.
func podOf(holder string) string {
	name, _, _ := strings.Cut(holder, "_")
	return name
}

// wrap writes a label followed by text that is wrapped at screenWidth. Long words are not split,
// so that they can be copied.
func wrap(out *strings.Builder, label, text string) {
	const indent = 13
	fmt.Fprintf(out, "  %-*s", indent-2, label)
	column := indent
	for i, word := range strings.Fields(text) {
		if i > 0 && label != commandLabel && column+1+len(word) > screenWidth {
			out.WriteString("\n" + strings.Repeat(" ", indent))
			column = indent
		} else if i > 0 {
			out.WriteByte(' ')
			column++
		}
		out.WriteString(word)
		column += len(word)
	}
	out.WriteByte('\n')
}
