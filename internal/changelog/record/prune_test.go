package record

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestLimits_Cuts(t *testing.T) {
	// Each span has 10 records and 100 bytes. A segment is an hour older than the next.
	chain := func(namespace string, name views.Chain, segments, groups int) Usage {
		u := Usage{Fleet: Fleet{Namespace: namespace}, Chain: name, Keep: int64(10 * segments)}
		for i := 1; i <= segments; i++ {
			u.Segments = append(u.Segments, Span{Last: int64(10 * i), Bytes: 100, Records: 10, Newest: start.Add(time.Duration(i-segments-1) * time.Hour)})
		}
		u.Groups = make([]Span, groups)
		for i := range groups {
			u.Groups[i] = Span{Last: int64(10 * (i + 1)), Bytes: 100}
		}
		return u
	}
	const day = 24 * time.Hour
	large := chain("a", views.ChainDeployments, 4, 4)
	small := chain("b", views.ChainDeployments, 1, 1)
	bare := chain("a", views.ChainDeployments, 1, 0)
	for _, tc := range []struct {
		name   string
		limits Limits
		usage  []Usage
		want   []Cut
	}{
		{"at the limits", Limits{4 * time.Hour, 40, 800}, []Usage{large}, []Cut{{}}},
		{"count", Limits{day, 39, 800}, []Usage{large}, []Cut{{10, 10}}},
		{"age spares the newest segment", Limits{time.Minute, 40, 800}, []Usage{large}, []Cut{{30, 30}}},
		{"content before records", Limits{day, 40, 500}, []Usage{large}, []Cut{{0, 30}}},
		{"deployments before events", Limits{day, 99, 800}, []Usage{chain("a", views.ChainEvents, 6, 0), large}, []Cut{{}, {20, 40}}},
		{"the largest namespace pays", Limits{day, 40, 500}, []Usage{small, large}, []Cut{{}, {10, 40}}},
		{"many templates displace nobody", Limits{day, 40, 400}, []Usage{small, bare, bare, bare}, make([]Cut, 4)},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, tc.limits.Cuts(tc.usage, start)); diff != "" {
				t.Error(diff)
			}
		})
	}
}
