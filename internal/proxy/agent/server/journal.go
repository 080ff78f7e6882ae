package server

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/fence"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/util/bounded"
)

const journalVersion = 1

// maxJournalBytes limits the size of the journal when it is read. The largest field is Draining,
// to which each operation of an apply can add an object.
const maxJournalBytes = api.MaxManifestBytes

// journal is the state that the agent persists across its own restarts.
//
// A set is the files of one output (filestore.Set). A switch points the "current" symlink to another set, and the set is
// committed once a worker is verified to run it.
//
// A token (api.Token) is not a credential. It is the leader's epoch and a sequence number, which put the applies in order.
type journal struct {
	Version      int    `json:"version"`
	TemplateUID  string `json:"template_uid,omitempty"`
	TemplateName string `json:"template_name,omitempty"`

	// Fence is separate from AppliedToken so that a pod that never accepted an output remains a bootstrap pod.
	fence.Fence
	AppliedToken api.Token `json:"applied_token"`
	// Generation counts the commits.
	Generation uint64 `json:"generation"`

	// Current is the ID of the committed set. Good lists the sets that a worker was verified to
	// run, newest first.
	Current string    `json:"current"`
	Good    []goodSet `json:"good,omitempty"`
	// Pending is written before a switch and cleared once the result is known. Finding it at
	// startup means that the agent crashed during the switch.
	Pending *pendingApply `json:"pending,omitempty"`
	// Scheduled is an accepted set that is waiting for its reload. It is not current yet, so if
	// HAProxy's container restarts first, it starts with the verified set.
	Scheduled *scheduledApply `json:"scheduled,omitempty"`
	// RestoreWorker tells repairWorker which worker it may keep. A restore switches back to the
	// committed set after a failed apply, but that changes only the files. There are three states:
	//   - nil: no repair is due. repairWorker and commit return to this state.
	//   - A worker's ID: that worker predates the switch, so it is the only one known to run the
	//     committed set. Any other worker is replaced by a reload.
	//   - The zero ID, which no worker has: runtime operations have modified the worker, so it is
	//     replaced in any case.
	RestoreWorker *haproxy.WorkerID `json:"rollback_worker,omitempty"` // Other versions of the agent read this key.
	// Draining holds the servers and backends that were removed from the output, but that the worker
	// cannot delete until their requests end. Replace it instead of modifying its map, because
	// published snapshots share the map.
	Draining drainingSet `json:"draining,omitzero"`
	// Disowned means that the pod's files may not match the set named in Current. It is set when
	// the journal cannot be loaded (restoreState), when the files fail their digests (verifyFiles),
	// and when a pod that has applied an output is initialized again (freshJournal). Only commit
	// clears it. Correcting the files does not, because HAProxy may have loaded the modified ones.
	Disowned bool `json:"disowned,omitempty"`

	LastApply *api.Result `json:"last_apply,omitempty"`
	// LastManifest is the hash of the last committed manifest, used to detect retries.
	LastManifest string `json:"last_manifest,omitempty"`
}

// pendingApply is an apply in progress.
type pendingApply struct {
	Set      string    `json:"set"`
	Token    api.Token `json:"token"`
	Manifest string    `json:"manifest"`
	// NewTemplateUID is set if the apply comes from the controller of a template that was deleted and recreated. It
	// replaces the pod's template UID when the apply is committed.
	NewTemplateUID string `json:"new_template_uid,omitempty"`
	// Previous is the target of the "current" symlink before the switch.
	Previous string `json:"previous"`
	// Worker is the last worker observed before the switch. It is zero if runtime operations
	// modified that worker.
	Worker haproxy.WorkerID `json:"worker"`
	// Canary means that the commit depends on probes, so a restarted agent must not adopt the set.
	Canary bool `json:"canary,omitempty"`
}

