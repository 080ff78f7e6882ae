package bytediff

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func roundTrip(t *testing.T, base, target []byte) (size int) {
	t.Helper()
	diff := Diff(base, target)
	if got, err := Apply(base, diff); err != nil || !bytes.Equal(target, got) {
		t.Fatalf("Apply() did not return the target: %v", err)
	}
	return len(diff)
}

func TestDiff_IsProportionalToTheChange(t *testing.T) {
	var base []byte
	for i := range 3000 {
		base = fmt.Appendf(base, "backend app-%d from plain\n    server s1 10.0.0.1:80\n    server s2 10.0.0.2:80\n", i)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for changes := range 50 {
		target := slices.Clone(base)
		for range changes {
			at := random.IntN(len(target) - 100)
			target = slices.Replace(target, at, at+random.IntN(100), bytes.Repeat([]byte("x"), random.IntN(100))...)
		}
		if size := roundTrip(t, base, target); size > 300*changes {
			t.Errorf("%d changes of up to 100 bytes take %d bytes", changes, size)
		}
	}
}

func FuzzDiff(f *testing.F) {
	f.Add([]byte("ab"), []byte(""), uint8(1))
	f.Add([]byte("one two"), []byte("two three"), uint8(200))
	f.Fuzz(func(t *testing.T, a, b []byte, count uint8) {
		common := bytes.Repeat(a, int(count))
		roundTrip(t, a, b)
		roundTrip(t, common, bytes.Repeat(b, int(count)))
		roundTrip(t, slices.Concat(a, common, b), slices.Concat(b, common, a))
	})
}

func FuzzApply(f *testing.F) {
	for _, diff := range []string{"\x01\x01\x01x", "\x05\x00\x00", "\x02\x03\x00", "\x00\x00\x09", "\x80", "\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00"} {
		f.Add([]byte("base"), []byte(diff))
	}
	f.Fuzz(func(t *testing.T, base, diff []byte) {
		if got, _ := Apply(slices.Clip(base), slices.Clip(diff)); len(got) > len(base)+len(diff) {
			t.Errorf("the result has %d bytes, more than both inputs", len(got))
		}
	})
}
