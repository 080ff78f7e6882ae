package status

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// remedies holds the advice for the reasons of conditions and warnings that checkpoint.Remedy does not cover.
var remedies = map[checkpoint.Reason]string{
	fleetstatus.ReasonNoLeader:          "Check that a controller runs and can write its Lease. If etcd is full, or RBAC or a webhook rejects the write, the controller's log has the error.",
	fleetstatus.ReasonIntentNotRecorded: "Find out what rejects updates of the Lease: an admission policy, RBAC, or a full etcd.",
	fleetstatus.ReasonWatchesFailing:    "Grant the controller the RBAC verbs list and watch, or install the CRD. This error is shown until the watches have worked for a minute.",
	fleetstatus.ReasonInputUnavailable:  "Restore the input. If it is a forbidden watched resource, grant the controller the RBAC verbs list and watch on it.",
	fleetstatus.ReasonInputsLoading:     "Wait: in a large cluster, a new leader needs time to list all objects. If the message has an error, fix its cause.",
	fleetstatus.ReasonAuthRestarted:     "Read the events of the pod, and the previous log of its container auth.",
	fleetstatus.ReasonPinUnusable:       "Roll back to another checkpoint, or resume.",
	fleetstatus.ReasonMostBackendsEmpty: "Check that the pods of the applications are Ready.",

	fleetstatus.ReasonEndpointsStale:       "Pause rollouts of the applications. Check that a controller can read Services and EndpointSlices, and read the agents' logs.",
	fleetstatus.ReasonProxiesUnverified:    "This is normal for a few seconds after a pause, a rollback, a resume or a change of leader. If it lasts, check the network between the leader and these pods.",
	fleetstatus.ReasonEndpointsUnavailable: "Check the controllers' --endpoint-namespaces, and their permission to list and watch Services and EndpointSlices.",
	fleetstatus.ReasonEndpointsLimited:     "Raise spec.ingress.limits.namespaces, or reduce the replicas in these namespaces.",

	"TemplateInvalid":   "Fix the template.",
	"RenderFailed":      "Fix the template.",
	"TooLarge":          "Reduce the size of the configuration, or split the template.",
	"CapacityExceeded":  "Delete the new Ingresses or routes that do not fit, or raise spec.ingress.limits.namespaces.",
	"CheckFailed":       "Fix the reported line in your custom rule or template. If only HAProxy has changed, roll back to its previous version.",
	"CheckUnfinished":   "Find out why the controller cannot validate the change.",
	"WouldRemoveRoutes": "Fix the named object or the template.",
	"CanaryFailed":      "Fix the template or its probes, or roll back a failed upgrade.",
	"LoadFailed":        "Fix the cause that the pod reports.",

	// Reasons of warnings.
	"HAPTICInstalled":         "Remove HAPTIC and apply Holdfast's CRDs again.",
	"CheckpointNotStored":     "Fix the cause. Then restart the leader, or wait 10 minutes for it to retry.",
	"InputsNotStored":         "Fix the cause. Until then, a new leader may lose the last known good version of an object whose change is held.",
	"HTTPResourcesNotCurrent": "Make the URLs reachable again. Until then, a restarted controller may be unable to render.",
	"AboveHighWaterMark":      "Delete unused routes, set spec.ingress.limits.namespaces, or add a second fleet.",

	// HAPTIC's reasons.
	fleetstatus.ReasonConfigInvalid:           "Fix the template. Until then, a controller that restarts may be unable to load it.",
	fleetstatus.ReasonLoadGateFailed:          "Fix the template. Until then, do not restart a running controller.",
	fleetstatus.ReasonHAProxyValidationFailed: "Fix the cause that status.validationErrors of the template names.",
}

// canaryRemedies holds the advice for each reason for which a canary is rejected.
var canaryRemedies = map[fencing.CanaryReason]string{
	fencing.CanaryProbeFailed:    "Undo the edit or the upgrade. If you meant to move a port or a path, change its probe too.",
	fencing.CanaryTrafficRefused: "Undo the edit or the upgrade that locks visitors out.",
	fencing.CanaryLoadFailed:     "Read the logs of that pod, and fix what HAProxy reports. A port may be in use.",
	fencing.CanaryNoResult:       "Check whether that pod restarted or stopped receiving requests. If the edit or the upgrade caused that, undo it. Otherwise, edit the template to start a new canary.",
}

// remedyFor returns the advice for a reason, or "". canary may be nil.
func remedyFor(reason checkpoint.Reason, canary *views.Canary) string {
	remedy := cmp.Or(remedies[reason], checkpoint.Remedy(reason))
	if reason == fleetstatus.ReasonCanaryFailed && canary != nil {
		return cmp.Or(canaryRemedies[fencing.CanaryReason(canary.Reason)], remedy)
	}
	return remedy
}

