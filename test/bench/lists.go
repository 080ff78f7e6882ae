package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// Listing views must be at least this many times faster, and smaller, than listing the stored
// objects.
const (
	listTimeRatioBound  = 10
	listBytesRatioBound = 15
)

// The two lists are read alternately, listTurns times, with listRounds consecutive requests each.
// Without the consecutive requests, kube-apiserver would still be collecting garbage from the
// stored objects while it proxies the views.
const (
	listTurns  = 3
	listRounds = 7
)

const viewsPath = "/apis/retained.haproxy-haptic.org/v1alpha1/namespaces/" + largeNamespace + "/"

// firstViewTimeout limits the wait for a fleet's first change record.
const firstViewTimeout = 2 * time.Minute

// listing holds the measurements for one list URL.
type listing struct {
	path      string
	durations []time.Duration
	bytes     int64
}

// measureLists compares listing the views with listing the stored objects. Both requests go to
// kube-apiserver, which proxies the first and serves the second itself.
//
// The targets apply to gzip responses, which kubectl and informers request. Uncompressed lists are
// measured without a target, because the aggregator's proxy always requests gzip and has to
// decompress it.
func measureLists(ctx context.Context, c *cluster, _ settings, r *report) error {
	if err := c.prepareNamespace(ctx, largeNamespace, largeShape); err != nil {
		return err
	}
	found, err := c.compareLists(ctx, true)
	if err != nil {
		return err
	}
	r.add(target{name: "list-1000-time", value: found.time, bound: listTimeRatioBound, unit: "x", relation: floor})
	r.add(target{name: "list-1000-bytes", value: found.bytes, bound: listBytesRatioBound, unit: "x", relation: floor})
	if _, err := c.compareLists(ctx, false); err != nil {
		return err
	}
	return c.listOtherViews(ctx)
}

// listOtherViews measures the views that have no stored list to be compared with.
func (c *cluster) listOtherViews(ctx context.Context) error {
	client, err := rest.HTTPClientFor(c.config)
	if err != nil {
		return fmt.Errorf("creating HTTP client: %w", err)
	}
	for _, resource := range []string{"deploymentintents", "changerecords"} {
		l := &listing{path: viewsPath + resource}
		var items int
		err := owncluster.Poll(ctx, "the first of the "+resource, firstViewTimeout, func(ctx context.Context) (err error) {
			items, err = l.count(ctx, client, c.config.Host)
			if err == nil && items == 0 {
				return errors.New("the list is empty")
			}
			return err
		})
		if err != nil {
			return err
		}
		for range listRounds {
			if err := l.read(ctx, client, c.config.Host, false); err != nil {
				return err
			}
		}
		logf("  %s: %d items, %d bytes in %s", resource, items, l.bytes, median(l.durations).Round(time.Microsecond))
	}
	return nil
}

// ratios are the cost of listing stored objects divided by the cost of listing views.
type ratios struct {
	time, bytes float64
}

func (c *cluster) compareLists(ctx context.Context, gzip bool) (ratios, error) {
	config := rest.CopyConfig(c.config)
	// Prevent the transport from requesting gzip or decompressing responses.
	config.DisableCompression = true
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return ratios{}, fmt.Errorf("creating HTTP client: %w", err)
	}
	views := &listing{path: viewsPath + "retainedcheckpoints"}
	stored := &listing{path: "/apis/haproxy-haptic.org/v1alpha1/namespaces/" + largeNamespace + "/haproxycfgs"}
	for _, l := range []*listing{views, stored} {
		if err := l.warmUp(ctx, client, c.config.Host, c.checkpoints); err != nil {
			return ratios{}, err
		}
	}
	var profiled chan error
	if c.profiles != "" && gzip {
		profiled = make(chan error, 1)
		go func() { profiled <- c.profile(ctx, "profile?seconds=10", "lists") }()
	}
	for range listTurns {
		for _, l := range []*listing{views, stored} {
			for range listRounds {
				if err := l.read(ctx, client, c.config.Host, gzip); err != nil {
					return ratios{}, err
				}
			}
		}
	}
	if profiled != nil {
		if err := <-profiled; err != nil {
			return ratios{}, err
		}
	}
	v := median(views.durations)
	s := median(stored.durations)
	kind := "JSON"
	if gzip {
		kind = "gzip"
	}
	found := ratios{time: s.Seconds() / v.Seconds(), bytes: float64(stored.bytes) / float64(views.bytes)}
	logf("  %s: views %d bytes in %s, stored objects %d bytes in %s: %.1f times the time, %.1f times the bytes",
		kind, views.bytes, v.Round(time.Microsecond), stored.bytes, s.Round(time.Microsecond), found.time, found.bytes)
	return found, nil
}

// warmUp reads the list once to warm up the servers, and checks the number of items.
func (l *listing) warmUp(ctx context.Context, client *http.Client, host string, want int) error {
	items, err := l.count(ctx, client, host)
	if err == nil && items != want {
		return fmt.Errorf("%s has %d items, expected %d", l.path, items, want)
	}
	return err
}

// count returns the number of items in the list.
func (l *listing) count(ctx context.Context, client *http.Client, host string) (int, error) {
	response, err := l.get(ctx, client, host, false)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	var list struct {
		Items []json.RawMessage `json:"items"`
	}
	if err := json.NewDecoder(response.Body).Decode(&list); err != nil {
		return 0, fmt.Errorf("reading %s: %w", l.path, err)
	}
	return len(list.Items), nil
}

// read measures the time from sending the request to receiving the last byte of the response.
func (l *listing) read(ctx context.Context, client *http.Client, host string, gzip bool) error {
	started := time.Now()
	response, err := l.get(ctx, client, host, gzip)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	l.bytes, err = io.Copy(io.Discard, response.Body)
	if err != nil {
		return fmt.Errorf("reading %s: %w", l.path, err)
	}
	l.durations = append(l.durations, time.Since(started))
	return nil
}

func (l *listing) get(ctx context.Context, client *http.Client, host string, gzip bool) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, host+l.path, nil)
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", l.path, err)
	}
	request.Header.Set("Accept", "application/json")
	if gzip {
		request.Header.Set("Accept-Encoding", "gzip")
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", l.path, err)
	}
	if response.StatusCode != http.StatusOK {
		_ = response.Body.Close()
		return nil, fmt.Errorf("listing %s: %s", l.path, response.Status)
	}
	return response, nil
}
