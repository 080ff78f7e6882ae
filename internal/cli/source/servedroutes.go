package source

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// ServedRoutesOf returns the views of a report, sorted by namespace and name. Unless the report is from the aggregated API, they
// are computed from one checkpoint of each fleet. The error says why the result may be incomplete.
func ServedRoutesOf(r *Report) (all []*views.ServedRoute, omitted error) {
	// ServedSource has stored objects to use instead of r.Served, if that list is incomplete.
	if r.ServedSource != nil {
		all, omitted = ServedRoutesOf(r.ServedSource)
		return all, errors.Join(omitted, r.ServedError)
	}
	if r.ViewSource != nil {
		return r.Served, r.ServedError
	}
	if len(r.Intents) == 0 {
		return nil, errors.New("the input has no HAProxyTemplateConfig")
	}
	return routesFromCheckpoints(r)
}

// routesFromCheckpoints computes the views of all fleets. An object that several fleets serve gets one merged view.
func routesFromCheckpoints(r *Report) (all []*views.ServedRoute, omitted error) {
	byObject := RouteSet{}
	for _, intent := range r.Intents {
		entries, err := entriesOf(r, intent)
		if err != nil {
			omitted = errors.Join(omitted,
				fmt.Errorf("fleet %s/%s: %w", display.Printable(intent.Namespace), display.Printable(intent.Name), err))
		}

		byObject.Add(intent.Namespace, intent.Name, entries)
	}
	return byObject.Sorted(), omitted
}

// RouteSet merges the entries of several fleets into one view for each object.
type RouteSet map[model.Object]*views.ServedRoute

// Add adds the entries of one fleet.
func (s RouteSet) Add(namespace, template string, entries []served.Entry) {
	for _, e := range entries {
		e.Status.Namespace = namespace
		e.Status.Name = template
		v := cmp.Or(s[e.Object], &views.ServedRoute{})
		v.Namespace = e.Object.Namespace
		v.Name = e.Object.RowName()
		hosts := served.MergeHosts(v.Status.Hosts, e.Hosts)
		v.Status = served.Merge(append(v.Status.Fleets, e.Status))
		v.Status.Hosts = hosts
		v.Status.Kind = e.Object.Kind
		v.Status.ObjectUID = types.UID(e.UID)
		s[e.Object] = v
	}
}

// Sorted returns the views, sorted by namespace and name.
func (s RouteSet) Sorted() (all []*views.ServedRoute) {
	for _, o := range slices.SortedFunc(maps.Keys(s), model.ByRowName) {
		all = append(all, s[o])
	}
	return all
}

// entriesOf evaluates a fleet's current checkpoint. It returns both entries and an error if that checkpoint may be out of date.
func entriesOf(r *Report, intent *views.DeploymentIntent) ([]served.Entry, error) {
	v := r.CurrentCheckpoint(intent)
	if v == nil {
		return nil, errors.New("there is no checkpoint")
	}

	loaded, err := loadServed(r, v)
	if err != nil {
		return nil, err
	}

	live := r.Leases[intent]
	live.Now = r.Input.TimeOf(intent.Namespace)
	if !r.Input.Live { // a backup without Leases is assumed to agree with its checkpoint
		live.Intent.Checksum = cmp.Or(live.Intent.Checksum, v.Status.Checksum)
		live.Report = cmp.Or(live.Report, &fleetstatus.LeaderReport{})
	}

	var runningErr error
	if running := live.RunningBefore(v, r.CheckpointsOf(intent)); running != nil {
		var previous *served.Checkpoint
		previous, runningErr = loadServed(r, running)
		loaded = loaded.Replacing(previous, live)
	}

	entries := live.MarkPending(loaded.Entries(live))
	if runningErr != nil {
		return entries, fmt.Errorf("some proxies still run an earlier configuration: %w", runningErr)
	}
	if changed, known := live.Intent.AccessChangedSince(v.Status.Checksum); !known || len(changed) > 0 {
		return entries, errors.New("the proxies may serve routes that no checkpoint has yet; if this lasts, run the status command")
	}
	return entries, checkDeploying(r, intent)
}

// loadServed evaluates one checkpoint.
func loadServed(r *Report, v *views.RetainedCheckpoint) (*served.Checkpoint, error) {
	files, err := readServedFiles(r, v)
	if err != nil {
		return nil, err
	}
	return served.Large.Load(v.Status.Checksum, files, inventory.CertificatesOf(v))
}

// readServedFiles returns the files of a checkpoint that served.Load needs, by path. They must all be verified.
func readServedFiles(r *Report, v *views.RetainedCheckpoint) (map[string][]byte, error) {
	c := r.StoredAs(ObjectKey{Kind: checkpoint.KindCfg, Namespace: v.Namespace, Name: v.Status.StoredName})
	unverified := fmt.Errorf("checkpoint %s is not verified; run the verify command for details", display.Printable(v.Name))
	if c.Verdict.State == checkpoint.Damaged || c.Verdict.PlanID == "" {
		return nil, unverified
	}

	files := map[string][]byte{}
	budget := checkpoint.NewLargeBudget()
	for _, a := range c.Verdict.Artifacts {
		if !served.Reads(pack.WholePath(a.RuntimePath)) {
			continue
		}
		if a.State != checkpoint.Verified {
			return nil, unverified
		}

		content, err := r.Input.ReadFile(ObjectKey{Kind: a.Kind, Namespace: v.Namespace, Name: a.Object}, budget)
		if err != nil {
			return nil, err
		}

		pack.AddContent(files, a.RuntimePath, content)
	}
	return files, nil
}

// checkDeploying returns an error if a fleet deploys no changes, so that its checkpoint may lack any number of them.
func checkDeploying(r *Report, intent *views.DeploymentIntent) error {
	const effect = "so this shows what is served, and waiting changes cannot be seen: new routes may be missing, and edited ones may appear as Served"
	if intent.Status.Pin != nil {
		return errors.New("it is pinned, " + effect)
	}
	rendering := inventory.FindCondition(intent.Status.Conditions, views.ConditionRendering)
	knowsLeader := r.Input.Live || r.Leases[intent].Report != nil // a backup may lack the Leases
	if knowsLeader && rendering.Status == metav1.ConditionFalse {
		return fmt.Errorf("it deploys no changes (%s), %s", display.Printable(rendering.Reason), effect)
	}
	return nil
}
