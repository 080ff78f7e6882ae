package pin

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// refuseToReopen returns the error of an unattended rollback that may widen access. It has the command that accepts that.
func (c *Command) refuseToReopen(f *fleet, e *effects) error {
	args := []string{"retained", "rollback", "-n", f.intent.Namespace, e.target.Name, "--template", f.intent.Name, "--yes", "--reopen"}
	if c.Reason != "" {
		args = append(args, "--reason", c.Reason)
	}
	if c.Timeout != DefaultTimeout {
		args = append(args, "--timeout", c.Timeout.String())
	}

	var text strings.Builder
	unchecked := "nothing was changed, because the rollback may reopen access; not checked"
	if len(e.reopened) > 0 {
		compare.WriteSection(&text, "nothing was changed, because the rollback reopens access", e.reopened, maxLines)
		unchecked = "Not checked"
	}

	compare.WriteSection(&text, unchecked, e.UncheckedAccess, maxLines)
	return fmt.Errorf("%sTo accept that, run:\n  %s", &text, c.Cluster.Kubectl.Command(args...))
}

// warnOfCredentials names the passwords and CAs that return. Those that replace a newer one reopen access. If their
// routes were deleted instead, the running checkpoint has nothing to compare them with.
func (e *effects) warnOfCredentials(runningPlan, targetPlan *plan.Plan) {
	for _, file := range returningCredentials(runningPlan, targetPlan) {
		e.Warn("earlier passwords and CA bundles that return", e.Describe(file))

		isRunning := slices.ContainsFunc(runningPlan.Files, func(f plan.File) bool { return f.Path == file })
		switch {
		case !isRunning && !e.ReplacesCredential(file):
		case verifiesOnlyBackends(e.targetOutput, file):
			e.reopened = append(e.reopened, "earlier backend CAs: "+e.Describe(file))
		default:
			e.reopened = append(e.reopened, "earlier passwords or client CAs: "+e.Describe(file))
		}
	}

	// The built-in template names a backend CA by its content, so a replaced one is another file.
	for _, o := range e.ReplacedVerifications() {
		e.Warn("backends that are verified with earlier CAs or an earlier hostname", o.String())
		e.reopened = append(e.reopened, "earlier backend CAs or hostname: "+o.String())
	}
}

// warnOfWithdrawnAccess names the hosts and routes that return to a namespace from which others have taken them.
func (e *effects) warnOfWithdrawnAccess() {
	withdrawn := e.WithdrawnRoutes()
	e.Warn("routes that return although a Gateway or the operator has withdrawn them", withdrawn...)
	e.reopened = slices.Concat(e.reopened, withdrawn, e.MovedHosts()) // the comparison has warned of those hosts
}

// verifiesOnlyBackends reports whether a file is named only by server lines.
func verifiesOnlyBackends(output *compare.Side, file string) bool {
	isUsed := false
	for _, text := range output.Files {
		for line := range strings.Lines(string(text)) {
			if !strings.Contains(line, path.Base(file)) {
				continue
			}
			if !slices.Contains([]string{"server", "default-server", "server-template"}, strings.Fields(line)[0]) {
				return false
			}

			isUsed = true
		}
	}
	return isUsed
}

// warnOfRevokedGrants names the returning references to other namespaces that no ReferenceGrant in the cluster permits.
func (e *effects) warnOfRevokedGrants(ctx context.Context, cluster *source.Cluster) error {
	certificates, certificatesErr := returningCertificateReferences(ctx, cluster, e.AddedGatewayCertificates())
	references := slices.Concat(e.AddedForeignServices(), certificates)
	if len(references) == 0 {
		return certificatesErr
	}

	grants, err := listGatewayObjects[*gateway.Grant](ctx, cluster, model.KindGrant)
	if err != nil {
		return err
	}

	for _, r := range references {
		if !slices.ContainsFunc(grants, func(g *gateway.Grant) bool { return g.Permits(r.From, r.To) }) {
			line := fmt.Sprintf("%s uses %s", r.From, r.To)
			e.Warn("references that return without their ReferenceGrant", line)
			e.reopened = append(e.reopened, line+" without a ReferenceGrant")
		}
	}
	return certificatesErr
}

// returningCertificateReferences returns the references of Gateways and ListenerSets to some Secrets of other namespaces.
// A checkpoint does not say whose certificate a Secret is, so the objects are those of the cluster.
func returningCertificateReferences(ctx context.Context, cluster *source.Cluster, secrets sets.Set[string]) (found []compare.Reference, _ error) {
	if len(secrets) == 0 {
		return nil, nil
	}

	for _, kind := range []string{model.KindGateway, model.KindListenerSet} {
		all, err := listGatewayObjects[*gateway.Gateway](ctx, cluster, kind)
		if err != nil {
			return found, err
		}

		for _, gw := range all {
			for _, secret := range gw.References(&parse.Options{}).InSpec {
				r := compare.Reference{From: gw.Object(), To: secret}
				if secret.Namespace != gw.Namespace && secrets.Has(secret.String()) && !slices.Contains(found, r) {
					found = append(found, r)
				}
			}
		}
	}
	return found, nil
}

// listGatewayObjects returns the objects of a kind in all namespaces. T is the type that gateway.Decode returns for it.
func listGatewayObjects[T any](ctx context.Context, cluster *source.Cluster, name string) (all []T, _ error) {
	kind, _ := model.GatewayKind(name)
	items, err := cluster.ListRaw(ctx, schema.GroupVersion{Group: gatewayv1.GroupName, Version: kind.Version}, "", kind.Resource)
	if apierrors.IsNotFound(err) && kind.Optional {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", kind.Resource, err)
	}

	for _, item := range items {
		object := map[string]any{"kind": name}
		if err := json.Unmarshal(item, &object); err != nil {
			return nil, fmt.Errorf("decoding a %s: %w", name, err)
		}

		// The controller ignores an object that it cannot decode, too.
		decoded, err := gateway.Decode(object)
		if typed, ok := decoded.(T); ok && err == nil {
			all = append(all, typed)
		}
	}
	return all, nil
}
