package haproxy

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestOverload in test/library checks this format against the real HAProxy.
const detailedSessions = `0xa1: [31/Dec/2026:10:00:00.000000] id=7 proto=tcpv4 source=192.0.2.7:51234
  backend=both (id=9 mode=http) addr=10.0.0.2:40000
  task=0xe1 (state=0x00 exp=50s tid=1(1/1) age=1m4s)
      h2s=0xb1 h2s.id=1 .st=OPN .flg=0x4100 .rxwin=0 .rxbuf.c=80 .t=10@0xc1+0/1000 .h=10@0xc2+0/1000
  scb=0xd1 flags=0x00000011 ioto=1m state=EST rex=<NEVER> wex=50s rto=5s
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
	if diff := cmp.Diff([]Backlog{{Worker: 5, ID: "0xa1", Backend: "both", Bytes: 80000, Age: 64 * time.Second, Waiting: 9 * time.Second}}, got); diff != "" || err != nil {
		t.Errorf("error = %v, backlogs (-want +got):\n%s", err, diff)
	}
}

func TestWaitingTime(t *testing.T) {
	for line, want := range map[string]time.Duration{
		" ioto=1m state=EST wex=1m":      0,
		" ioto=1m state=EST wex=<NEVER>": 0,
		" ioto=1h state=EST wex=59m50s":  9 * time.Second,
		" ioto=2h state=EST wex=1h59m":   0,
		" ioto=1d state=EST wex=23h58m":  time.Minute,
		" ioto=2d state=EST wex=1d23h":   0,
		" ioto=1m state=CON wex=<NEVER>": time.Hour,
	} {
		if got := waitingTime(line, time.Hour); got != want {
			t.Errorf("waitingTime(%q) = %v, want %v", line, got, want)
		}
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
