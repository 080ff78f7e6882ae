package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// seriesFleet receives the routes, because the applications nearly fill the first fleet.
	seriesFleet = "series"
	// routeInterval is the time between two new routes, and probeInterval that between two rounds of requests.
	routeInterval = 20 * time.Millisecond
	probeInterval = 10 * time.Millisecond
	// maxLoggedResponses limits the wrong responses that are printed.
	maxLoggedResponses = 10
)

// createdRoute is the host of a route, and the time at which its write returned.
type createdRoute struct {
	host string
	at   time.Time
}

// routeSeries follows routes from their creation. Each must respond with 404 until its first 200, and then only with 200.
type routeSeries struct {
	// serves reports whether a host responds with 200. Any response other than 200 and 404 is an error.
	serves  func(host string) (bool, error)
	created []createdRoute
	// took has the milliseconds until the first 200, by route.
	took  map[int]float64
	wrong int
}

// probe requests a route, and reports whether it has ever been served.
func (s *routeSeries) probe(n int) bool {
	_, before := s.took[n]
	now, err := s.serves(s.created[n].host)
	switch {
	case err != nil || before && !now:
		s.wrong++
		if s.wrong <= maxLoggedResponses {
			logf("    wrong response for route %d: served before: %t, error: %v", n, before, err)
		}
	case now && !before:
		s.took[n] = 1e3 * time.Since(s.created[n].at).Seconds()
	}
	return before || now
}

// follow probes until count routes are served. To leave the CPU to the product, a round requests only the new routes,
// the oldest ones that wait, and one at random. All are requested again at the end.
func (s *routeSeries) follow(ctx context.Context, created <-chan createdRoute, count int) error {
	for oldest := 0; oldest < count; {
		if err := wait(ctx, probeInterval); err != nil {
			return err
		}
		for range len(created) {
			s.created = append(s.created, <-created)
			s.probe(len(s.created) - 1)
		}
		for oldest < len(s.created) && s.probe(oldest) {
			oldest++
		}
		if oldest < len(s.created) && time.Since(s.created[oldest].at) > changeTimeout {
			return fmt.Errorf("route %d is not served after %s", oldest, changeTimeout)
		}
		if len(s.created) > 0 {
			s.probe(rand.IntN(len(s.created)))
		}
	}
	for n := range count {
		s.probe(n)
	}
	return nil
}

// measureRouteSeries adds routes without TLS for one backend at a fixed rate, whether or not the earlier ones are served.
func (t *trial) measureRouteSeries(ctx context.Context) error {
	// 1. Start a fleet with a few applications.
	c := t.cluster
	logf("  %d routes, one by one", c.routes)
	if err := c.copyFleet(ctx, seriesFleet); err != nil {
		return err
	}
	apps, err := c.newApplications(ctx, seriesFleet+"-apps", seriesFleet)
	if err != nil {
		return err
	}
	pods, err := c.scaleFleet(ctx, seriesFleet, 1)
	if err != nil {
		return err
	}
	err = owncluster.Poll(ctx, "the first application", changeTimeout, func(ctx context.Context) error {
		_, err := servesHost(ctx, &pods.proxies[0], applicationHost(0), nil)
		return err
	})
	if err != nil {
		return err
	}

	// 2. Add and follow the routes.
	series := &routeSeries{took: map[int]float64{}, serves: func(host string) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, routeTimeout)
		defer cancel()
		return servesHost(ctx, &pods.proxies[0], host, []int{http.StatusNotFound})
	}}
	created := make(chan createdRoute, c.routes)
	began := time.Now()
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(applicationWriters) // a slow write must not delay the next route
	group.Go(func() error { return series.follow(running, created, c.routes) })
	for i := range c.routes {
		if wait(running, time.Until(began.Add(time.Duration(i)*routeInterval))) != nil {
			break // follow or a writer returns the cause
		}
		n := apps.reserve()
		group.Go(func() error {
			if err := apps.createHost(running, n, 0, false); err != nil {
				return err
			}
			created <- createdRoute{applicationHost(n), time.Now()}
			return nil
		})
	}
	err = group.Wait()

	// 3. Record the results, also those of an incomplete series.
	title := fmt.Sprintf("%d routes, one by one: ", len(series.created))
	if took := slices.Collect(maps.Values(series.took)); len(took) > 0 {
		t.record(quantity{Title: title + "added per second"}, float64(len(series.created))/series.created[len(series.created)-1].at.Sub(began).Seconds())
		t.record(quantity{Title: title + "median until served, ms"}, median(took))
		t.record(quantity{Title: title + "99th percentile, ms"}, percentile(took, 0.99))
	}
	neverServed := float64(len(series.created) - len(series.took))
	t.record(quantity{Title: title + "never served"}, neverServed)
	t.report.add(target{name: "routes-never-served", value: neverServed, relation: equal})
	t.record(quantity{Title: title + "responses other than 404 and then 200"}, float64(series.wrong))
	t.report.add(target{name: "routes-wrong-responses", value: float64(series.wrong), relation: equal})
	return err
}
