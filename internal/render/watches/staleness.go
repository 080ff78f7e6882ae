package watches

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// staleAfter is how long list and watch requests must fail before a resource is reported as stale,
// and how long they must succeed before the report is cleared. The delay covers API server
// restarts, and servers that accept a watch and then end it immediately.
const staleAfter = time.Minute

// watchFailure is the most recent failure to list or watch a resource in one namespace.
type watchFailure struct {
	err   error
	since time.Time
	// recoveredAt is when requests started to succeed again. It is zero while they fail.
	recoveredAt time.Time
}

// current returns the error if the failure is ongoing, and nil otherwise.
func (t watchFailure) current() error {
	if t.recoveredAt.IsZero() {
		return t.err
	}
	return nil
}

// isReported reports whether the failure has lasted for staleAfter, and is ongoing or ended less than staleAfter ago.
func (t watchFailure) isReported(now time.Time) bool {
	if t.recoveredAt.IsZero() {
		return t.err != nil && now.Sub(t.since) >= staleAfter
	}
	return t.recoveredAt.Sub(t.since) >= staleAfter && now.Sub(t.recoveredAt) < staleAfter
}

// recordResult records the result of the latest request in a namespace. A nil error means success.
func (w *watch) recordResult(namespace string, err error) {
	isNotServed := apierrors.IsNotFound(err) || errors.Is(err, errCRDGone)
	switch {
	case w.optional && isNotServed:
		err = nil
		if !w.absent.Swap(true) {
			w.config.Changed()
		}
	case err == nil:
		w.markPresentIfSynced()
	}

	now := time.Now()
	w.mu.Lock()
	before := w.failures[namespace]
	after := before
	switch {
	case err == nil && before.current() != nil:
		after.recoveredAt = now
	case err != nil:
		after.err = err
		after.recoveredAt = time.Time{}
		// A brief recovery does not restart the timer, or a flapping watch would never count as stale.
		recoveryLasted := !before.recoveredAt.IsZero() && now.Sub(before.recoveredAt) >= staleAfter
		if before.err == nil || recoveryLasted {
			after.since = now
		}
	}

	w.failures[namespace] = after
	w.mu.Unlock()
	if fmt.Sprint(before.current()) != fmt.Sprint(after.current()) {
		w.config.Changed()
		// Call Changed again after staleAfter, when the result of Problems is due to change.
		time.AfterFunc(staleAfter, w.config.Changed)
	}
}

// stableError strips the request URL and the local address from an error, because they differ
// between attempts.
func stableError(err error) error {
	if status, ok := errors.AsType[*apierrors.StatusError](err); ok {
		return status
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		return errors.New(textutil.WithoutLocalAddress(request.Err.Error()))
	}
	return err
}

// problem describes the oldest reportable failure, or returns "" if there is none.
func (w *watch) problem(now time.Time) string {
	w.mu.Lock()
	defer w.mu.Unlock()

	// A watch that has not started has nothing stale. Its error holds the template that needs it, or blocks the fleet.
	if len(w.informers) == 0 {
		return ""
	}

	var oldest watchFailure
	where := ""
	for _, namespace := range slices.Sorted(maps.Keys(w.failures)) {
		if t := w.failures[namespace]; t.isReported(now) && (oldest.err == nil || t.since.Before(oldest.since)) {
			oldest = t
			where = ""
			if namespace != "" {
				where = " in namespace " + namespace
			}
		}
	}

	if oldest.err == nil {
		return ""
	}
	return fmt.Sprintf("watched resource %q (%s %s)%s: list or watch failing since %s: %v",
		w.name, w.resource.APIVersion, w.resource.Resources, where, oldest.since.UTC().Format(time.RFC3339), oldest.err)
}

// Problems returns a message for each watched resource whose list and watch requests have failed
// for at least a minute, with the start time and the API server's error. Such resources are
// rendered from their cached objects. Changed is called whenever the result changes.
func (s *Set) Problems() []string {
	var out []string
	now := time.Now()
	for _, w := range s.currentWatches() {
		if problem := w.problem(now); problem != "" {
			out = append(out, problem)
		}
	}
	return out
}

// StaleReferences returns a problem for each user of a referenced Secret or ConfigMap whose cached content may be outdated,
// by the rule of Problems. The result is sorted.
func (s *Set) StaleReferences() (problems []model.Problem) {
	for _, w := range s.currentWatches() {
		if w.references != nil {
			problems = append(problems, w.references.problems(time.Now())...)
		}
	}

	slices.SortFunc(problems, func(a, b model.Problem) int { return cmp.Or(a.Compare(b.Object), cmp.Compare(a.Message, b.Message)) })
	return slices.Compact(problems)
}

func (r *referenceWatch) problems(now time.Time) (problems []model.Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, w := range r.objects {
		// An object that was never read counts as missing, which its users already report.
		if w.problem(now) == "" || !w.informers[0].HasSynced() {
			continue
		}

		for _, user := range r.users[name] {
			problems = append(problems, model.NewProblem(model.Origin{Object: user}, model.ReasonReferenceStale,
				"%s cannot be watched, so changes such as a revoked password or CA have no effect; "+
					"ask the operator to check the controller's permissions and log", name).AsDifference())
		}
	}
	return problems
}

func (s *Set) currentWatches() []*watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watches
}

var staleInputs = prometheus.NewDesc(prometheus.BuildFQName("holdfast", "controller", "stale_inputs"),
	"Whether list and watch requests for a watched resource have failed for at least a minute (1) or not (0). Stale resources are rendered from cache.",
	[]string{"resource"}, nil)

// Describe implements prometheus.Collector.
func (s *Set) Describe(to chan<- *prometheus.Desc) { to <- staleInputs }

// Collect implements prometheus.Collector. It reports one gauge per watched resource.
func (s *Set) Collect(to chan<- prometheus.Metric) {
	now := time.Now()
	stale := map[string]float64{}
	for _, w := range s.currentWatches() {
		value := stale[w.name] // two template revisions can each have a watch with this name
		if w.problem(now) != "" {
			value = 1
		}

		stale[w.name] = value
	}

	for name, value := range stale {
		to <- prometheus.MustNewConstMetric(staleInputs, prometheus.GaugeValue, value, name)
	}
}
