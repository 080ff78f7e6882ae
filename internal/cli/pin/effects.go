package pin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/content"
	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// effects describes a rollback.
type effects struct {
	*compare.Comparison
	// target is the checkpoint, and output its content.
	target *views.RetainedCheckpoint
	output *compare.Side
	// running is the name of the checkpoint with which target was compared, or empty.
	running string
}

// addsRiskTo reports whether e has a warning that is not among the effects already shown.
func (e *effects) addsRiskTo(shown *effects) bool {
	for kind, lines := range e.Warnings {
		if !sets.New(shown.Warnings[kind]...).HasAll(lines...) {
			return true
		}
	}
	return false
}

// planRollback finds a usable checkpoint, and compares it with the one that the fleet runs.
func (c *Command) planRollback(ctx context.Context, ref string) (f *fleet, _ *effects, err error) {
	f = c.readSelected(ctx, ref)
	if f == nil {
		f, err = c.readWithCheckpoints(ctx)
	}
	if err != nil {
		return nil, nil, err
	}

	found, err := f.report.Find(ref)
	if err != nil {
		return nil, nil, fmt.Errorf("%w; a missing checkpoint may have been pruned; omit the name to list the checkpoints", err)
	}

	target := found.View
	if target.Status.Template.UID != f.template.GetUID() || found.Terminating {
		return nil, nil, fmt.Errorf("checkpoint %s does not belong to %s, or is being deleted", target.Name, f)
	}
	if err := checkUsable(target); err != nil {
		return nil, nil, err
	}

	served := c.withSecretsVerified(ctx, target)
	if inventory.StateOf(served) == checkpoint.Damaged {
		return nil, nil, checkUsable(served)
	}

	to, err := content.Plan(f.report.Input, target)
	if err != nil {
		return nil, nil, fmt.Errorf("reading checkpoint %s: %w", target.Name, err)
	}

	from, running, unchecked := runningPlan(f)
	f.report.CertificateSource = c.Cluster
	var before *compare.Side
	var beforeErr error
	var restoring sync.WaitGroup
	restoring.Go(func() { before, beforeErr = f.outputOf(ctx, running, from) })
	after, afterErr := f.outputOf(ctx, target.Name, to)
	restoring.Wait()
	alignVersions(before, after, from, to)
	e := &effects{Comparison: compare.Outputs(before, after), target: target, output: after, running: running}
	e.NotChecked = append(e.NotChecked, unchecked...)
	if err := cmp.Or(beforeErr, afterErr); err != nil {
		e.Skip("the configuration, Services, certificates and files: %v", err)
	}
	if certificates := served.Status.Certificates; certificates != nil && certificates.Unreadable > 0 {
		e.Skip("the expiry of %d certificates that could not be read", certificates.Unreadable)
	}
	if !rows.Maps(to.Maps).AreOfLibrary() {
		e.Skip("access, because the checkpoint is not from the Ingress library")
	} else if !slices.Equal(coreDigests(from), coreDigests(to)) {
		e.Skip("access rules in the global settings and frontends, which differ")
	}

	for _, path := range returningCredentials(from, to) {
		e.Warn("earlier passwords and CA bundles that return", e.Describe(path))
	}

	e.warnOfKeys(before, after, to)
	if e.AddsGatewayAccess() {
		e.Warn("the Gateway API's objects and their status are not rolled back",
			"a rollback restores access that a ReferenceGrant, a Gateway or a Namespace's labels have revoked since",
			"it does not restore deleted DNS records; repair the objects and resume, so that their routes are Accepted again")
	}

	e.Warn(expiryWarning, cli.ExpiringCertificates(served.Status.Certificates, f.now())...)
	e.Warn("listed servers that return, whose addresses may have new owners", returningServers(from, to)...)
	if err := e.warnOfMissingServices(ctx, c.Cluster, after); err != nil {
		e.Skip("whether the checkpoint's Services still exist: %v", err)
	}
	return f, e, nil
}

// outputOf returns the output of a checkpoint, or an empty one if name is empty. If its files cannot be read, it returns the maps
// of its plan together with the error, because that must not prevent a rollback.
func (f *fleet) outputOf(ctx context.Context, name string, p *plan.Plan) (*compare.Side, error) {
	if name == "" {
		return &compare.Side{}, nil
	}

	restored, err := content.Restore(ctx, f.report, name)
	if err != nil {
		restored = &content.Restored{Output: &checkpoint.Output{}}
		for path, m := range p.Maps {
			a := checkpoint.Artifact{Descriptor: checkpoint.Descriptor{Family: checkpoint.Map, RuntimePath: path}}
			for _, row := range m.Entries {
				a.Content = fmt.Appendln(a.Content, row.Key, row.Value)
			}

			restored.Output.Artifacts = append(restored.Output.Artifacts, a)
		}
	}

	o := compare.Redacted(restored.Output, f.template.Object)
	o.Fingerprints = restored.Fingerprints
	return o, err
}

// alignVersions gives a certificate the same version in both outputs if the plans prove that it is unchanged. The versions
// otherwise have different forms if the aggregated API has served only one of the checkpoints.
func alignVersions(before, after *compare.Side, from, to *plan.Plan) {
	current := sets.New(from.Files...)
	for _, f := range to.Files {
		isInBoth := before.Versions[f.Path] != "" && after.Versions[f.Path] != ""
		if f.Kind == plan.FileCert && isInBoth && current.Has(f) {
			after.Versions[f.Path] = before.Versions[f.Path]
		}
	}
}

