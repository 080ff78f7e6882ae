package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/streamed"
)

// A backend can name a Service port instead of listing servers. streamed.Updater (a.endpoints) then manages its servers,
// and this file keeps the Updater in step with applies:
//
//   - trackOutputs tells it which file sets a worker may run, so that it subscribes to their Service ports.
//   - awaitEndpoints delays an apply until the endpoints of its new Service ports have arrived.
//   - correctNewWorker waits for it to bring a new worker up to date.
//   - auditEndpoints has it look for servers that someone else has changed.
//   - maintainEndpoints updates the servers on disk, and reloads if the worker rejects the Updater's commands.

// serverReloadInterval limits how soon after a reload the agent reloads again because HAProxy rejects a server at runtime.
const serverReloadInterval = 10 * time.Second

// configProof identifies the content of a set's configuration. It is the key of a.outputs.
func configProof(s *filestore.Set) string { return s.Index[api.ConfigPath].Proof }

// outputOf returns a set's references: the comments with which its backends name Service ports. It returns nil if
// the set is nil, has no references, or has not passed parseOutput.
func (a *agent) outputOf(s *filestore.Set) *streamed.ParsedOutput {
	if s == nil {
		return nil
	}
	return a.outputs[configProof(s)]
}

// parseOutput reads the references of a set, unless a tracked set has the same configuration.
func (a *agent) parseOutput(s *filestore.Set) error {
	if _, parsed := a.outputs[configProof(s)]; parsed {
		return nil
	}

	config, err := s.ReadFile(a.layout, api.ConfigPath)
	if err != nil {
		return err
	}
	if api.Declare(api.File{}, config).Proof != configProof(s) {
		return fmt.Errorf("%q was modified", api.ConfigPath)
	}

	output, err := streamed.ParseOutput(config)
	if err != nil {
		return badRequest(api.StageParts, "%s: %w", api.ConfigPath, err)
	}

	a.outputs[configProof(s)] = output
	return nil
}

// trackOutputs subscribes to the endpoints of the committed, scheduled and incoming sets. If the incoming set has
// inherited the committed set's nonce, its references apply to the running worker.
func (a *agent) trackOutputs(ctx context.Context) {
	tracked := map[string]*streamed.ParsedOutput{}
	proofs := sets.New[string]()
	for _, s := range []*filestore.Set{a.current, a.scheduled, a.incoming} {
		if s == nil {
			continue
		}
		if _, parsed := a.outputs[configProof(s)]; !parsed {
			// Tracking an unreadable set as one without references would discard the stored endpoints, which a repair needs.
			continue
		}

		proofs.Insert(configProof(s))
		tracked[s.Nonce()] = a.outputOf(s)
		// An incoming set with the same nonce overwrites that entry. A second one, under a key that no worker reports,
		// keeps this set's subscriptions in case it is restored.
		tracked[s.ID] = a.outputOf(s)
	}

	if maps.Equal(tracked, a.tracked) {
		return
	}

	a.tracked = tracked
	a.endpoints.Track(ctx, tracked)
	maps.DeleteFunc(a.outputs, func(proof string, _ *streamed.ParsedOutput) bool { return !proofs.Has(proof) })
	maps.DeleteFunc(a.filled, func(id string, _ filledConfig) bool { return tracked[id] == nil })
}

func (a *agent) setIncoming(ctx context.Context, s *filestore.Set) {
	a.incoming = s
	a.trackOutputs(ctx)
}

// restoreOutputs tracks the sets that a previous agent process left, including one that it had just switched to.
func (a *agent) restoreOutputs(ctx context.Context) {
	if p := a.journal.Pending; p != nil {
		if target, _ := os.Readlink(a.layout.Current()); target == filestore.CurrentTarget(p.Set) {
			a.incoming, _ = filestore.LoadSet(a.layout, p.Set) // resolvePending rolls an unreadable set back.
		}
	}

	for _, s := range []*filestore.Set{a.current, a.scheduled, a.incoming} {
		if s == nil {
			continue
		}
		if err := a.parseOutput(s); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to read the Service ports of a file set", "set", s.ID)
		}

		filled, _ := filestore.ReadFilled(a.layout, s.ID) // The verification of the files reports the error.
		a.endpoints.Inherit(a.outputOf(s), filled)
	}

	a.trackOutputs(ctx)
}

