package server

import (
	"context"
	"maps"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
)

// maxDraining limits the removed servers that a worker keeps for their open requests.
const maxDraining = 2000

// drainingSet holds the servers and backends that were removed from the output, but that a worker
// cannot delete until their requests end. They get no new requests. The journal stores the set, so
// that a restarted agent can tell them from servers that someone else added.
type drainingSet struct {
	Worker haproxy.WorkerID `json:"worker"`
	// Objects is keyed by "backend/server" or "backend".
	Objects map[string]runtimeapi.DrainingObject `json:"objects"`
}

// drainingObjects returns a copy of the current worker's draining objects.
func (a *agent) drainingObjects() map[string]runtimeapi.DrainingObject {
	objects := map[string]runtimeapi.DrainingObject{}
	if a.journal.Draining.Worker == a.observed.WorkerID() {
		maps.Copy(objects, a.journal.Draining.Objects)
	}
	return objects
}

// recordDraining stores the current worker's draining objects with the next write of the journal.
func (a *agent) recordDraining(objects map[string]runtimeapi.DrainingObject) {
	a.journal.Draining = drainingSet{}
	if len(objects) > 0 {
		a.journal.Draining = drainingSet{Worker: a.observed.WorkerID(), Objects: objects}
	}
}

// sweepDraining deletes the draining objects whose requests have ended, and enforces maxDraining.
func (a *agent) sweepDraining(ctx context.Context) {
	began := time.Now()
	workerRuns := a.observeErr == nil && !a.isStopping()
	sweptRecently := began.Sub(a.lastSweep) < watchInterval/2
	if len(a.journal.Draining.Objects) == 0 || !workerRuns || sweptRecently {
		return
	}

	a.lastSweep = began
	objects := a.drainingObjects()
	if runtimeapi.Sweep(ctx, &a.haproxy.CLI, a.haproxy.WorkerSocket, objects, a.maxDraining) {
		a.journalDirty = true
	}

	a.recordDraining(objects)
}