// warnOfKeys names the certificates that were replaced or removed since the checkpoint. Uncertain ones are already in NotChecked.
func (e *effects) warnOfKeys(before, after *compare.Side, target *plan.Plan) {
	for _, f := range target.Files {
		was := before.Versions[f.Path]
		is := after.Versions[f.Path]
		isCertain := was == "" || content.ProvesChange(was, is)
		if f.Kind == plan.FileCert && was != is && isCertain {
			e.Warn("earlier certificates and keys that may return, even if they were leaked or revoked", e.Describe(f.Path))
		}
	}
}

const expiryWarning = "certificates that expire within a week or have expired; renewals wait until you resume"

// warnOfMissingServices names the Service ports of an output for which the cluster can no longer have endpoints.
func (e *effects) warnOfMissingServices(ctx context.Context, cluster *cli.Cluster, target *compare.Side) error {
	references, err := endpoints.References(target.Files[plan.ConfigPath])
	if err != nil || len(references) == 0 {
		return err
	}

	items, err := cluster.ListRaw(ctx, corev1.SchemeGroupVersion, corev1.NamespaceAll, "services")
	if err != nil {
		return fmt.Errorf("listing services: %w", err)
	}

	existing := sets.New[[3]string]()
	for _, item := range items {
		var s corev1.Service
		if err := json.Unmarshal(item, &s); err != nil {
			return fmt.Errorf("decoding a Service: %w", err)
		}
		if s.Spec.Type == corev1.ServiceTypeExternalName {
			continue
		}

		for _, port := range s.Spec.Ports {
			existing.Insert([3]string{s.Namespace, s.Name, port.Name}, [3]string{s.Namespace, s.Name, fmt.Sprint(port.Port)})
		}
	}

	for _, backend := range slices.Sorted(maps.Keys(references)) {
		if r := references[backend]; !existing.Has([3]string{r.Namespace, r.Service, r.Port}) {
			users := cmp.Or(e.UsersOf(backend), "backend "+backend)
			e.Warn("routes that get 503 from missing Services or ports",
				fmt.Sprintf("Service %s/%s:%s: %s", r.Namespace, r.Service, r.Port, users))
		}
	}
	return nil
}

// withSecretsVerified returns the aggregated API's view of a checkpoint, because that API can verify Secrets that the user
// may not read. It returns v if v is already verified, or if the request fails.
func (c *Command) withSecretsVerified(ctx context.Context, v *views.RetainedCheckpoint) *views.RetainedCheckpoint {
	if inventory.StateOf(v) == checkpoint.Verified {
		return v
	}
	ctx, cancel := context.WithTimeout(ctx, cli.ProbeTimeout)
	defer cancel()
	if served, err := c.Cluster.FetchComplete(ctx, v); err == nil {
		return served
	}
	return v
}

// runningPlan returns the plan and name of the intended checkpoint, or else of the newest usable one. A rollback must work even
// if the intended checkpoint is missing or damaged, so that is no error. unchecked then says what the comparison misses.
func runningPlan(f *fleet) (p *plan.Plan, name string, unchecked []string) {
	all := f.promoted()
	if i := slices.IndexFunc(all, f.isIntended); i > 0 {
		all = slices.Insert(all, 0, all[i]) // try the intended checkpoint first
	}

	for _, v := range all {
		p, err := content.Plan(f.report.Input, v)
		if err != nil || checkUsable(v) != nil {
			continue
		}
		if !f.isIntended(v) {
			unchecked = append(unchecked, fmt.Sprintf("the changes since %s, which have no usable checkpoint; any protection that they added is lost", v.Name))
		}
		return p, v.Name, unchecked
	}
	return &plan.Plan{}, "", []string{"the current configuration, which has no usable checkpoint"}
}

// coreDigests returns the digests of the global settings and frontends.
func coreDigests(p *plan.Plan) (digests []string) {
	for _, s := range p.Sections {
		if s.Kind == plan.SectionCore {
			digests = append(digests, s.TextDigest)
		}
	}
	return digests
}

// returningCredentials returns the secret files and CA bundles that a rollback would bring back or change. It needs no
// Secrets, because the plans have a digest or a seal (a keyed digest) for each file.
func returningCredentials(from, to *plan.Plan) (paths []string) {
	current := map[string]string{}
	for _, f := range from.Files {
		current[f.Path] = f.Digest + f.Seal
	}

	for _, f := range to.Files {
		isCredential := f.Seal != "" || f.Kind == plan.FileCA
		if isCredential && !pack.IsInternal(f.Path) && current[f.Path] != f.Digest+f.Seal {
			paths = append(paths, f.Path)
		}
	}
	return paths
}

// returningServers describes the server addresses that are enabled in a backend of to, but not in that backend of from.
func returningServers(from, to *plan.Plan) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(to.Backends)) {
		for _, s := range to.Backends[name].Servers {
			isSame := func(other plan.Server) bool {
				return !other.Disabled && other.Address == s.Address && other.Port == s.Port
			}
			if !s.Disabled && !slices.ContainsFunc(from.Backends[name].Servers, isSame) {
				lines = append(lines, fmt.Sprintf("backend %s: %s port %d", name, s.Address, s.Port))
			}
		}
	}
	return lines
}
