package httpsource

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Config configures New.
type Config struct {
	// Changed is called when the result of Documents or Problems might have changed. It must not
	// block.
	Changed func()
	Metrics *Metrics
	// Transport overrides the HTTP transport in tests. If nil, a transport that enforces this
	// package's restrictions is used.
	Transport http.RoundTripper
}

// Sources polls the httpResources of one template. It is safe for concurrent use.
type Sources struct {
	config Config
	ctx    context.Context
	wg     sync.WaitGroup

	mu sync.Mutex
	// sources is sorted by name and replaced as a whole. A name occurs twice while two template
	// revisions define it differently.
	sources []*source
}

// New returns Sources that fetch nothing until Update is called. All polling stops when ctx is
// canceled.
func New(ctx context.Context, config Config) *Sources {
	if config.Transport == nil {
		config.Transport = newTransports()
	}
	return &Sources{config: config, ctx: ctx}
}

// Wait blocks until all polling has stopped, then closes idle connections. Cancel the context
// first.
func (s *Sources) Wait() {
	s.wg.Wait()
	(&http.Client{Transport: s.config.Transport}).CloseIdleConnections()
}

// Update polls exactly the resources that the given template revisions need. Unchanged resources
// are not affected. A changed resource keeps its cached content until the next successful fetch.
// An invalid revision is skipped and reported in the error.
func (s *Sources) Update(revisions ...map[string]v1alpha1.HTTPResource) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var wanted []*source
	var errs []error
	for _, resources := range revisions {
		all, err := completeAll(resources)
		errs = append(errs, err)
		for name, spec := range all {
			if findSource(wanted, name, spec) != nil {
				continue
			}

			src := findSource(s.sources, name, spec)
			if src == nil {
				src = s.start(name, spec, predecessor(s.sources, name, spec.URL))
			}

			wanted = append(wanted, src)
		}
	}

	for _, src := range s.sources {
		if !slices.Contains(wanted, src) {
			src.cancel()
		}
	}

	slices.SortStableFunc(wanted, func(a, b *source) int { return strings.Compare(a.name, b.name) })
	s.sources = wanted
	return errors.Join(errs...)
}

func findSource(sources []*source, name string, spec v1alpha1.HTTPResource) *source {
	for _, src := range sources {
		if src.name == name && reflect.DeepEqual(src.spec, spec) {
			return src
		}
	}
	return nil
}

// predecessor returns the source whose content a changed resource starts with, or nil. Among those with its
// name, it prefers one with the same URL.
func predecessor(sources []*source, name, url string) (found *source) {
	for _, src := range sources {
		if src.name == name && (found == nil || src.spec.URL == url) {
			found = src
		}
	}
	return found
}

func (s *Sources) start(name string, want v1alpha1.HTTPResource, old *source) *source {
	ctx, cancel := context.WithCancel(s.ctx)
	src := &source{name: name, spec: want, config: s.config, cancel: cancel}
	switch {
	case old != nil && old.spec.URL == want.URL:
		src.fetchState = old.state()
		// The content must be checked against the new limits, so do not send a conditional
		// request.
		src.validators = validators{}
	case old != nil:
		// Keep the old URL's content until the new URL responds, because usually only a token has
		// changed. Do not use it as the baseline for maxLossPercent.
		state := old.state()
		src.latest = state.latest
		src.latestIsRestored = state.latestIsRestored
	}

	s.wg.Go(func() { src.run(ctx) })
	return src
}

func (s *source) state() fetchState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fetchState
}

// Problems returns a message for each document whose last fetch failed, sorted by name. The same
// cause always produces the same message.
func (s *Sources) Problems() []string {
	var out []string
	for _, src := range s.sorted() {
		m := src.state()
		if m.lastErr != nil {
			out = append(out, fmt.Sprintf("httpResource %q (%s): fetch failed: %v; %s",
				src.name, redactURL(src.spec.URL), m.lastErr, m.consequence(src.spec.Critical)))
		}
	}
	return out
}

func (m fetchState) consequence(critical bool) string {
	switch {
	case m.latestIsRestored:
		return "using the content that the previous leader stored"
	case m.latest != nil:
		return "using the previously fetched content"
	case critical:
		return "rendering is blocked because the document is critical"
	}
	return "using empty content"
}

func (s *Sources) sorted() []*source {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sources
}

// ErrPending means that the first fetch of a document is still in progress. It is transient,
// because every fetch has a timeout.
var ErrPending = errors.New("not fetched yet")

// Document is the current content of one httpResource.
type Document struct {
	Name string
	// Critical is true if rendering must not proceed without the document.
	Critical bool
	// Restored is true if the content comes from Restore and no fetch has confirmed it yet.
	Restored bool
	// Content is empty for a document that was never fetched and is not critical.
	Content
}

// Documents returns the latest content of the given resources, which must have been passed to
// Update, sorted by name. It returns ErrPending while a first fetch is in progress, and another
// error if a critical document has neither been fetched nor restored.
func (s *Sources) Documents(resources map[string]v1alpha1.HTTPResource) ([]Document, error) {
	all, err := completeAll(resources)
	if err != nil {
		return nil, err
	}

	var out []Document
	for _, name := range slices.Sorted(maps.Keys(all)) {
		src := findSource(s.sorted(), name, all[name])
		if src == nil {
			return nil, fmt.Errorf("httpResource %q: %w", name, ErrPending)
		}

		state := src.state()
		document := Document{Name: src.name, Critical: src.spec.Critical, Restored: state.latestIsRestored}
		switch url := redactURL(src.spec.URL); {
		case !state.anyFetchFinished:
			return nil, fmt.Errorf("httpResource %q (%s): %w", src.name, url, ErrPending)
		case state.latest != nil:
			document.Content = *state.latest
		case document.Critical:
			return nil, fmt.Errorf("critical httpResource %q (%s): never fetched: %w", src.name, url, state.lastErr)
		}

		out = append(out, document)
	}
	return out, nil
}

// Restore supplies the content that a previous leader accepted for a URL. It is used until a
// fetch succeeds, and it is the baseline for maxLossPercent: content that has already been fetched
// is discarded if it is too much smaller. If another revision of the template gives the named
// resource another URL, the content is also used until that URL responds.
func (s *Sources) Restore(name, url, text string) Content {
	stored := newContent([]byte(text))
	for _, src := range s.sorted() {
		if src.spec.URL == url {
			src.restore(stored)
		} else if src.name == name {
			src.restoreFromOtherURL(stored)
		}
	}
	return *stored
}

// Accept records that an output rendered from these texts, keyed by name, passed validation. Their
// sizes become the baseline for maxLossPercent.
func (s *Sources) Accept(texts map[string]string) {
	for _, src := range s.sorted() {
		if text, ok := texts[src.name]; ok {
			src.mu.Lock()
			src.baselineSize = int64(len(text))
			src.baselineIsFromOutput = true
			src.mu.Unlock()
		}
	}
}

// Values of the outcome label of the fetch counter.
const (
	outcomeChanged   = "changed"
	outcomeUnchanged = "unchanged"
	outcomeFailed    = "failed"
)

// Metrics are the fetch metrics, aggregated over all documents.
type Metrics struct {
	fetches *prometheus.CounterVec
}

// NewMetrics creates the metrics and registers them with reg.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	return &Metrics{
		fetches: promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
			Namespace: "holdfast", Subsystem: "controller", Name: "http_fetches_total",
			Help: "Number of httpResource fetches, by outcome: changed, unchanged or failed.",
		}, []string{"outcome"}),
	}
}
