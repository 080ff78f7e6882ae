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

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// effects describes what a rollback would change. It compares two checkpoints: the running one, which the fleet leaves,
// and the target, to which it returns.
type effects struct {
	*compare.Comparison
	target       *views.RetainedCheckpoint
	targetOutput *compare.Side
	// runningName is empty if the fleet has no usable checkpoint to compare the target with.
	runningName string
	// reopened describes the revocations and protections that the rollback is known to undo.
	reopened []string
}

// mayReopen reports whether the rollback is known to reopen access, or could not be shown not to.
func (e *effects) mayReopen() bool { return len(e.reopened)+len(e.UncheckedAccess) > 0 }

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
func (c *Command) planRollback(ctx context.Context, ref string) (*fleet, *effects, error) {
	f, err := c.readForRollback(ctx, ref)
	if err != nil {
		return nil, nil, err
	}

	target, err := f.findTarget(ref)
	if err != nil {
		return nil, nil, err
	}

	// findTarget tolerates Secrets that the user may not read, so damage in them shows only now.
	verifiedTarget := c.withSecretsVerified(ctx, target)
	if inventory.StateOf(verifiedTarget) == checkpoint.Damaged {
		return nil, nil, checkUsable(verifiedTarget)
	}

	e, err := c.effectsOf(ctx, f, target, verifiedTarget)
	if err != nil {
		return nil, nil, err
	}
	return f, e, nil
}

// readForRollback reads only the checkpoints that the rollback compares if that suffices, and otherwise all of them.
func (c *Command) readForRollback(ctx context.Context, ref string) (*fleet, error) {
	if f := c.readSelected(ctx, ref); f != nil {
		return f, nil
	}
	return c.readWithCheckpoints(ctx)
}

// findTarget returns the checkpoint that ref selects, or an error if the fleet cannot be pinned to it.
func (f *fleet) findTarget(ref string) (*views.RetainedCheckpoint, error) {
	found, err := f.report.Find(ref)
	if err != nil {
		return nil, fmt.Errorf("%w; a missing checkpoint may have been pruned; omit the name to list the checkpoints", err)
	}

	target := found.View
	if target.Status.Template.UID != f.template.GetUID() || found.Terminating {
		return nil, fmt.Errorf("checkpoint %s does not belong to %s, or is being deleted", target.Name, f)
	}
	if err := checkUsable(target); err != nil {
		return nil, err
	}
	return target, nil
}

// effectsOf compares the target with the running checkpoint. verifiedTarget is the result of withSecretsVerified.
// Only an unreadable plan of the target is an error. Other failures are listed as not checked, so that they cannot prevent
// a rollback. A deleted public route appears only as a route that returns.
func (c *Command) effectsOf(ctx context.Context, f *fleet, target, verifiedTarget *views.RetainedCheckpoint) (*effects, error) {
	// 1. Read both checkpoints, and compare their outputs.
	targetPlan, err := content.Plan(f.report.Input, target)
	if err != nil {
		return nil, fmt.Errorf("reading checkpoint %s: %w", target.Name, err)
	}

	runningPlan, runningName, unchecked := findRunning(f)
	f.report.CertificateSource = c.Cluster
	var runningOutput *compare.Side
	var runningErr error
	var restoring sync.WaitGroup
	restoring.Go(func() { runningOutput, runningErr = f.outputOf(ctx, runningName, runningPlan) })
	targetOutput, targetErr := f.outputOf(ctx, target.Name, targetPlan)
	restoring.Wait()
	alignVersions(runningOutput, targetOutput, runningPlan, targetPlan)
	e := &effects{
		Comparison:   compare.Outputs(runningOutput, targetOutput),
		target:       target,
		targetOutput: targetOutput,
		runningName:  runningName,
	}

	// 2. List what the comparison misses.
	for _, text := range unchecked {
		e.SkipAccess("%s", text)
	}
	if err := cmp.Or(runningErr, targetErr); err != nil {
		e.SkipAccess("the configuration, Services, certificates and files: %v", err)
	}
	certificates := verifiedTarget.Status.Certificates
	if certificates != nil && certificates.Unreadable > 0 {
		e.Skip("the expiry of %d certificates that could not be read", certificates.Unreadable)
	}
	e.SkipUnjudgedRules()
	if f.isIntended(target) {
		e.UncheckedAccess = nil // the fleet keeps its configuration
	}

	// 3. Warn of the risks of returning to an earlier state.
	e.reopened = slices.Clone(e.Warnings[compare.WeakenedWarning])
	e.warnOfCredentials(runningPlan, targetPlan)
	e.warnOfWithdrawnAccess()
	if err := e.warnOfRevokedGrants(ctx, c.Cluster); err != nil {
		e.SkipAccess("whether the ReferenceGrants of the returning routes still exist: %v", err)
	}

	e.warnOfKeys(runningOutput, targetOutput, targetPlan)
	e.warnOfGatewayAccess()
	e.Warn(expiryWarning, source.ExpiringCertificates(certificates, f.now())...)
	e.Warn("listed servers that return, whose addresses may have new owners", returningServers(runningPlan, targetPlan)...)
	if err := e.warnOfMissingServices(ctx, c.Cluster); err != nil {
		e.Skip("whether the checkpoint's Services still exist: %v", err)
	}
	return e, nil
}

