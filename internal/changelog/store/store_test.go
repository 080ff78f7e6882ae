package store

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
)

func TestStore_ContinuesAfterAMalformedSegment(t *testing.T) {
	c := newCluster(t)
	c.limits.MaxRecords = 3
	c.start().add("ab")
	name := c.names(partRecords)[0]
	c.edit(name, func(s *corev1.Secret) { s.Data = nil })
	r := c.start()
	r.add("cde")
	if p := r.Problems(); len(p) != 1 || !strings.Contains(p[0].Message, name) {
		t.Errorf("got %v", p)
	}
	c.check(r.Prune(t.Context(), always))
	r.expect("cde(Pruned)")
	if got := r.Records(edge)[3].Status.Message; !strings.Contains(got, name) {
		t.Errorf("the Pruned record does not mention the damage: %q", got)
	}
}

func TestStore_ReportsARelabeledSegment(t *testing.T) {
	c := newCluster(t)
	c.start().add("a")
	c.edit(c.names(partRecords)[0], func(s *corev1.Secret) { s.Labels[labelNamespace] = "other" })
	if r := c.start(); len(r.Problems()) != 1 || len(r.served) != 0 {
		t.Errorf("got %v and %d views", r.Problems(), len(r.served))
	}
}

func TestAppend_LimitsTheFleetsOfANamespace(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	r.add("a")
	for i := 2; i <= maxFleetsPerNamespace+1; i++ {
		f := edge
		f.Template = fmt.Sprint("t", i)
		if err := r.Append(t.Context(), f, c.entries("A")...); (err != nil) != (i > maxFleetsPerNamespace) {
			t.Fatalf("fleet %d: got %v", i, err)
		}
	}
	r.add("b")
}

func TestContent_PurgeKeepsTheChain(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	r.add("ab")
	c.remove(c.names(partContent)...)
	r.add("c")
	r.expect("a-b-c")
}

func TestContent_ModificationIsDetected(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	r.add("a")
	forged := record.Compress(nil, c.entries("b")[0].Content.Encode([16]byte{}))
	c.edit(c.names(partContent)[0], func(s *corev1.Secret) { s.Data[partContent] = forged })
	if _, err := r.Content(t.Context(), r.Records(edge)[0]); !errors.Is(err, record.ErrContentModified) {
		t.Errorf("got %v", err)
	}
}

func TestContent_SpansSecrets(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	large := make([]byte, 2*corev1.MaxSecretSize)
	rand.Read(large)
	entries := c.entries("abc")
	entries[1].Content.Files["large"] = large
	c.check(r.Append(t.Context(), edge, entries...))
	r.expect("abc")
	if raw, err := r.Content(t.Context(), r.Records(edge)[1]); !bytes.Contains(raw, large) {
		t.Errorf("the file is missing: %v", err)
	}
}

func TestPrune_DropsWholeGroupsBeforeRecords(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	entries := c.entries(strings.Repeat("a", groupVersions) + "b")
	for i := range entries {
		entries[i].Change.Time = metav1.NewMicroTime(c.now)
	}
	c.check(r.Append(t.Context(), edge, entries...))
	if got := c.names(partRecords); len(got) != 3 {
		t.Errorf("got segments %v, want 3", got)
	}
	r.opts.Limits.MaxBytes = r.Bytes() - 1
	for range 2 {
		c.check(r.Prune(t.Context(), always))
		r.expect(strings.Repeat("a-", groupVersions) + "b(Pruned)")
	}
	if _, err := r.Content(t.Context(), r.Records(edge)[0]); !strings.Contains(fmt.Sprint(err), "pruned") {
		t.Errorf("got %v", err)
	}
}

func TestPrune_KeepsWhatWasServedWithinMaxAge(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	r.add("abcdef")
	c.now = c.now.Add(2 * c.limits.MaxAge)
	r.add("g")

	c.now = c.now.Add(c.limits.MaxAge - step)
	c.check(r.Prune(t.Context(), always))
	r.expect("defg(Pruned)")

	c.now = c.now.Add(2 * step)
	c.check(r.Prune(t.Context(), always))
	r.expect("g(Pruned)(Pruned)")
}

func TestPrune_KeepsWhatIsServedUntilTheFleetIsGone(t *testing.T) {
	never := func(record.Fleet) bool { return false }
	c := newCluster(t)
	r := c.start()
	r.add("abcdef")
	c.check(r.Prune(t.Context(), never))
	r.expect("abcdef")
	for range 2 {
		c.now = c.now.Add(2 * c.limits.MaxAge)
		c.check(r.Prune(t.Context(), always))
		r.expect("def(Pruned)")
	}
	for range 2 {
		c.check(r.Prune(t.Context(), never))
		c.check(r.Sync(t.Context()))
	}
	if left := c.names(""); len(left) != 2 || len(r.served) != 0 {
		t.Errorf("%v and %d views remain, want only the parts of the key", left, len(r.served))
	}
}

// Bytes returns the size of the log, as Limits.MaxBytes counts it.
func (s *Store) Bytes() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var total int64
	for _, c := range s.chains {
		for _, segment := range c.segments {
			total += segment.span().Bytes
		}
	}
	for _, c := range s.chunks {
		total += c.bytes
	}
	return total
}
