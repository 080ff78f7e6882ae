package dryrun

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/standin"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
)

// PrintPending compares the served checkpoint with the output for the cluster's current inputs. For a pinned fleet, that is
// the effect of resuming.
func PrintPending(ctx context.Context, out io.Writer, cluster *source.Cluster, namespace, template string) error {
	r := newRun(Request{Cluster: cluster, Namespace: namespace, Template: template, Now: time.Now()})
	_, current, err := r.readCluster(ctx)
	if err != nil {
		return err
	}
	if len(r.report.NotChecked) > 0 {
		return fmt.Errorf("cannot check %s", display.Printable(r.report.NotChecked[0]))
	}

	r.noteUnreadInputs(current.template, current.template)
	r.removeCRDDefaults(ctx, current)
	pending, err := r.render(ctx, current)
	if err != nil {
		return fmt.Errorf("rendering the cluster's inputs: %s", display.Printable(err.Error()))
	}

	isCertain := r.keepFetchedFiles(pending)
	r.compare(redacted(r.served, current.template), pending)

	if !isCertain {
		r.report.Skip("the content of the HTTP resources, because nothing is fetched")
		r.report.FleetUncertain = true
		for _, change := range r.report.Fleet {
			change.Text += " (uncertain: rendered with empty HTTP resources)"
		}
	}
	if r.noteOtherBuiltInTemplate(current.template) {
		r.report.FleetUncertain = true
		r.report.Warn("another built-in template", "the changes of the fleet's settings may come from the plugin's release")
	}

	r.noteDefaultCertificate(ctx, pending)
	r.report.assume("HAProxy accepts the configuration. This preview does not run haproxy -c.")
	r.report.assume("The tenants' Secrets exist and are valid. Their changes since the pin take effect too, but are not shown.")
	removesGatewayAccess := r.report.RemovesGatewayAccess()
	parents := r.parentsOfAffectedRoutes(pending)
	for _, p := range pending.allProblems() {
		isAffected := r.report.Objects[p.Object] != nil
		mayBeCause := removesGatewayAccess && (p.Kind == model.KindGateway || parents.Has(p.Object))
		if isAffected || mayBeCause {
			r.report.Warn("problems of the affected objects", fmt.Sprintf("%s: %s: %s", p.Object, p.Reason, p.Text()))
		}
	}

	if !r.servedIsIntended {
		r.report.Skip("the running configuration, which has no checkpoint; the newest checkpoint was compared instead")
	}

	deployed := routes.RevisionsOf(r.served).Union(routes.RevisionsOf(r.undone))
	refused := pending.refusals(nil, render.ServedObjects{Table: contents.Of(r.served, nil), Deployed: deployed})
	r.report.Warn("the namespace or the fleet is full, so the changes of these objects are held", describeRefusals(refused)...)
	r.warnOfRefusals(pending)
	r.warnOfRemovals(pending)

	mistakes := r.mistakenEdits(pending)
	var text strings.Builder
	compare.WriteSection(&text, "Edits with a mistake (correct them first; the rest of this preview assumes that they are deployed)", mistakes, 0)
	_, err = io.WriteString(out, r.report.WithReminder(text.String()+r.report.text()))
	return err
}

// mistakenEdits describes the edits of working Ingresses that close a path or have a typo. The controller may hold them, which
// depends on their earlier revisions (see admit.Breakage). Those are stored in a Secret, so a preview cannot tell.
func (r *run) mistakenEdits(pending *rendering) (lines []string) {
	served := routes.OutcomesOf(r.served)
	stored := routes.OutcomesOf(r.rendered)
	edited := sets.New[model.Object]()
	var undone []string
	for _, ingress := range pending.Served {
		o := parse.ObjectOf(ingress)
		switch was := served[o]; {
		case was.UID != string(ingress.UID), was.Digest == "", was.Closed:
			// It has no working revision.
		case r.rendered != nil && (was.UID != stored[o].UID || was.Digest != stored[o].Digest):
			undone = append(undone, o.QualifiedName())
		case was.Digest != parse.Digest(ingress):
			edited.Insert(o)
		}
	}

	if len(undone) > 0 {
		slices.Sort(undone)
		r.report.assume("The pinned checkpoint has no stored inputs, so Holdfast has no working version of the Ingresses that you rolled back. "+
			"If one has a mistake, resuming can take its site offline. Check them first: %s.", textutil.List(undone, maxListed))
	}

	for _, p := range pending.Problems {
		if edited.Has(p.Object) && (p.Effect == model.Closed || p.IsTypo) {
			lines = append(lines, fmt.Sprintf("%s: %s", p.Object, p.Text()))
		}
	}
	return lines
}

