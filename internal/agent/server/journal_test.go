package server

import (
	"fmt"
	"testing"
)

func TestDecodeJournal_IgnoresUnknownResultFields(t *testing.T) {
	j, err := decodeJournal(fmt.Appendf(nil, `{"version":%d,"current":"s1-%032x","fence_term":"a","last_apply":{"mode":"reload","timing":{}}}`, journalVersion, 1))
	if err != nil || j.FenceTerm != "a" || j.LastApply == nil || j.LastApply.Mode != "reload" {
		t.Errorf("got %+v, %v; want the fence and the result", j, err)
	}
}
