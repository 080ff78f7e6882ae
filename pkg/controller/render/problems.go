package render

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// problemAfter is how long a kind may fail to be read until that is reported, and be
// read again until it is no more. API servers restart, and some answer a watch well
// and end it at once.
const problemAfter = time.Minute

// trouble is the last failure to read a kind in a namespace.
type trouble struct {
	err   error
	since time.Time
	// over is when the kind could be read again, zero while it cannot.
	over time.Time
}

// current is the failure that lasts, if any.
func (t trouble) current() error {
	if t.over.IsZero() {
		return t.err
	}
	return nil
}

func (t trouble) isReported(now time.Time) bool {
	if t.over.IsZero() {
		return t.err != nil && now.Sub(t.since) >= problemAfter
	}
	return t.over.Sub(t.since) >= problemAfter && now.Sub(t.over) < problemAfter
}

// note remembers how a namespace was read last, nil for well.
func (w *watch) note(namespace string, err error) {
	now := time.Now()
	w.mu.Lock()
	before := w.troubles[namespace]
	after := before
	switch {
	case err == nil && before.current() != nil:
		after.over = now
	case err != nil:
		after.err, after.over = err, time.Time{}
		if before.err == nil || !before.over.IsZero() && now.Sub(before.over) >= problemAfter {
			after.since = now
		}
	}
	w.troubles[namespace] = after
	w.mu.Unlock()
	if fmt.Sprint(before.current()) != fmt.Sprint(after.current()) {
		w.config.Changed()
		// By then it is to be reported, or no longer.
		time.AfterFunc(problemAfter, w.config.Changed)
	}
}

// ownPort is the port of this side of a connection, which differs from attempt to
// attempt and would make news of every one.
var ownPort = regexp.MustCompile(`\b(tcp[46]?|udp[46]?) \S+->`)

// serverWords are an error without the request that failed, which is never the same.
func serverWords(err error) error {
	var status *apierrors.StatusError
	if errors.As(err, &status) {
		return status
	}
	var request *url.Error
	if errors.As(err, &request) {
		return errors.New(ownPort.ReplaceAllString(request.Err.Error(), "$1 "))
	}
	return err
}

// problem is what has been wrong for longest.
func (w *watch) problem(now time.Time) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var longest trouble
	where := ""
	for _, namespace := range slices.Sorted(maps.Keys(w.troubles)) {
		if t := w.troubles[namespace]; t.isReported(now) && (longest.err == nil || t.since.Before(longest.since)) {
			longest, where = t, ""
			if namespace != "" {
				where = " in namespace " + namespace
			}
		}
	}
	if longest.err == nil {
		return ""
	}
	return fmt.Sprintf("watched resource %q (%s %s)%s: not read reliably since %s: %v",
		w.name, w.resource.APIVersion, w.resource.Resources, where, longest.since.UTC().Format(time.RFC3339), longest.err)
}

// Problems tell which kinds have not been read for a minute, since when and why, in the
// API server's words. They are rendered from what was read last. Changed is called when
// Problems differ.
func (i *Inputs) Problems() []string {
	var out []string
	now := time.Now()
	for _, w := range i.sorted() {
		if problem := w.problem(now); problem != "" {
			out = append(out, problem)
		}
	}
	return out
}

func (i *Inputs) sorted() []*watch {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.SortedFunc(maps.Values(i.watches), func(a, b *watch) int { return strings.Compare(a.name, b.name) })
}

var staleInputs = prometheus.NewDesc(prometheus.BuildFQName("holdfast", "controller", "stale_inputs"),
	"1 for a watched resource whose lists and watches have failed for a minute, so that its last known objects are rendered, else 0.",
	[]string{"resource"}, nil)

// Describe and Collect make Inputs a metric by watched resource.
func (i *Inputs) Describe(to chan<- *prometheus.Desc) { to <- staleInputs }

func (i *Inputs) Collect(to chan<- prometheus.Metric) {
	now := time.Now()
	for _, w := range i.sorted() {
		stale := 0.0
		if w.problem(now) != "" {
			stale = 1
		}
		to <- prometheus.MustNewConstMetric(staleInputs, prometheus.GaugeValue, stale, w.name)
	}
}