// warnOfRefusals names the objects that are refused now, but were not before the pin. The comparison misses those that the
// checkpoint lacks too. For example, a rollback has returned a host to its former owner, who keeps it.
func (r *run) warnOfRefusals(pending *rendering) {
	beforePin := routes.OutcomesOf(cmp.Or(r.undone, r.served))
	for _, p := range pending.Problems {
		was, existed := beforePin[p.Object]
		isRefused := p.Effect == model.Taken || existed && p.Effect >= model.Closed
		isKnown := was.Closed || slices.ContainsFunc(was.Problems, func(old routes.StoredProblem) bool { return old.Reason == string(p.Reason) })
		if isRefused && !isKnown && r.report.Objects[p.Object] == nil {
			r.report.Warn("these objects stay refused after you resume", fmt.Sprintf("%s: %s: %s", p.Object, p.Reason, p.Text()))
		}
	}
}

// defaultCertificatePath holds the default certificate, or else the fallback certificate.
const defaultCertificatePath = "ssl/_default.pem"

// noteDefaultCertificate reports that the default certificate may change, unless it is and stays the fallback certificate.
func (r *run) noteDefaultCertificate(ctx context.Context, pending *rendering) {
	if secret := optionsOf(pending.template).DefaultCertificate; secret.Name != "" {
		r.report.Skip("whether the checkpoint's default certificate is from %s; after a pause, the removal check refuses another Secret that is missing or unusable", secret)
	} else if _, exists := redacted(r.served, nil).Versions[defaultCertificatePath]; exists && !r.servesFallback(ctx) {
		r.report.Skip("the checkpoint's default certificate, which the fallback certificate may replace, because the template has no spec.ingress.tls.defaultCertificate")
	}
}

// servesFallback reports whether the aggregated API shows that the default certificate is a generated one, which is for no real host.
func (r *run) servesFallback(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, source.ProbeTimeout)
	defer cancel()
	complete, err := r.Cluster.FetchComplete(ctx, r.servedView)
	if err != nil {
		return false
	}

	for _, c := range inventory.CertificatesOf(complete) {
		if c.Path == defaultCertificatePath {
			return len(c.Names) == 1 && strings.HasSuffix(c.Names[0], ".invalid")
		}
	}
	return false
}

// warnOfRemovals predicts the removal check's verdict on resuming. After a pause, only the removals by a new template count. After a
// rollback all do, because they may be its unrepaired cause.
func (r *run) warnOfRemovals(pending *rendering) {
	excess := contents.ExcessRemovals(r.tableOf(r.served), r.tableOf(pending.output), pending.NamesWithoutCertificate,
		pending.maxRemovedPercent())
	if excess == nil {
		return
	}
	kind := "the removal check will refuse this, and block all changes; restore the routes, or set the override that kubectl retained status will show"
	if !r.rolledBack {
		kind = "many routes or TLS names disappear; the removal check refuses that unless their objects were edited or deleted"
	}
	r.report.Warn(kind, excess.Message)
}

// tableOf returns the table of an output whose certificates were not read. It assumes that each covers its SNI filters.
func (r *run) tableOf(o *checkpoint.Output) *contents.Table {
	files := redacted(o, nil).Files
	uses := map[string][]routes.Dependency{}
	for _, entry := range contents.ParseCRTList(string(files[compare.CRTListPath])) {
		hosts := slices.DeleteFunc(entry.SNIFilters, func(filter string) bool { return strings.HasSuffix(filter, ".invalid") })
		uses[entry.Cert] = append(uses[entry.Cert], routes.Dependency{Hosts: hosts})
	}

	for path := range uses {
		key := fmt.Sprintf("%#v", uses[path])
		if known := r.certificates[key]; known != nil {
			files[path] = known
			continue
		}

		secret, err := standin.Secret(uses[path], r.Now)
		if err != nil {
			r.report.Skip("the TLS names of %s: %v", path, err)
			continue
		}

		files[path] = secret.Data[corev1.TLSCertKey]
		r.certificates[key] = files[path]
	}
	return contents.New(o.Plan, func(path string) []byte { return files[path] }, nil)
}
