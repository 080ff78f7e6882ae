package roundrobin

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestQueue_NamespacesTakeTurns(t *testing.T) {
	var q Queue[string]
	for _, item := range []string{"a1", "a2", "a3", "b1", "c1", "c2"} {
		q.Push(item[:1], item)
	}
	got := []string{q.Pop(), q.Pop()}
	q.Push("b", "b2")
	got = slices.AppendSeq(got, q.Turn())
	for q.Len() > 0 {
		got = append(got, q.Pop())
	}
	if diff := cmp.Diff([]string{"a1", "b1", "c1", "c2", "a2", "b2", "a3"}, got); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
	if item := q.Pop(); item != "" || len(q.items) > 0 {
		t.Errorf("the empty queue returned %q and holds %v", item, q.items)
	}
}
