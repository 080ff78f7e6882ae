package haproxy

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestOverload in test/library checks this format against the real HAProxy.
const detailedSessions = `0xa1: [31/Dec/2026:10:00:00.000000] id=7 proto=tcpv4 source=192.0.2.7:51234
  backend=both (id=9 mode=http) addr=10.0.0.2:40000
      h2s=0xb1 h2s.id=1 .st=OPN .flg=0x4100 .rxwin=0 .rxbuf.c=80 .t=10@0xc1+0/1000 .h=10@0xc2+0/1000
  scb=0xd1 flags=0x00000011 state=EST
      h2s=0xb2 h2s.id=1 .st=OPN .flg=0x4100 .rxwin=0 .rxbuf.c=3 .t=10@0xc3+0/1000 .h=10@0xc4+0/1000
0xa2: [31/Dec/2026:10:00:00.000000] id=8 proto=tcpv4 source=192.0.2.7:51234
  backend=quiet (id=9 mode=http) addr=10.0.0.2:40000
      h2s=0xb3 h2s.id=1 .st=OPN .flg=0x4100 .rxwin=0 .rxbuf.c=2 .t=10@0xc5+0/1000 .h=10@0xc6+0/1000
  scb=0xd1 flags=0x00000011 state=EST
0xa3;reload: an ID that must not reach a command
      h2s=0xb4 h2s.id=1 .st=OPN .flg=0x4100 .rxwin=0 .rxbuf.c=80 .t=10@0xc7+0/1000 .h=10@0xc8+0/1000
  scb=0xd1 flags=0x00000011 state=EST
0xa4: another format
      h2s=0xb5 h2s.id=1 .rxbuf.count=80
  scb=0xd1 flags=0x00000011 state=EST
0xa5: already ended
      h2s=0xb6 .rxbuf.c=80 .t=10@0xc9+0/1000 .h=10@0xca+0/1000
  scb=0xd1 flags=0x00000011 state=CLO
`

func TestParseBacklogs(t *testing.T) {
	got, err := parseBacklogs(5, strings.NewReader(detailedSessions))
	if diff := cmp.Diff([]Backlog{{Worker: 5, ID: "0xa1", Backend: "both", Bytes: 80000}}, got); diff != "" || err != nil {
		t.Errorf("error = %v, backlogs (-want +got):\n%s", err, diff)
	}
}

func FuzzParseBacklogs(f *testing.F) {
	f.Add(detailedSessions)
	f.Fuzz(func(t *testing.T, response string) {
		backlogs, _ := parseBacklogs(1, strings.NewReader(response))
		for _, b := range backlogs {
			if !sessionID.MatchString(b.ID) {
				t.Errorf("accepted the ID %q", b.ID)
			}
		}
	})
}
