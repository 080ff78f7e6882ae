package brokensites

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// A step sends requests and reads the views. It takes a second, or longer if the machine is busy. Limits count steps, so
	// that they allow for that.
	stepTime = time.Second
	// minute is the time that a view may take to follow the requests, and setupLimit the time for deployments.
	minute, setupLimit = 60, 180
	// enoughResults is the number of equal results in a row from which a site counts as working or failing.
	enoughResults = 6
)

// subject is a site with its current fault, its requests and its view.
type subject struct {
	*site
	// fault is nil while the site is healthy.
	fault *fault
	// mustBeAvailable means that the view has shown the site as healthy, and that only a visitor has tried to change that since.
	mustBeAvailable bool
	// summary is the state and the reason of the view, or "Unknown" if the view or its condition Served says nothing.
	summary, message string
	// disagreements counts the last steps in which the view did not agree with the requests.
	disagreements int

	mu sync.Mutex
	// worked and failed count the last requests that had the same result. One of them is zero.
	worked, failed int
	lastError      error
}

func (s *subject) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := "no fault"
	if s.fault != nil {
		name = s.fault.name
	}
	return fmt.Sprintf("%s (%s, %s) is %q (%s), after %d successes and %d failures (%v)",
		s.name, s.kind, name, s.summary, s.message, s.worked, s.failed, s.lastError)
}

func (s *subject) note(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastError = err
	if err == nil {
		s.worked++
		s.failed = 0
	} else {
		s.failed++
		s.worked = 0
	}
}

// results reports whether all recent requests have worked, and whether all have failed.
func (s *subject) results() (allWork, allFail bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.worked >= enoughResults, s.failed >= enoughResults
}

func (s *subject) forgetResults() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.worked = 0
	s.failed = 0
}

func (s *subject) breakWith(f *fault) {
	s.fault = f
	s.mustBeAvailable = s.mustBeAvailable && f.area == inVisitor
	f.apply(s.site)
	s.forgetResults()
}

func (s *subject) isPlainlyServed() bool { return s.summary == "Served" }
func (s *subject) isUnavailable() bool   { return strings.HasPrefix(s.summary, "Unavailable") }

// agreesWithRequests reports whether the view fits the recent requests. Those of a visitor's fault say nothing about the site.
func (s *subject) agreesWithRequests() bool {
	allWork, allFail := s.results()
	isBroken := allFail && (s.fault == nil || s.fault.area != inVisitor)
	hidesFailures := isBroken && s.isPlainlyServed()
	inventsFailures := allWork && s.isUnavailable()
	return !hidesFailures && !inventsFailures
}

// hasExpectedView reports whether the requests and the view are those that the site's fault calls for.
func (s *subject) hasExpectedView() bool {
	allWork, allFail := s.results()
	switch {
	case s.fault == nil:
		return allWork && s.isPlainlyServed()
	case s.fault.want == "":
		return (allWork || allFail) && !s.isPlainlyServed() && s.agreesWithRequests()
	}
	return allFail && s.summary == s.fault.want
}

// observer compares the requests of some sites with their views.
type observer struct {
	*cluster
	subjects []*subject
	requests sync.WaitGroup
	steps    int
}

func newObserver(c *cluster) *observer {
	o := &observer{cluster: c}
	c.t.Cleanup(o.requests.Wait)
	return o
}

func (o *observer) add(name string, k kind) *subject {
	s := &subject{site: o.newSite(name, k)}
	o.subjects = append(o.subjects, s)
	return s
}

// step requests each site through the next proxy, reads the views, and checks the rules that hold at all times. It waits
// for the responses of the healthy sites, so that it does not overload a busy machine.
func (o *observer) step() {
	o.t.Helper()
	var healthy sync.WaitGroup
	for _, s := range o.subjects {
		group := &o.requests
		if s.fault == nil {
			group = &healthy
		}

		visit := s.visitor(o.proxies[o.steps%len(o.proxies)])
		group.Go(func() { s.note(visit(o.t.Context())) })
	}

	time.Sleep(stepTime)
	healthy.Wait()
	o.steps++
	for _, s := range o.subjects {
		o.readView(s)
		if s.mustBeAvailable && s.isUnavailable() {
			o.t.Fatalf("a healthy site is Unavailable: %s", s)
		}

		s.disagreements++
		if s.agreesWithRequests() {
			s.disagreements = 0
		} else if s.disagreements > minute {
			o.t.Fatalf("the view has contradicted the requests for a minute: %s", s)
		}
	}
}

func (o *observer) readView(s *subject) {
	o.t.Helper()
	list, err := o.servedRoutes(s.name)
	if err != nil || len(list) != 1 {
		s.summary = "Unknown"
		s.message = fmt.Sprintf("%d views, error %v", len(list), err)
		return
	}

	status := &list[0].Status
	s.summary = strings.TrimSpace(string(status.State) + " " + status.Reason)
	s.message = status.Explanation()
	if status.State == views.RouteServed && !meta.IsStatusConditionTrue(status.Conditions, views.ConditionServed) {
		s.summary = "Unknown"
	}

	text, err := json.Marshal(list[0])
	o.must(err)
	for _, other := range o.subjects {
		if other != s && strings.Contains(string(text), other.name) {
			o.t.Fatalf("the view of %s names %s: %s", s.name, other.name, text)
		}
	}
}

// await takes steps until holds is true for all sites at once. It fails the test after limit steps.
func (o *observer) await(what string, limit int, holds func(*subject) bool) {
	o.t.Helper()
	var pending []string
	for steps := 1; steps <= limit; steps++ {
		o.step()
		pending = nil
		for _, s := range o.subjects {
			if !holds(s) {
				pending = append(pending, s.String())
			}
		}

		if len(pending) == 0 {
			o.t.Logf("%s: after %d steps", what, steps)
			return
		}
	}
	o.t.Fatalf("%s: not after %d steps:\n%s", what, limit, strings.Join(pending, "\n"))
}

// awaitHealthy repairs the broken sites, and waits until all work and are plainly Served.
func (o *observer) awaitHealthy() {
	o.t.Helper()
	for _, s := range o.subjects {
		if s.fault != nil {
			s.fault = nil
			s.repair()
			s.forgetResults()
		}
	}

	o.await("all requests work", setupLimit, func(s *subject) bool {
		allWork, _ := s.results()
		return allWork
	})
	o.await("all sites are Served", setupLimit, (*subject).hasExpectedView)
	for _, s := range o.subjects {
		s.mustBeAvailable = true
	}
}