var (
	// quotedCommand matches a command at the end of a clause in a controller's message.
	// Its groups are the verb, the kind, the name and the force flags. They are empty for "annotate". Examples:
	//
	//	: kubectl delete pod -n edge proxy-0 --force --grace-period=0
	//	. For details, run: kubectl describe daemonset -n edge proxy
	quotedCommand = regexp.MustCompile(`(?:\. For details, run)?: kubectl (?:` +
		`(delete|describe) (pod|daemonset) -n [a-z0-9-]+ ([a-z0-9](?:[a-z0-9.-]*[a-z0-9])?)( --force --grace-period=0)?|` +
		`-n \S+ annotate --overwrite haproxytemplateconfig \S+ \S+=[0-9a-f,-]+)`)
	// shellSafe matches a command without shell syntax. Names that come from a file or a Lease can contain some.
	shellSafe = regexp.MustCompile(`^(?:[\w ./=,-]|!=)+$`)
	// safeArgument matches a value that kubectl takes as one argument, and not as a flag.
	safeArgument = regexp.MustCompile(`^[a-z0-9][a-z0-9.,-]*$`)
)

// withoutCommands removes the commands from a controller's message, because this user may lack permission to run them.
func withoutCommands(message string) string { return quotedCommand.ReplaceAllString(message, "") }

// podCommandsIn returns the commands about pods that a controller's message suggests.
func podCommandsIn(namespace, message string) []source.Command {
	var found []source.Command
	for _, match := range quotedCommand.FindAllStringSubmatch(message, maxListedNames) {
		verb := match[1]
		kind := match[2]
		name := match[3]
		forceFlags := match[4]
		switch verb {
		case "describe":
			found = append(found, describeCommand(namespace, kind, name))
		case "delete":
			found = append(found, source.Command{
				Args:    append([]string{"delete", "pod", "-n", namespace, name}, strings.Fields(forceFlags)...),
				Purpose: "delete pod " + name,
				Needs:   source.Permission{Verb: "delete", Resource: "pods", Namespace: namespace, Name: name},
			})
		}
	}
	return found
}

func describeCommand(namespace, kind, name string) source.Command {
	group := ""
	if kind == "daemonset" {
		group = "apps"
	}
	return source.Command{
		Args:    []string{"describe", kind, "-n", namespace, name},
		Purpose: fmt.Sprintf("describe %s %s", kind, name),
		Needs:   source.Permission{Verb: "get", Group: group, Resource: kind + "s", Namespace: namespace, Name: name},
	}
}

func logsCommand(namespace, pod string) source.Command {
	return source.Command{
		Args:    []string{"logs", "-n", namespace, pod, "--all-containers", "--tail=20"},
		Purpose: "read the logs of pod " + pod,
		Needs:   source.Permission{Verb: "get", Resource: "pods", Subresource: "log", Namespace: namespace, Name: pod},
	}
}

func overrideCommand(intent *views.DeploymentIntent) source.Command {
	return source.Command{
		Args:    strings.Fields(v1alpha1.OverrideCommand(intent, intent.Status.Override))[1:],
		Purpose: "set the template's override annotation to " + intent.Status.Override,
		Needs:   patchTemplate(intent),
	}
}

func pinCommand(intent *views.DeploymentIntent, verb, purpose string) source.Command {
	return source.Command{
		Args:    []string{"retained", verb, "-n", intent.Namespace, "--template", intent.Name},
		Purpose: purpose,
		Needs:   patchTemplate(intent),
	}
}

func patchTemplate(intent *views.DeploymentIntent) source.Permission {
	return source.Permission{
		Verb:      "patch",
		Group:     v1alpha1.GroupName,
		Resource:  "haproxytemplateconfigs",
		Namespace: intent.Namespace,
		Name:      intent.Name,
	}
}

// heldEventsCommand covers all namespaces, because each event is in the namespace of the held object.
var heldEventsCommand = source.Command{
	Args:    []string{"get", "events", "-A", "--field-selector", "reason=ChangeHeld"},
	Purpose: "list the ChangeHeld events, which give the causes",
	Needs:   source.Permission{Verb: "list", Resource: "events"},
}

// isSafe reports whether the command can be pasted into a shell.
func isSafe(c source.Command) bool {
	return shellSafe.MatchString(strings.Join(c.Args, " ")) && (c.Needs.Name == "" || safeArgument.MatchString(c.Needs.Name))
}

// reviewAdvice records which of the suggested commands the user may run. A review that fails counts as
// a denial, because the status is useful without commands.
func (s *Status) reviewAdvice(ctx context.Context, c *source.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, source.ProbeTimeout)
	defer cancel()
	s.kubectl = c.Kubectl
	s.permitted = map[source.Permission]bool{}
	for _, intent := range s.Intents {
		for _, suggested := range newScreen(s, intent).commands {
			if _, reviewed := s.permitted[suggested.Needs]; !reviewed {
				s.permitted[suggested.Needs], _ = c.IsPermitted(ctx, suggested.Needs)
			}
		}
	}
}
