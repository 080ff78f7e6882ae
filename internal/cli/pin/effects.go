package pin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/content"
	"github.com/holdfast-project/holdfast/internal/cli/diff"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/ingress/access"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/render/routing"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// section is a list of effects of one kind. It may be empty.
type section struct {
	title string
	lines []string
}

// effects describes a rollback.
type effects struct {
	// target is the name of the RetainedCheckpoint.
	target         string
	risks, changes []section
	// running is the name of the checkpoint with which target was compared, or empty.
	running string
}

// notChecked is the title of the risks that could not be assessed.
const notChecked = "WARNING: not checked"

// addsRiskTo reports whether e has a risk that is not among the effects already shown. It ignores the section notChecked of e.
func (e *effects) addsRiskTo(shown *effects) bool {
	var known []string
	for _, s := range shown.risks {
		known = append(known, s.lines...)
	}
	isNew := func(line string) bool { return !slices.Contains(known, line) }
	return slices.ContainsFunc(e.risks, func(s section) bool { return s.title != notChecked && slices.ContainsFunc(s.lines, isNew) })
}

// planRollback finds a usable checkpoint, and compares it with the one that the fleet runs.
func (c *Command) planRollback(ctx context.Context, ref string) (*fleet, *effects, error) {
	f, err := c.readWithCheckpoints(ctx)
	if err != nil {
		return nil, nil, err
	}
	found, err := f.report.Find(ref)
	if err != nil {
		return nil, nil, fmt.Errorf("%w; omit the name to list the checkpoints", err)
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
	if certificates := served.Status.Certificates; certificates != nil && certificates.Unreadable > 0 {
		unchecked = append(unchecked, fmt.Sprintf("the expiry of %d certificates that could not be read", certificates.Unreadable))
	}
	weakened, uncheckedAccess := weakenedAccess(from, to)
	return f, &effects{target: target.Name, running: running, changes: changesBetween(from, to), risks: []section{
		{"WARNING: paths that reopen or lose protection", weakened},
		{"WARNING: earlier passwords and CA bundles that return", returningCredentials(from, to)},
		{"WARNING: expired certificates", expiredCertificates(inventory.CertificatesOf(served), f.now())},
		{"WARNING: listed servers that return, whose addresses may have new owners", returningServers(from, to)},
		{notChecked, append(unchecked, uncheckedAccess...)},
	}}, nil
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

// weakenedAccess describes the routes that would lose protection, and what could not be compared.
func weakenedAccess(from, to *plan.Plan) (lines, unchecked []string) {
	d := access.Compare(from.Maps, to.Maps, nil)
	for _, w := range d.Weakened {
		lines = append(lines, fmt.Sprintf("Ingress %s/%s: %s -> %s: %s", w.Before.Namespace, w.Before.Ingress, w.Before, w.After, w.Reason))
	}
	for _, namespace := range d.Skipped {
		unchecked = append(unchecked, fmt.Sprintf("access in namespace %s, whose routes take too long to compare", namespace))
	}
	if d.Changed == nil {
		unchecked = append(unchecked, "access, because the checkpoint is not from the Ingress library")
	} else if !slices.Equal(coreDigests(from), coreDigests(to)) {
		unchecked = append(unchecked, "access rules in the global settings and frontends, which differ")
	}
	slices.Sort(lines)
	return slices.Compact(lines), unchecked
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

func expiredCertificates(all []views.Certificate, now time.Time) (lines []string) {
	for _, c := range all {
		if now.After(c.NotAfter.Time) {
			lines = append(lines, fmt.Sprintf("%s: expired at %s", cmp.Or(strings.Join(c.Names, ", "), c.Path), display.FormatTime(c.NotAfter.Time)))
		}
	}
	return lines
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

func changesBetween(from, to *plan.Plan) []section {
	describe := func(routes []routing.Route) (lines []string) {
		for _, r := range routes {
			lines = append(lines, fmt.Sprintf("%s -> %s (%s)", r.Key, r.Backend, path.Base(r.Map)))
		}
		return lines
	}
	var parts []string
	for _, change := range diff.Plans(from, to) {
		if change.Part != plan.OutcomesPath {
			parts = append(parts, change.Part+": "+change.How)
		}
	}
	routes := routing.Diff(routing.New(from, nil, nil), routing.New(to, nil, nil)).Routes
	changed := changedRoutes(from, to) // routes.Changed without the routes that differ only in their guards
	if others := len(routes.Changed) - len(changed); others > 0 {
		parts = slices.Insert(parts, 0, fmt.Sprintf("the check for ambiguous paths, on other routes to Services whose protection changes: %d", others))
	}
	return []section{
		{"Routes that return, even if they were deleted on purpose", describe(routes.Added)},
		{"Routes that are removed", describe(routes.Removed)},
		{"Routes that change", changed},
		{"Sections and files that differ", parts},
	}
}

// changedRoutes describes the routes whose backend or settings differ. It ignores their guards, because protecting
// one route adds a guard to every route of the same Service.
func changedRoutes(from, to *plan.Plan) (lines []string) {
	withoutGuards := func(p *plan.Plan) *routing.Table {
		return routing.New(&plan.Plan{Backends: p.Backends, Maps: rows.Maps(p.Maps).WithoutGuards()}, nil, nil)
	}
	before := withoutGuards(from)
	current := diff.Backends(before)
	for _, r := range routing.Diff(before, withoutGuards(to)).Routes.Changed {
		detail := "with other settings"
		if backend := current[[2]string{r.Map, r.Key}]; backend != r.Backend {
			detail = "instead of " + backend
		}
		lines = append(lines, fmt.Sprintf("%s -> %s, %s (%s)", r.Key, r.Backend, detail, path.Base(r.Map)))
	}
	return lines
}