// scheduledApply is an accepted apply whose reload is deferred.
type scheduledApply struct {
	Set      string      `json:"set"`
	Plan     api.PlanRef `json:"plan"`
	Token    api.Token   `json:"token"`
	Manifest string      `json:"manifest"`
	// NewTemplateUID is the same as in pendingApply.
	NewTemplateUID string `json:"new_template_uid,omitempty"`
	// Due is the time of the reload. A newer apply replaces the set but keeps this time.
	Due time.Time `json:"due"`
	// WorkerModified means that a failed in-place update has left some of its operations in the worker.
	WorkerModified bool `json:"worker_modified,omitempty"`
}

// goodSet is a set that a worker was verified to run.
type goodSet struct {
	Set  string      `json:"set"`
	Plan api.PlanRef `json:"plan"`
}

func decodeJournal(raw []byte) (*journal, error) {
	var j journal
	if err := decodeStrict(raw, &j); err != nil {
		return nil, err
	}
	if j.Version != journalVersion {
		return nil, fmt.Errorf("journal version %d, want %d", j.Version, journalVersion)
	}

	for _, id := range j.sets() {
		if !filestore.IsSetID(id) {
			return nil, fmt.Errorf("invalid set ID %q", id)
		}
	}
	return &j, nil
}

func loadJournal(layout filestore.Layout) (*journal, error) {
	raw, err := bounded.ReadFile(layout.Journal(), maxJournalBytes)
	if err != nil {
		return nil, fmt.Errorf("reading journal: %w", err)
	}
	j, err := decodeJournal(raw)
	if err != nil {
		return nil, fmt.Errorf("decoding journal: %w", err)
	}
	return j, nil
}

func saveJournal(disk *filestore.Disk, layout filestore.Layout, j *journal) error {
	j.Version = journalVersion
	raw, err := json.MarshalIndent(j, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding journal: %w", err)
	}
	if err := disk.Replace(layout.Journal(), append(raw, '\n')); err != nil {
		return fmt.Errorf("writing journal: %w", err)
	}
	return nil
}

// addGood puts a verified set at the front of Good and drops the oldest beyond filestore.MaxGoodSets.
func (j *journal) addGood(s *filestore.Set) {
	good := []goodSet{{Set: s.ID, Plan: s.Ref()}}
	for _, other := range j.Good {
		if other.Set != s.ID && len(good) < filestore.MaxGoodSets {
			good = append(good, other)
		}
	}
	j.Good = good
}

// sets returns the IDs of all sets that the journal references.
func (j *journal) sets() []string {
	ids := []string{j.Current}
	for _, good := range j.Good {
		ids = append(ids, good.Set)
	}

	if j.Pending != nil {
		ids = append(ids, j.Pending.Set)
	}
	if j.Scheduled != nil {
		ids = append(ids, j.Scheduled.Set)
	}
	return ids
}

// slots returns the slots (reusable directories) of all sets that the journal references.
func (j *journal) slots() map[string]bool {
	named := make(map[string]bool)
	for _, id := range j.sets() {
		named[filestore.SlotOf(id)] = true
	}
	return named
}

func (j *journal) template() fence.Template {
	return fence.Template{UID: j.TemplateUID, Name: j.TemplateName}
}

// token returns the token of the last accepted output, even if its reload is still scheduled.
func (j *journal) token() api.Token {
	if j.Scheduled != nil {
		return j.Scheduled.Token
	}
	return j.AppliedToken
}

// workerModified reports whether a failed in-place update has left operations in the worker, which now waits for the
// scheduled reload. That worker may hold a mix of two sets, so it must be replaced even if the reload is canceled or fails.
func (j *journal) workerModified() bool { return j.Scheduled != nil && j.Scheduled.WorkerModified }

// reusableSets returns the sets from which a new set can reuse files, newest first.
func (j *journal) reusableSets() []string {
	if j.Scheduled != nil {
		return []string{j.Scheduled.Set, j.Current}
	}
	return []string{j.Current}
}
