package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
)

// fileGroups is the number of steps among which a drift check divides the files. A file's group depends only on its
// path, so consecutive checks reach it at the same point, however the set changes.
const fileGroups = 64

// errNotIntact ends the steps of a drift check if the pod is already known not to run its committed set.
var errNotIntact = errors.New("worker or files do not match the committed set")

// driftCheck verifies the same things as agent.verifiedState, but holds the agent's lock for only one step at a time.
// Each step examines the set that is committed at that moment. An apply between two steps therefore causes no false
// drift and does not restart the check.
//
// Drift is a change of the files or the worker that the agent did not make. The first steps check the set's layout, list
// the worker's files, and compare its servers and crt-lists. Each further step hashes and compares one group of files.
type driftCheck struct {
	agent *agent
	// maxAge skips the steps if a verification found no drift at most this long ago. Zero never skips them.
	maxAge time.Duration
	// pause is called without the lock after each step, with the fraction of the steps that are done.
	pause func(ctx context.Context, done float64) error

	// certificates holds the paths of the worker's certificates, and patterns those of its maps and ACLs. They
	// were listed when the committed set had the files in listedFor.
	certificates, patterns sets.Set[string]
	listedFor              map[string]api.File
}

// certificateMatch identifies the content of a certificate file, and the hash of what the worker showed for that
// certificate when the two matched.
type certificateMatch struct {
	proof       string
	description [sha256.Size]byte
}

type driftStep func(context.Context, *runtimeapi.Client) error

// run returns the pod's verified state. If a step fails, agent.verifiedState decides whether that is drift.
func (d *driftCheck) run(ctx context.Context) (*snapshot, error) {
	a := d.agent

	// Reuse a recent verification. Skip this for an unresponsive worker, because verifiedState would wait for it a
	// second time, and the request would time out.
	if d.maxAge > 0 && a.published.Load().state.WorkerStatus == api.WorkerOwned {
		recent := false
		state, err := a.refreshedState(ctx, func() { recent = a.isIntact() && time.Since(a.verifiedAt) <= d.maxAge })
		if err != nil || recent {
			return state, err
		}
	}

	steps := d.steps()
	for i, step := range steps {
		if err := d.runStep(ctx, step); err != nil {
			klog.FromContext(ctx).V(2).Info("Step of a drift check failed, verifying everything", "step", i, "err", err)
			return a.verifiedState(ctx)
		}
		if err := d.pause(ctx, float64(i+1)/float64(len(steps))); err != nil {
			return nil, err
		}
	}
	return a.refreshedState(ctx, a.noteVerified)
}

func (d *driftCheck) steps() []driftStep {
	a := d.agent
	steps := []driftStep{
		func(context.Context, *runtimeapi.Client) error {
			return errors.Join(a.checkCurrentLink(), filestore.VerifySetLayout(a.layout, a.current), a.verifyFilled(a.current))
		},
		d.listLoadedFiles,
		func(ctx context.Context, c *runtimeapi.Client) error {
			actual, err := haproxy.ListServers(ctx, a.haproxy.WorkerSocket, "")
			if err != nil {
				return err
			}
			return errors.Join(c.CompareListedServers(actual), a.auditServers(ctx, actual))
		},
		func(ctx context.Context, c *runtimeapi.Client) error { return c.CompareCRTLists(ctx) },
	}
	for group := range uint64(fileGroups) {
		steps = append(steps, func(ctx context.Context, c *runtimeapi.Client) error { return d.verifyGroup(ctx, c, group) })
	}
	return steps
}

func (d *driftCheck) runStep(ctx context.Context, step driftStep) error {
	a := d.agent
	if err := a.lock.Acquire(ctx, 1); err != nil {
		return err
	}

	defer a.lock.Release(1)
	if !a.isIntact() {
		return errNotIntact
	}

	// Use the worker's own socket, which is faster than going through the master.
	c, err := a.newRuntimeClient(a.current, a.haproxy.WorkerSocket, "")
	if err != nil {
		return err
	}

	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, haproxy.CommandTimeout)
	defer cancel()
	return step(ctx, c)
}

