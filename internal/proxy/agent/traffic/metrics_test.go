package traffic

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/fstest"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
)

// gather returns the nonzero counters and histogram sums by their label values, in the order of
// the labels' names.
func gather(t *testing.T, registry *prometheus.Registry) map[string]float64 {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for _, family := range families {
		for _, metric := range family.Metric {
			var labels []string
			for _, label := range metric.Label {
				labels = append(labels, label.GetValue())
			}
			if value := metric.GetCounter().GetValue() + metric.GetHistogram().GetSampleSum(); value != 0 {
				values[strings.Join(labels, ",")] = value
			}
		}
	}
	return values
}

const sampleLines = `0 -- 1000 1250 shop_web_80|shop|site|web
<5>200 -- 1000 1250 shop_web_80|shop|site|web
<6>200 -- 1000 1250 shop_web_80|shop|site|web
<6>504 sH 1000 3000 shop_web_80.features|shop|site|web|shop/site|,timeouts,
<6>999 -- 1000 1000 shop_web_80|shop|site|web
<6>503 CC 1000 1000 shop_web_80|shop|site|web
<6>101 -- 1000 900 shop_web_80|shop|site|web
<6>103 -- 1000 1000 shop_web_80|shop|site|web
<6>403 PR 1000 1000 closed_route|shop|admin|
<6>404 LR 1000 1000 no_route
<6>508 LR 1000 1000 -
<4>Proxy web stopped (cumulated conns: FE: 4, BE: 0).
<6>200 -- 1000 1000 shop_web_80|shop|incompl`

func TestMetrics_CountLinesThatArriveInPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		m := NewMetrics(registry)
		if err := m.readBatches(t.Context(), iotest.OneByteReader(strings.NewReader(sampleLines))); err != nil {
			t.Fatal(err)
		}
		want := map[string]float64{
			"site,shop,web,1xx": 1, "site,shop,web,2xx": 2, "site,shop,web,5xx": 2, "site,shop,web,aborted": 1, "site,shop,web": 2.5,
			"admin,shop,,4xx": 1, ",,,4xx": 1, ",,,5xx": 1,
		}
		if diff := cmp.Diff(want, gather(t, registry)); diff != "" {
			t.Errorf("metrics (-want +got):\n%s", diff)
		}
	})
}

func TestMetrics_SkipGarbledLines(t *testing.T) {
	const line = "<6>200 -- 0 0 b|shop|site|web\n"
	for name, garbage := range map[string]string{
		"endless line":              strings.Repeat("x", 3*batchBytes),
		"long line with valid head": "<6>500 -- 0 0 b|shop|site|" + strings.Repeat("x", batchBytes),
		"binary data":               "\x00\xff<6>\n<5>\n<",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				registry := prometheus.NewRegistry()
				if err := NewMetrics(registry).readBatches(t.Context(), strings.NewReader(line+garbage+"\n"+line)); err != nil {
					t.Fatal(err)
				}
				if diff := cmp.Diff(map[string]float64{"site,shop,web,2xx": 2}, gather(t, registry)); diff != "" {
					t.Errorf("metrics (-want +got):\n%s", diff)
				}
			})
		})
	}
}

func TestReceive_CreatesMissingPipeAndStops(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := NewMetrics(prometheus.NewRegistry()).Receive(ctx, t.TempDir()); err != nil {
		t.Error(err)
	}
}

func TestMetrics_ReportOutcomesAndShedRequests(t *testing.T) {
	registry := prometheus.NewRegistry()
	m := NewMetrics(registry)
	var got []Outcome
	m.OnOutcomes = func(outcomes []Outcome) { got = append(got, outcomes...) }
	for _, start := range []string{"404 --,a,-/0", "502 SH,a,-/0", "400 CH,b,-/1", "200 --/2", "500 --,,-/0", "503 LR,<NOSRV>,-/0", "503 LR,<NOSRV>,shed/0"} {
		m.record(levelInfo + start + " 7 7 web|shop|site|web")
	}
	began := time.UnixMilli(7)
	want := []Outcome{
		{Backend: "web", Server: "a", Began: began},
		{Backend: "web", Server: "a", Began: began, Failed: true},
		{Backend: "web", Server: "b", Began: began, Failed: true, Retried: true},
		{Backend: "web", Began: began, Retried: true},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("outcomes (-want +got):\n%s", diff)
	}
	if shed := gather(t, registry)["site,shop,web"]; shed != 1 {
		t.Errorf("%v requests are counted as shed, want 1", shed)
	}
}

