package freeport

import "testing"

func TestReserve_SkipsReservedPort(t *testing.T) {
	first := Reserve(t)
	tried.Add(-1) // try the same port again, as another process might
	if second := Reserve(t); second == first {
		t.Errorf("port %d was reserved twice", first)
	}
}
