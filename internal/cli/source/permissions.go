package source

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Permission describes a request that RBAC can allow. An empty namespace means all namespaces.
type Permission = authorizationv1.ResourceAttributes

// Command is a kubectl command that the plugin suggests.
type Command struct {
	// Args follow "kubectl".
	Args []string
	// Purpose completes "An administrator can", which replaces the line for users who may not run it.
	Purpose string
	Needs   Permission
	// Otherwise is suggested to users who lack that permission. It may be nil.
	Otherwise *Command
}

// IsPermitted asks the cluster whether the user has a permission.
func (c *Cluster) IsPermitted(ctx context.Context, p Permission) (bool, error) {
	review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &p}}
	err := withTimeout(ctx, AggregatedTimeout, func(ctx context.Context) error {
		return c.client.Post().AbsPath("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews").Body(review).Do(ctx).Into(review)
	})
	if err != nil {
		return false, fmt.Errorf("creating a SelfSubjectAccessReview: %w", err)
	}
	return review.Status.Allowed, nil
}

// Suggest returns a paragraph with a command if the user may run it, and otherwise one that says whom to ask.
func (c *Cluster) Suggest(ctx context.Context, command Command) string {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()

	purpose := display.Printable(command.Purpose)
	if permitted, _ := c.IsPermitted(ctx, command.Needs); !permitted {
		if command.Otherwise != nil {
			return c.Suggest(ctx, *command.Otherwise)
		}
		return fmt.Sprintf("An administrator can %s.\n", purpose)
	}
	return fmt.Sprintf("To %s, run:\n  %s\n", purpose, c.Kubectl.Command(command.Args...))
}

// BindCommand returns the command with which a cluster administrator grants a ClusterRole. An empty namespace means all.
func (c *Cluster) BindCommand(role, namespace string) string {
	args := []string{"create", "rolebinding", role, "-n", namespace}
	if namespace == "" {
		args = []string{"create", "clusterrolebinding", role}
	}
	return c.Kubectl.ForAdministrator().Command(append(args, "--clusterrole="+role, "--user=NAME")...)
}

// NotServedFix returns the fix for ErrNotServed.
func (c *Cluster) NotServedFix() string {
	const serve = "if a fleet runs here, ask an administrator to add the namespace to --namespaces of holdfast-apiserver " +
		"(the chart value namespaces)"
	if c.NamespaceFromKubeconfig {
		return c.NamespaceFix(serve)
	}
	return "pass -n with the fleet's namespace or, " + serve
}

// NamespaceFix returns the fix for a problem with the selected namespace. If the user did not
// choose the namespace, it is probably the wrong one, so -n is suggested first.
func (c *Cluster) NamespaceFix(fix string) string {
	if !c.NamespaceFromKubeconfig {
		return fix
	}
	return fmt.Sprintf("namespace %s comes from your kubeconfig, so you probably need -n with the fleet's namespace; otherwise, %s", c.Namespace, fix)
}

// WithContentAdvice names the missing role if a request for content was denied.
func (c *Cluster) WithContentAdvice(err error, namespace string) error {
	if !apierrors.IsForbidden(err) {
		return err
	}
	return fmt.Errorf("%w\nReading content requires the retained-config-reader role. A cluster administrator can grant it with:\n  %s",
		err, c.BindCommand("retained-config-reader", namespace))
}

// ReasonNotServed means that the aggregated API does not serve a requested namespace.
const ReasonNotServed checkpoint.Reason = "NotServed"

// omission describes what is missing from a command's output if the user cannot read one kind.
type omission struct{ kind, consequence, advice string }

const auditorGrantsIt = "The retained-auditor role grants it"

var (
	// storedOmissions covers the kinds that verification reads.
	storedOmissions = []omission{
		{v1alpha1.KindTemplateConfig, "templates and their status are not shown", auditorGrantsIt},
		{v1alpha1.KindMapFile, "maps were not verified", auditorGrantsIt},
		{v1alpha1.KindGeneralFile, "general files were not verified", auditorGrantsIt},
		{v1alpha1.KindCRTListFile, "crt-lists were not verified", auditorGrantsIt},
		{inventory.KindLease, "the intent and the leader are unknown", auditorGrantsIt},
		{
			v1alpha1.KindSecret, "certificates, and the checksums that cover them, were not verified",
			"Secrets hold private keys, so no Holdfast role for people grants it. The API server's verification, which kubectl get shows, covers them",
		},
	}
	// statusOmissions covers the kinds that matter only to the status and the HTML report.
	statusOmissions = []omission{
		{
			inventory.KindPod, "proxy pods are known only from the leader's report",
			"A Role that allows only listing pods in the fleet's namespace is enough",
		},
		{inventory.KindEvent, "Kubernetes Events are not shown", auditorGrantsIt},
	}
)

// isUnreadable reports whether objects of a kind are missing from the input for lack of permission.
func (in *Input) isUnreadable(kind string) bool {
	if !ResourceOf(kind).StoresFiles() {
		return in.forbiddenKinds[kind]
	}
	// Files that could not be listed were fetched individually.
	return slices.ContainsFunc(slices.Collect(maps.Keys(in.forbiddenObjects)), func(id ObjectKey) bool { return id.Kind == kind })
}

// noteUnreadable adds a note for each of the given kinds that the user could not read.
func (r *Report) noteUnreadable(omissions []omission) {
	for _, o := range omissions {
		if r.Input.isUnreadable(o.kind) {
			r.TemplatesUnknown = r.TemplatesUnknown || o.kind == v1alpha1.KindTemplateConfig
			r.AddNotice("", checkpoint.Note, checkpoint.ReasonNotPermitted, "%s because you have no permission to read %s. %s",
				o.consequence, ResourceOf(o.kind).Resource, o.advice)
			r.Notices[len(r.Notices)-1].UnreadableKind = o.kind
		}
	}
}

// PrintOmissions prints what the report lacks because of missing permissions. It is for commands
// whose output has no place for notices.
func (r *Report) PrintOmissions(out io.Writer) error {
	for _, n := range r.Notices {
		if n.State != checkpoint.Note || n.Reason != checkpoint.ReasonNotPermitted {
			continue
		}
		if _, err := fmt.Fprintf(out, "Note: %s\n", n.Message); err != nil {
			return err
		}
	}
	return nil
}