func TestMetrics_OneNamespaceCannotUseUpTheSeries(t *testing.T) {
	registry := prometheus.NewRegistry()
	m := NewMetrics(registry)
	for i := range maxOwners {
		m.record(fmt.Sprintf("<6>200 -- 0 0 b|greedy|site-%d|web", i))
	}
	for i := range maxOwners {
		m.record(fmt.Sprintf("<6>200 -- 0 0 b|team-%d|site|web", i))
	}
	got := gather(t, registry)
	for key, want := range map[string]float64{
		"_other,greedy,_other,2xx": maxOwners - maxPerNamespace, "site,team-0,web,2xx": 1,
		"_other,team-4000,_other,2xx": 1, "_other,_other,_other,2xx": maxPerNamespace + 1,
	} {
		if got[key] != want {
			t.Errorf("%s = %v, want %v", key, got[key], want)
		}
	}
	if len(got) != maxOwners+1 {
		t.Errorf("got %d owners, want %d", len(got), maxOwners+1)
	}
	m.prune(nil)
	m.prune(nil)
	m.record("<6>200 -- 0 0 b|greedy|new|web")
	if diff := cmp.Diff(map[string]float64{"new,greedy,web,2xx": 1}, gather(t, registry)); diff != "" {
		t.Errorf("after all routes were deleted (-want +got):\n%s", diff)
	}
}

func TestMetrics_SeriesOfDeletedRoutesGoAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		m := NewMetrics(registry)
		go m.WatchRoutes(t.Context(), fstest.MapFS{"maps/prefix.map": {Data: []byte("shop.example/ b|shop|quiet|web\n")}})
		m.record("<6>200 -- 0 0 b|shop|quiet|web\n<6>200 -- 0 5 b|shop|deleted|web\n")
		time.Sleep(pruneInterval + time.Second)
		if gather(t, registry)["deleted,shop,web,2xx"] != 1 {
			t.Error("a series was deleted before its final value could be scraped")
		}
		time.Sleep(pruneInterval)
		if diff := cmp.Diff(map[string]float64{"quiet,shop,web,2xx": 1}, gather(t, registry)); diff != "" {
			t.Errorf("metrics (-want +got):\n%s", diff)
		}
	})
}

func FuzzRecord(f *testing.F) {
	f.Add(sampleLines)
	f.Add("<4>unanswered CC 1 0 b\n<6>503 SC,a,-/1 0 0 b|c|d|e> EREFUSED\n")
	f.Add("<6>200 -- 0 0 b|\xff|a|b\n")
	f.Fuzz(func(t *testing.T, lines string) {
		registry := prometheus.NewRegistry()
		NewMetrics(registry).record(lines)
		gather(t, registry)
	})
}

// A percentile can be as high as the upper bound of its bucket.
func TestMetrics_BucketsAreCloseToEachLatency(t *testing.T) {
	for _, milliseconds := range []int{30, 110, 1100, 3000, 5500, 11000, 26000} {
		registry := prometheus.NewRegistry()
		NewMetrics(registry).record(fmt.Sprintf("<6>200 -- 1000 %d shop_web_80|shop|site|web\n", 1000+milliseconds))
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}

		bound := math.Inf(1)
		for _, family := range families {
			for _, bucket := range family.Metric[0].GetHistogram().GetBucket() {
				if bucket.GetCumulativeCount() > 0 {
					bound = min(bound, 1000*bucket.GetUpperBound())
				}
			}
		}
		if bound > 2.5*float64(milliseconds) {
			t.Errorf("%d ms are counted as up to %v ms, want at most 2.5 times as much", milliseconds, bound)
		}
	}
}

func TestMetrics_LargeFleetNamesEachApplication(t *testing.T) {
	registry := prometheus.NewRegistry()
	m := NewMetrics(registry)
	m.IsLargeFleet = true
	for i := range maxOwners + 1 {
		m.record(fmt.Sprintf("<6>200 -- 0 0 b|team-%d|site|web", i))
	}
	if got := gather(t, registry)[fmt.Sprintf("site,team-%d,web,2xx", maxOwners)]; got != 1 {
		t.Errorf("the last application has %v requests, want 1", got)
	}
}
