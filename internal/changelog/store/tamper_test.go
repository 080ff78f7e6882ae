package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// lines returns the stored form of each record, and the name of its Secret.
func (c *cluster) lines() (lines [][]byte, names []string) {
	for _, name := range c.names(partRecords) {
		text, err := record.Unpack(c.secrets.Snapshot()[name].Data[partRecords], segmentBytes)
		c.check(err)
		for line := range bytes.Lines(text) {
			lines = append(lines, line)
			names = append(names, name)
		}
	}
	return lines, names
}

func (c *cluster) setLines(lines [][]byte, names []string) {
	texts := map[string][]byte{}
	for i, name := range names {
		texts[name] = append(texts[name], lines[i]...)
	}
	for name, text := range texts {
		if len(text) == 0 {
			c.remove(name)
			continue
		}
		c.edit(name, func(s *corev1.Secret) { s.Data[partRecords] = record.Pack(text) })
	}
}

// TestLog_AnyTamperingIsDetected applies each attack to each stored record of random logs.
func TestLog_AnyTamperingIsDetected(t *testing.T) {
	for seed := range effort.Choose[uint64](2, 1) {
		rng := rand.New(rand.NewPCG(seed, 0))
		letters := []byte("abcdefghABC")
		rng.Shuffle(len(letters), func(i, j int) { letters[i], letters[j] = letters[j], letters[i] })
		origin := newCluster(t)
		origin.limits.MaxRecords = 5 + 3*int(seed) // the last log is not pruned
		origin.start()
		onlyKey := origin.secrets.Snapshot()
		write := func(from map[string]*corev1.Secret) [][]byte {
			origin.secrets.Restore(from)
			r := origin.start()
			r.add(string(letters))
			origin.check(r.Prune(t.Context(), always))
			lines, _ := origin.lines()
			return lines
		}
		forged := write(map[string]*corev1.Secret{})
		forked := write(onlyKey)
		genuine := write(onlyKey)
		other := func(i int) int { return (i + 1 + rng.IntN(len(genuine)-1)) % len(genuine) }

		for _, attack := range []struct {
			name string
			// needsHead is true if only the last head reveals this attack on a chain's newest record.
			needsHead bool
			apply     func(lines [][]byte, i int)
		}{
			{"flip a bit", false, func(l [][]byte, i int) { l[i][rng.IntN(len(l[i]))] ^= 1 << rng.IntN(8) }},
			{"backdate", false, func(l [][]byte, i int) { l[i] = bytes.Replace(l[i], []byte("2026-"), []byte("2025-"), 1) }},
			{"remove", true, func(l [][]byte, i int) { l[i] = nil }},
			{"duplicate", false, func(l [][]byte, i int) { l[i] = bytes.Repeat(l[i], 2) }},
			{"reorder", false, func(l [][]byte, i int) {
				j := other(i)
				l[i], l[j] = l[j], l[i]
			}},
			{"replace with another record", false, func(l [][]byte, i int) { l[i] = l[other(i)] }},
			{"replace using another key", false, func(l [][]byte, i int) { l[i] = forged[i] }},
			{"replace from another history", false, func(l [][]byte, i int) { l[i] = forked[i] }},
		} {
			for i := range genuine {
				t.Run(fmt.Sprintf("seed=%d/%s/%d", seed, attack.name, i), func(t *testing.T) {
					c := newCluster(t)
					c.now = origin.now
					c.secrets.Restore(origin.secrets.Snapshot())
					witness := c.start()
					var head record.Head
					if link := witness.Records(edge)[i].Status.Link; attack.needsHead && link.Sequence == witness.Head(edge)[link.Chain].Sequence {
						head = witness.Head(edge)
					}
					lines, names := c.lines()
					attack.apply(lines, i)
					c.setLines(lines, names)

					if len(c.start().audit(head).Problems) == 0 {
						t.Error("the auditor found nothing")
					}
					witness.add("zZ")
					isGap := func(r *views.ChangeRecord) bool { return r.Status.Type == views.ChangeGap }
					if len(witness.Problems()) == 0 && !slices.ContainsFunc(witness.printed, isGap) {
						t.Error("the running store found nothing")
					}
					if len(witness.audit(head).Problems) == 0 {
						t.Error("appending removed the evidence")
					}
				})
			}
		}
	}
}

func FuzzDecodeSegment(f *testing.F) {
	id := chainID{edge, views.ChainEvents}
	signer := record.NewSigner([32]byte{})
	genuine, err := signer.Sign(views.Change{Template: views.TemplateReference{Name: edge.Template}}, record.NextLink(edge, id.name, nil))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(appendLine(nil, genuine.Status.Envelope))
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, data := range [][]byte{text, record.Pack(text)} {
			s := decodeSegment(&corev1.Secret{Data: map[string][]byte{partRecords: data}}, id, 1, signer.Keys())
			if !s.closed() && (len(s.records) != 1 || !sameRecord(genuine, s.records[0])) {
				t.Errorf("accepted %+v", s.records)
			}
		}
	})
}
