package store

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
)

// TestStore_SurvivesAFailureAtEachWrite covers creating the key, appending and pruning.
func TestStore_SurvivesAFailureAtEachWrite(t *testing.T) {
	errKilled := errors.New("killed")
	run := func(t *testing.T, failAt int, applied, restart bool) (writes int) {
		c := newCluster(t)
		c.limits.MaxRecords = 4
		c.onWrite(func(_, _ string, apply func() error) error {
			writes++
			if writes < failAt {
				return apply()
			}
			if writes == failAt && applied {
				c.check(apply())
			}
			return errKilled
		})
		r := c.newReplica()
		do := func(action func() error) {
			if err := action(); !errors.Is(err, errKilled) {
				c.check(err)
				return
			}
			c.secrets.Intercept = nil
			successor := c.start()
			if problems := successor.audit(r.Head(edge)).Problems; len(problems) > 0 {
				t.Fatalf("after the failure: %v", problems)
			}
			if restart {
				r = successor
			}
			c.check(action())
		}
		for _, letters := range []string{"a", "bAcdB", "e", "fgh"} {
			entries := c.entries(letters)
			do(func() error { return r.appendOrRetry(t.Context(), entries) })
			if letters == "e" {
				clear(r.groups) // so that a whole group is pruned
			}
		}
		do(func() error { return r.Prune(t.Context(), always) })
		r.expect("fgh(Pruned)AB")
		c.start().expect("fgh(Pruned)AB")
		if len(r.served) != 6 || !restart && len(r.printed) != 11 {
			t.Errorf("%d records are served and %d were printed, want 6 and 11", len(r.served), len(r.printed))
		}
		return writes
	}
	for n := range run(t, 1000, false, false) {
		for _, applied := range []bool{false, true} {
			for _, restart := range []bool{false, true} {
				t.Run(fmt.Sprintf("write=%d,applied=%t,restart=%t", n+1, applied, restart), func(t *testing.T) { run(t, n+1, applied, restart) })
			}
		}
	}
}

// TestStore_TwoWritersShareOneChain lets a rival write before each request of an append, at each fill
// level of a segment.
func TestStore_TwoWritersShareOneChain(t *testing.T) {
	for _, existing := range []string{"", "a", "ab", "abc"} {
		for _, rivals := range []string{"p", "pqrs"} {
			for at := 1; at <= 5; at++ {
				t.Run(fmt.Sprintf("%s,%s,request=%d", existing, rivals, at), func(t *testing.T) {
					c := newCluster(t)
					r := c.start()
					r.add(existing)
					rival := c.start()
					requests := 0
					c.secrets.Intercept = func(_, _ string, apply func() error) error {
						requests++
						if requests == at {
							rival.add(rivals)
						}
						return apply()
					}
					entries := c.entries("x")
					if err := r.Append(t.Context(), edge, entries...); !errors.Is(err, ErrConflict) {
						t.Fatalf("got %v, want ErrConflict", err)
					}
					c.check(rival.Prune(t.Context(), always))
					c.check(r.Append(t.Context(), edge, entries...))
					rival.add("z")
					rival.expect(existing + rivals + "xz")
				})
			}
		}
	}
}

func TestStore_FullQuotaDropsContentAndThenFails(t *testing.T) {
	c := newCluster(t)
	c.start().add("a")
	r := c.start()
	c.onWrite(func(verb, name string, apply func() error) error {
		if verb == "create" {
			return apierrors.NewForbidden(corev1.Resource("secrets"), name, errors.New("exceeded quota"))
		}
		return apply()
	})
	entries := c.entries("bcd")
	if err := r.Append(t.Context(), edge, entries...); !apierrors.IsForbidden(err) {
		t.Fatalf("got %v, want the quota's error", err)
	}
	r.expect("ab-c-")
	if got := r.Records(edge)[1].Status.NoContent; !strings.Contains(got, "quota") {
		t.Errorf("noContent is %q", got)
	}
	c.secrets.Intercept = nil
	c.check(r.Append(t.Context(), edge, entries...))
	r.expect("ab-c-d")
}

func TestStore_RetriesDoNotStoreContentAgain(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	writes := 0
	c.onWrite(func(_, name string, apply func() error) error {
		if strings.HasPrefix(name, partRecords) {
			return errors.New("unavailable")
		}
		writes++
		return apply()
	})
	entries := c.entries("abcde")
	for range 3 {
		if err := r.Append(t.Context(), edge, entries...); err == nil || writes != len(entries) {
			t.Fatalf("got %v after %d writes of content", err, writes)
		}
	}
}

func TestStore_RestoreIsDetected(t *testing.T) {
	const all = "abcde"
	for n := range len(all) {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprintf("backup=%d,restart=%t", n, restart), func(t *testing.T) {
				c := newCluster(t)
				r := c.start()
				r.add(all[:n])
				backup := c.secrets.Snapshot()
				r.add(all[n:])
				head := r.audit(nil).Head
				c.secrets.Restore(backup)
				want := all[:n] + "(Gap)"
				if restart {
					// A new process cannot know. Only the auditor's head shows the loss.
					r = c.start()
					want = all[:n]
				}
				for _, letters := range []string{"", "uvwxyz"} {
					r.add(letters)
					r.expect(want + letters)
					if p := r.audit(head).Problems; len(p) != 1 || p[0].Reason != record.ReasonRecordsLost {
						t.Errorf("after adding %q, the auditor found %v", letters, p)
					}
				}
			})
		}
	}
}

func TestSync_ReportsLostRecordsUntilTheGapIsRecorded(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	r.add("abcd")
	c.remove(c.names(partRecords)[1])
	c.onWrite(func(string, string, func() error) error { return errors.New("unavailable") })
	c.check(r.Sync(t.Context()))
	if p := r.Problems(); len(p) != 1 || p[0].Reason != record.ReasonRecordsLost {
		t.Errorf("got %v", p)
	}
	c.secrets.Intercept = nil
	c.check(r.Sync(t.Context()))
	r.expect("abc(Gap)")
	if records := r.Records(edge); records[3].Status.Gap.From.Unix() != records[2].Status.Time.Unix() {
		t.Errorf("the gap %v does not begin at the last remaining record", records[3].Status.Gap)
	}
}

func TestStore_AnotherChainRevealsALossAfterARestart(t *testing.T) {
	for _, tc := range []struct {
		letters string
		segment int
		want    string
	}{
		{"aAb", 1, "ab(Gap)"},
		{"ABCDa", 2, "aABC(Gap)"},
		{"abA", 0, "(Gap)A"},
	} {
		t.Run(tc.letters, func(t *testing.T) {
			c := newCluster(t)
			r := c.start()
			for _, letter := range tc.letters {
				r.add(string(letter))
			}
			c.remove(c.names(partRecords)[tc.segment])
			c.onWrite(func(string, string, func() error) error { return errors.New("unavailable") })
			if p := c.start().audit(nil).Problems; len(p) != 1 || p[0].Reason != record.ReasonRecordsLost {
				t.Errorf("the auditor found %v, want lost records", p)
			}
			c.secrets.Intercept = nil
			for range 2 {
				c.start().expect(tc.want)
			}
		})
	}
}

func TestPrune_ChainsExpireTogether(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	r.add("a")
	c.now = c.now.Add(c.limits.MaxAge)
	r.add("A")
	for _, want := range []string{"aA", ""} {
		c.check(r.Prune(t.Context(), func(record.Fleet) bool { return false }))
		c.start().expect(want)
		c.now = c.now.Add(2 * c.limits.MaxAge)
	}
}