func (d *driftCheck) listLoadedFiles(ctx context.Context, c *runtimeapi.Client) error {
	paths, err := c.ListCertificates(ctx)
	if err != nil {
		return err
	}
	d.listedFor = c.Files
	d.certificates = sets.New(paths...)
	d.patterns, err = c.ListPatternFiles(ctx)
	return err
}

// verifyGroup hashes one group of files and compares the worker with them.
func (d *driftCheck) verifyGroup(ctx context.Context, c *runtimeapi.Client, group uint64) error {
	var files []api.File
	for _, file := range d.agent.current.Files {
		if xxhash.Sum64String(file.Path)%fileGroups == group {
			files = append(files, file)
		}
	}

	if err := filestore.VerifyContent(c.Root, files); err != nil {
		return err
	}

	// If an apply has added a file since the worker's files were listed, list them again.
	isNew := func(file api.File) bool {
		_, listed := d.listedFor[file.Path]
		return !listed
	}
	if slices.ContainsFunc(files, isNew) {
		if err := d.listLoadedFiles(ctx, c); err != nil {
			return err
		}
	}

	var certificates []string
	patterns := map[string]bool{}
	for _, file := range files {
		if d.certificates.Has(file.Path) {
			certificates = append(certificates, file.Path)
		}
		if d.patterns.Has(file.Path) {
			patterns[file.Path] = true
		}
	}

	if err := d.compareCertificates(ctx, c, group, certificates); err != nil {
		return err
	}
	if len(patterns) == 0 {
		return nil
	}

	c.Changed = patterns // limits the comparison to this group
	return errors.Join(c.ComparePatterns(ctx, "map"), c.ComparePatterns(ctx, "acl"))
}

// compareCertificates compares the worker with the certificates of one group. Their files have just been hashed, so it
// skips each pair of a file and a description that matched in the last check. It stores the matches for the next one.
func (d *driftCheck) compareCertificates(ctx context.Context, c *runtimeapi.Client, group uint64, certificates []string) error {
	before := d.agent.matchedCertificates[group]
	matched := make(sets.Set[certificateMatch], len(certificates))
	d.agent.matchedCertificates[group] = matched
	compare := func(path, shown string) error {
		match := certificateMatch{proof: c.Files[path].Proof, description: sha256.Sum256([]byte(shown))}
		if !before.Has(match) {
			if err := c.CompareCertificate(path, shown); err != nil {
				return err
			}
		}

		matched.Insert(match)
		return nil
	}
	return c.CompareFingerprints(ctx, certificates, compare)
}

// spreadOver returns a pause that spreads the steps of a drift check evenly, starting now. It stops waiting when
// hurry is closed.
func spreadOver(duration time.Duration, hurry <-chan struct{}) func(context.Context, float64) error {
	began := time.Now()
	return func(ctx context.Context, done float64) error {
		select {
		case <-ctx.Done():
		case <-hurry:
		case <-time.After(time.Duration(done*float64(duration)) - time.Since(began)):
		}
		return context.Cause(ctx)
	}
}

// isIntact reports whether the worker and the files match the committed set, as of the last checks. It reads nothing.
func (a *agent) isIntact() bool {
	return a.current != nil && a.workerStatus() == api.WorkerOwned && a.violation() == ""
}

// noteVerified records the end of a verification of all files and the worker.
func (a *agent) noteVerified() {
	a.verifiedAt = time.Time{}
	if a.isIntact() {
		a.verifiedAt = time.Now()
	}
}

// refreshedState observes HAProxy, calls locked under the same lock, and returns the resulting state.
func (a *agent) refreshedState(ctx context.Context, locked func()) (*snapshot, error) {
	if err := a.lock.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer a.lock.Release(1)
	a.refresh(context.WithoutCancel(ctx)) // A canceled request must not make the worker appear absent.
	locked()
	a.publishState()
	return a.published.Load(), nil
}