func (e *effects) warnOfGatewayAccess() {
	if e.AddsGatewayAccess() {
		e.Warn("the Gateway API's objects and their status are not rolled back",
			"a rollback restores access that a Gateway, a ListenerSet or a Namespace's labels have revoked since",
			"it does not restore deleted DNS records; repair the objects and resume, so that their routes are Accepted again")
	}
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
func alignVersions(runningOutput, targetOutput *compare.Side, runningPlan, targetPlan *plan.Plan) {
	runningFiles := sets.New(runningPlan.Files...)
	for _, file := range targetPlan.Files {
		isInBoth := runningOutput.Versions[file.Path] != "" && targetOutput.Versions[file.Path] != ""
		if file.Kind == plan.FileCert && isInBoth && runningFiles.Has(file) {
			targetOutput.Versions[file.Path] = runningOutput.Versions[file.Path]
		}
	}
}

// warnOfKeys names the certificates that were replaced or removed since the checkpoint. Uncertain ones are already in NotChecked.
func (e *effects) warnOfKeys(runningOutput, targetOutput *compare.Side, targetPlan *plan.Plan) {
	for _, file := range targetPlan.Files {
		runningVersion := runningOutput.Versions[file.Path]
		targetVersion := targetOutput.Versions[file.Path]
		wasRemoved := runningVersion == ""
		isCertain := wasRemoved || content.ProvesChange(runningVersion, targetVersion)
		if file.Kind == plan.FileCert && runningVersion != targetVersion && isCertain {
			e.Warn("earlier certificates and keys that may return, even if they were leaked or revoked", e.Describe(file.Path))
		}
	}
}

const expiryWarning = "certificates that expire within a week or have expired; renewals wait until you resume"

// servicePort identifies a port of a Service. port is its name or its number.
type servicePort struct{ namespace, service, port string }

// warnOfMissingServices names the Service ports of the target for which the cluster can no longer have endpoints.
func (e *effects) warnOfMissingServices(ctx context.Context, cluster *source.Cluster) error {
	references, err := endpoints.References(e.targetOutput.Files[plan.ConfigPath])
	if err != nil || len(references) == 0 {
		return err
	}

	items, err := cluster.ListRaw(ctx, corev1.SchemeGroupVersion, corev1.NamespaceAll, "services")
	if err != nil {
		return fmt.Errorf("listing services: %w", err)
	}

	existing := sets.New[servicePort]()
	for _, item := range items {
		var s corev1.Service
		if err := json.Unmarshal(item, &s); err != nil {
			return fmt.Errorf("decoding a Service: %w", err)
		}
		if s.Spec.Type == corev1.ServiceTypeExternalName {
			continue
		}

		for _, port := range s.Spec.Ports {
			// A backend can refer to the port by its name or by its number.
			existing.Insert(servicePort{s.Namespace, s.Name, port.Name}, servicePort{s.Namespace, s.Name, fmt.Sprint(port.Port)})
		}
	}

	for _, backend := range slices.Sorted(maps.Keys(references)) {
		if r := references[backend]; !existing.Has(servicePort{r.Namespace, r.Service, r.Port}) {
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
	ctx, cancel := context.WithTimeout(ctx, source.ProbeTimeout)
	defer cancel()
	if fetched, err := c.Cluster.FetchComplete(ctx, v); err == nil {
		return fetched
	}
	return v
}

// findRunning returns the plan and name of the intended checkpoint, or else of the newest usable one. A rollback must work even
// if the intended checkpoint is missing or damaged, so that is no error. unchecked then says what the comparison misses.
func findRunning(f *fleet) (p *plan.Plan, name string, unchecked []string) {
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

// returningCredentials returns the secret files and CA bundles that a rollback would bring back or change. It needs no
// Secrets, because the plans have a digest or a seal (a keyed digest) for each file.
func returningCredentials(runningPlan, targetPlan *plan.Plan) (paths []string) {
	runningDigests := map[string]string{}
	for _, file := range runningPlan.Files {
		runningDigests[file.Path] = file.Digest + file.Seal
	}

	for _, file := range targetPlan.Files {
		isCredential := file.Seal != "" || file.Kind == plan.FileCA
		differs := runningDigests[file.Path] != file.Digest+file.Seal
		if isCredential && !pack.IsInternal(file.Path) && differs {
			paths = append(paths, file.Path)
		}
	}
	return paths
}

// returningServers describes the server addresses that are enabled in a backend of the target, but not in the running one.
func returningServers(runningPlan, targetPlan *plan.Plan) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(targetPlan.Backends)) {
		for _, s := range targetPlan.Backends[name].Servers {
			isSame := func(other plan.Server) bool {
				return !other.Disabled && other.Address == s.Address && other.Port == s.Port
			}
			if !s.Disabled && !slices.ContainsFunc(runningPlan.Backends[name].Servers, isSame) {
				lines = append(lines, fmt.Sprintf("backend %s: %s port %d", name, s.Address, s.Port))
			}
		}
	}
	return lines
}
