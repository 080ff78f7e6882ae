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

// Config is what Sources need.
type Config struct {
	// Changed is called when a document might differ. It must not block.
	Changed func()
	Metrics *Metrics
	// Transport is for tests; nil takes one with this package's bounds.
	Transport http.RoundTripper
}

// Sources are the documents of one template.
type Sources struct {
	config Config
	ctx    context.Context
	wg     sync.WaitGroup

	mu  sync.Mutex
	all map[string]*source
}

// New fetches nothing yet. Everything it starts ends with ctx.
func New(ctx context.Context, config Config) *Sources {
	if config.Transport == nil {
		config.Transport = newTransports()
	}
	return &Sources{config: config, ctx: ctx, all: map[string]*source{}}
}

// Wait returns when everything has ended, after ctx has.
func (s *Sources) Wait() {
	s.wg.Wait()
	(&http.Client{Transport: s.config.Transport}).CloseIdleConnections()
}

// Update follows exactly these documents. Those that stay the same go on; one
// whose settings change keeps what was fetched until it is fetched again.
func (s *Sources) Update(resources map[string]v1alpha1.HTTPResource) error {
	all, err := completed(resources)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.all
	s.all = make(map[string]*source, len(all))
	for name, want := range all {
		old := before[name]
		if old != nil && reflect.DeepEqual(old.declared, want) {
			s.all[name] = old
			delete(before, name)
			continue
		}
		s.all[name] = s.start(name, want, old)
	}
	for _, gone := range before {
		gone.cancel()
	}
	return nil
}

func (s *Sources) start(name string, want v1alpha1.HTTPResource, old *source) *source {
	ctx, cancel := context.WithCancel(s.ctx)
	made := &source{name: name, declared: want, config: s.config, cancel: cancel}
	switch {
	case old == nil:
	case old.declared.URL == want.URL:
		made.memory = old.remembers()
		// A new bound must be met by the content too, so it is fetched whole.
		made.validators = validators{}
	default:
		// What the other URL gave stays until this one answers, which is mostly the same
		// document with another token. It is no measure for what comes.
		made.newest = old.remembers().newest
	}
	s.wg.Go(func() { made.run(ctx) })
	return made
}

func (s *source) remembers() memory {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.memory
}

// Problems tell, each by the document's name, what keeps the newest content from
// being known. They are the same text for the same cause.
func (s *Sources) Problems() []string {
	var out []string
	for _, each := range s.sorted() {
		m := each.remembers()
		if m.failure != nil {
			out = append(out, fmt.Sprintf("httpResource %q (%s): not fetched: %v; %s",
				each.name, display(each.declared.URL), m.failure, m.inUse(each.declared.Critical)))
		}
	}
	return out
}

func (m memory) inUse(critical bool) string {
	switch {
	case m.newest != nil:
		return "what was fetched last stays in use"
	case critical:
		return "nothing can be rendered without it"
	}
	return "its content is empty"
}

func (s *Sources) sorted() []*source {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.all), func(a, b *source) int { return strings.Compare(a.name, b.name) })
}

// ErrPending says that a document is being fetched for the first time. It
// passes by itself, since a fetch is bounded.
var ErrPending = errors.New("not fetched yet")

// Document is what is known of one document now.
type Document struct {
	Name string
	// Critical says that no render can do without it.
	Critical bool
	// Content is empty for a document that was never fetched and is not critical.
	Content
}

// Documents are the newest contents, by name. It fails while one is fetched for the
// first time, with ErrPending, and without a critical one.
func (s *Sources) Documents() ([]Document, error) {
	var out []Document
	for _, each := range s.sorted() {
		m := each.remembers()
		d := Document{Name: each.name, Critical: each.declared.Critical}
		switch url := display(each.declared.URL); {
		case !m.tried:
			return nil, fmt.Errorf("httpResource %q (%s): %w", each.name, url, ErrPending)
		case m.newest != nil:
			d.Content = *m.newest
		case d.Critical:
			return nil, fmt.Errorf("critical httpResource %q (%s): never fetched: %w", each.name, url, m.failure)
		}
		out = append(out, d)
	}
	return out, nil
}

// Accept notes that an output with these texts, by name, was accepted. Later losses
// are measured by them.
func (s *Sources) Accept(texts map[string]string) {
	for _, each := range s.sorted() {
		if text, ok := texts[each.name]; ok {
			each.mu.Lock()
			each.measure = int64(len(text))
			each.mu.Unlock()
		}
	}
}

// Outcomes of fetches.
const (
	outcomeChanged   = "changed"
	outcomeUnchanged = "unchanged"
	outcomeFailed    = "failed"
)

// Metrics are the numbers of all documents together.
type Metrics struct {
	fetches *prometheus.CounterVec
}

// NewMetrics makes and registers them.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	return &Metrics{
		fetches: promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
			Namespace: "holdfast", Subsystem: "controller", Name: "http_fetches_total",
			Help: "Fetches of httpResources, by outcome: changed, unchanged or failed.",
		}, []string{"outcome"}),
	}
}
