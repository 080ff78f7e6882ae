package runtimeapi

import (
	"errors"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

func TestCompareRows(t *testing.T) {
	const file = "# comment\n\nk  v w   \n  lead x\nonly\r\ntab\tv\t \nk 3"
	const worker = "0x1 k v w\n0x2 lead x\n0x3 only \n0x4 tab v\n0x5 k 3\n\n"
	tests := []struct {
		name   string
		worker string
		drift  string // empty if no drift is expected
		err    error
	}{
		{"identical rows", worker, "", nil},
		{"extra row", worker[:len(worker)-1] + "0x6 n 1\n\n", "row 6 exists in only one", nil},
		{"missing row", strings.Replace(worker, "0x5 k 3\n", "", 1), "row 5 exists in only one", nil},
		{"different value", strings.Replace(worker, "k 3", "k 4", 1), "row 5 differs", nil},
		{"different order", "0x1 lead x\n0x2 k v w\n0x3 only \n0x4 tab v\n0x5 k 3\n\n", "row 1 differs", nil},
		{"response truncated within a row", worker[:20], "", io.ErrUnexpectedEOF},
		{"response without the final empty line", worker[:len(worker)-1], "", io.ErrUnexpectedEOF},
		{"empty response", "", "", io.ErrUnexpectedEOF},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			err := compareRows(strings.NewReader(file), strings.NewReader(tc.worker))
			var drift *DriftError
			if errors.As(err, &drift) != (tc.drift != "") || tc.drift != "" && !strings.Contains(drift.Detail, tc.drift) {
				t.Errorf("got %v, want drift %q", err, tc.drift)
			}
			if tc.drift == "" && !errors.Is(err, tc.err) {
				t.Errorf("got %v, want %v", err, tc.err)
			}
		})
	}
}

func TestCompareRows_TruncatedResponseIsNoDrift(t *testing.T) {
	const response = "0x1 first one\n0x2 second two\n\n"
	for size := range len(response) {
		err := compareRows(strings.NewReader("first one\nsecond two\n"), strings.NewReader(response[:size]))
		if !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("response %q: got %v, want a read error", response[:size], err)
		}
	}
}

// checkTable compares a configuration with a table of servers, whose rows omit the columns that are not compared.
func checkTable(config, rows string) error {
	want := parseServers(config)
	if want == nil {
		return nil
	}
	// The last three columns are the agent check's state, the host name and the port.
	rows = regexp.MustCompile(`(\S+) (\S+ \S+)\n`).ReplaceAllString(rows, "9 1 0 2 0 $1 0 0 $2\n")
	c := &Client{servers: func() *backendConfig { return want }}
	return c.checkServers("1\n# be_id be_name\n"+rows, sets.KeySet(want.servers))
}

func TestCheckServers(t *testing.T) {
	const config = `
backend b # comment
    server s1 127.0.0.1:1 weight 10
    server s2 [2001:db8::1]:2 disabled
    server s3 name.example:80
    # server s9 127.0.0.1:9
listen l
    server t 10.0.0.1:1
    server-template u 1-2 127.0.0.1:80
frontend f
    server x 127.0.0.1:1
`
	const good = "2 b 1 s1 127.0.0.1 2 0 10 10 0 - 1\n2 b 2 s2 2001:db8::1 0 5 1 1 0 - 2\n" +
		"2 b 3 s3 192.0.2.9 2 32 1 1 0 name.example 80\n3 l 1 t 10.0.0.1 2 0 1 1 0 - 1\n3 l 2 u1 127.0.0.1 2 0 1 1 0 - 80\n4 other 1 z 1.2.3.4 2 1 1 1 0 - 1\n\n"
	tests := []struct {
		name     string
		from, to string
		drift    string
	}{
		{"as configured", "", "", ""},
		{"different address", "127.0.0.1 2 0 10 10 0 - 1\n", "127.0.0.9 2 0 10 10 0 - 1\n", "b/s1: address differs"},
		{"different port", "127.0.0.1 2 0 10 10 0 - 1\n", "127.0.0.1 2 0 10 10 0 - 9\n", "b/s1: address differs"},
		{"different weight", "0 10 10 0", "0 5 10 0", "b/s1: weight differs"},
		{"weight set by an agent check", "0 10 10 0", "0 5 10 3", ""},
		{"put into maintenance", "2 0 10", "0 1 10", "b/s1: state differs"},
		{"taken out of maintenance", "0 5 1", "2 4 1", "b/s2: state differs"},
		{"drained", "2 0 10", "2 8 10", "b/s1: state differs"},
		{"address changed by a resolver", "192.0.2.9", "192.0.2.10", ""},
		{"extra server", "b 1 s1", "b 1 s0 127.0.0.1 2 0 1 1 0 - 1\n2 b 1 s1", "b/s0: is not in the configuration"},
		{"extra server from a server-template", "l 2 u1", "l 2 u7", ""},
		{"truncated response", "\n\n", "\n", "unexpected EOF"},
		{"missing server", "3 l 1 t 10.0.0.1 2 0 1 1 0 - 1\n", "", "l/t is missing"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			response := strings.Replace(good, tc.from, tc.to, 1)
			if tc.from != "" && response == good {
				t.Fatal("test case does not modify the response")
			}
			err := checkTable(config, response)
			if (err != nil) != (tc.drift != "") || err != nil && !strings.Contains(err.Error(), tc.drift) {
				t.Errorf("got %v, want %q", err, tc.drift)
			}
		})
	}
}

func TestParseServers_ConditionalBlocks(t *testing.T) {
	const server = " server s 10.0.0.1:1\n"
	for block, want := range map[string]string{
		".if X\n http-request deny\n.endif\n":                        "ab",
		".if X\nring r\n" + server + ".endif\n":                      "ab",
		".if X\nbackend c\n" + server + ".else\nbackend c\n.endif\n": "ab",
		".if X\n.if Y\n.endif\n server t 10.0.0.2:1\n.endif\n":       "b",
		".if X\n default-server ssl\n.endif\n":                       "b",
		".if X\nbackend c\n.endif\n" + server:                        "",
		".if X\nbackend c\n.else\n" + server + ".endif\n":            "",
	} {
		got := ""
		if parsed := parseServers("backend a\n" + server + block + "backend b\n" + server); parsed != nil {
			got = strings.Join(slices.Sorted(maps.Keys(parsed.servers)), "")
		}
		if got != want {
			t.Errorf("with %q, the compared backends are %q, want %q", block, got, want)
		}
	}
}

// FuzzWorkerResponses checks that no response or configuration makes the comparison panic.
func FuzzWorkerResponses(f *testing.F) {
	f.Add("k v\n", "0x1 k v\n\n", "backend b\n server s 1.2.3.4:5\n", "2 b 1 s 1.2.3.4 2 0 1 1 0 - 5\n\n")
	f.Fuzz(func(_ *testing.T, file, rows, config, servers string) {
		_ = compareRows(strings.NewReader(file), strings.NewReader(rows))
		patternFiles(rows)
		_, _ = haproxy.ParseSessions(strings.NewReader(rows))
		_ = checkTable(config, servers)
	})
}
