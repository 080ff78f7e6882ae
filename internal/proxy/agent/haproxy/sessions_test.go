package haproxy

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Otherwise the memory guard would end all HTTPS connections, and a silent client would delay each update.
func TestParseSessions_WholeConnectionsAreNeitherBlockedNorRouting(t *testing.T) {
	got, err := ParseSessions(strings.NewReader("0x1: fe=holdfast_streams be=holdfast_decrypt srv=web scb=[8,1h,rex=,wex=59s]\n" +
		"0x2: fe=holdfast_streams be=<NONE> srv=<none> scb=[8,1h,rex=,wex=]\n"))
	must(t, err)
	want := []Session{{ID: "0x1", Backend: "holdfast_decrypt", Server: "web"}, {ID: "0x2", Backend: "<NONE>", Server: "<none>"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("sessions (-want +got):\n%s", diff)
	}
}

func TestParseSessions(t *testing.T) {
	response := "0x556295734e60: proto=tcpv4 src=127.0.0.1:38276 fe=main be=main srv=s ts=00 age=2s scf=[8,1h,fd=7,rex=,wex=] scb=[8,1h,fd=9,rex=,wex=59s] exp=59s uri=\"PUT / HTTP/1.1\"\n" +
		"0x7ff8e8039b60: proto=sockpair src=unix:2 fe=GLOBAL be=<NONE> srv=<none> ts=00\n" +
		"0x1; quit: proto=tcpv4 fe=main be=main\n" +
		"no session: fe=main\n" +
		"0x99: proto=tcpv4 src=[::1]:38276 fe=other be=<NONE> srv=<none> epoch=0x2 scf=[8,1h,rex=,wex=9s] scb=[8,1h,rex=5s,wex=] uri=\"PUT HTTP/1.1 HTTP/2.0\"\n" +
		"0x98: proto=? ts=00 epoch=0\n\n"
	got, err := ParseSessions(strings.NewReader(response))
	must(t, err)
	want := []Session{{ID: "0x556295734e60", Backend: "main", Server: "s", Connection: "7", HTTP1: true, Blocked: true}, {ID: "0x99", Epoch: "0x2", Backend: "<NONE>", Server: "<none>", Routing: true}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("sessions (-want +got):\n%s", diff)
	}
}