// errNoEndpoints marks an apply that has to be retried because its endpoints are not available.
var errNoEndpoints = errors.New("the endpoints of the configuration's Services are not available")

// awaitEndpoints makes an upload the incoming set, and waits for answers about the Service ports that it adds.
func (a *agent) awaitEndpoints(ctx context.Context, up *upload) error {
	incoming := up.newSet()
	err := a.parseOutput(incoming)
	if err != nil && !up.staging.Have[api.ConfigPath] {
		// The request omits the configuration, so take it from another set or ask for it.
		if err := a.collectFiles(up); err != nil {
			return err
		}

		err = a.parseOutput(incoming)
	}
	if err != nil {
		return err
	}

	a.setIncoming(ctx, incoming)
	allUnknown, err := a.endpoints.Await(ctx, a.outputOf(incoming), a.outputOf(a.current))

	// A pod's first output must not make it Ready without any servers. A pod that already serves accepts unknown answers.
	if allUnknown && (a.current == nil || !a.current.IsOutput()) {
		err = errors.New("no controller can read any of them")
	}
	if err != nil {
		return &requestError{http.StatusServiceUnavailable, api.StageEndpoints, fmt.Errorf("%w: %w", errNoEndpoints, err)}
	}
	return nil
}

// correctNewWorker waits until a worker has the endpoint changes that arrived while it loaded its files. A failure
// is not the output's fault, so it is only logged, and the Updater keeps retrying.
func (a *agent) correctNewWorker(ctx context.Context, loaded haproxy.Observation) {
	nonce := loaded.Info.Description
	if a.tracked[nonce] == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, haproxy.CommandTimeout)
	defer cancel()
	if err := a.endpoints.Sync(ctx, loaded.WorkerID()); err != nil {
		klog.FromContext(ctx).Error(err, "Failed to correct the servers of the new worker, will retry")
	}
}

// auditEndpoints compares the worker's streamed servers with the endpoint state. It records a difference as past
// drift, because the difference is corrected at once.
func (a *agent) auditEndpoints(ctx context.Context) error {
	if !a.hasStreamedServers() {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, haproxy.CommandTimeout)
	defer cancel()
	actual, err := haproxy.ListServers(ctx, a.haproxy.WorkerSocket, "")
	if err != nil {
		return err
	}
	return a.auditServers(ctx, actual)
}

func (a *agent) hasStreamedServers() bool {
	return a.outputOf(a.current) != nil && a.workerStatus() == api.WorkerOwned && !a.isStopping()
}

// auditServers is auditEndpoints for a caller that has already listed the worker's servers.
func (a *agent) auditServers(ctx context.Context, actual map[string][]haproxy.Server) error {
	if !a.hasStreamedServers() {
		return nil
	}

	detail, err := a.endpoints.Audit(ctx, a.observed.WorkerID(), actual)
	if detail != "" {
		a.noteDrift(&runtimeapi.DriftError{Invariant: runtimeapi.ViolationServers, Detail: detail})
		a.metrics.violations.WithLabelValues(runtimeapi.ViolationServers).Inc()
		klog.FromContext(ctx).Info("Corrected servers that someone else had changed", "detail", detail)
	}
	return err
}

// maintainEndpoints is the watch loop's part of keeping the endpoints current.
func (a *agent) maintainEndpoints(ctx context.Context) {
	a.trackOutputs(ctx)
	if time.Since(a.lastFill) >= fillInterval {
		a.refill(ctx)
	}
	if !a.endpoints.NeedsReload() || time.Since(a.lastReload) < max(serverReloadInterval, a.config.MinReloadInterval) {
		return
	}
	if a.isIntact() && !a.isStopping() && a.checkFiles() == nil && a.makeRoomForReload(ctx, a.observed) {
		klog.FromContext(ctx).Info("Reloading because the worker rejects a change of its servers")
		outcome := a.reload(context.WithoutCancel(ctx), a.nonce())
		a.recordObservation(ctx, outcome.After, outcome.Err)
	}
}
