package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

var noWeight = int64(0)

var backends = []struct {
	name string
	data map[string]any
	want plan.Backend
	body []string
	text string
}{
	{
		name: "all keys set",
		data: map[string]any{
			"name": "shop", "mode": "http", "balance": "uri", "hashType": "consistent",
			"comments":      []any{"from a test"},
			"options":       "option forwardfor\n\n  option httpchk GET /up  \n",
			"defaultServer": []string{"check", "inter 2s"},
			"servers": []any{
				map[string]any{"name": "a", "address": "10.0.0.1", "port": int64(80), "weight": 0.0, "extra": []any{"send-proxy-v2", "cookie a"}},
				map[string]any{"name": "b", "address": "2001:db8::1", "port": "8080", "disabled": true},
			},
		},
		want: plan.Backend{
			Name: "shop", Mode: "http", Balance: "uri", HashType: "consistent",
			Shape: plan.ShapeStructural, ShapeReason: "default-server is set",
			DefaultServer: []plan.Keyword{{Name: "check", Args: []string{}}, {Name: "inter", Args: []string{"2s"}}},
			Servers: []plan.Server{
				{Name: "a", Address: "10.0.0.1", Port: 80, Weight: &noWeight, Extra: []plan.Keyword{{Name: "send-proxy-v2", Args: []string{}}, {Name: "cookie", Args: []string{"a"}}}},
				{Name: "b", Address: "2001:db8::1", Port: 8080, Disabled: true},
			},
		},
		body: []string{"option forwardfor", "option httpchk GET /up"},
		text: "backend shop\n    # from a test\n    mode http\n    balance uri\n    hash-type consistent\n    option forwardfor\n" +
			"    option httpchk GET /up\n    default-server check inter 2s\n" +
			"    server a 10.0.0.1:80 weight 0 send-proxy-v2 cookie a\n    server b [2001:db8::1]:8080 disabled\n",
	},
	{
		name: "IP addresses without keywords are dynamic",
		data: map[string]any{"name": "b", "servers": []any{map[string]any{"name": "a", "address": "10.0.0.1", "port": 80}}},
		want: plan.Backend{Name: "b", Shape: plan.ShapeDynamic, Servers: []plan.Server{{Name: "a", Address: "10.0.0.1", Port: 80}}},
		text: "backend b\n    server a 10.0.0.1:80\n",
	},
	{
		name: "a host name is structural",
		data: map[string]any{"name": "b", "servers": []any{map[string]any{"name": "a", "address": "web.internal", "port": 80}}},
		want: plan.Backend{Name: "b", Shape: plan.ShapeStructural, ShapeReason: "server a has a host name", Servers: []plan.Server{{Name: "a", Address: "web.internal", Port: 80}}},
		text: "backend b\n    server a web.internal:80\n",
	},
}

func TestNewBackend_TextAndRecord(t *testing.T) {
	for _, tc := range backends {
		t.Run(tc.name, func(t *testing.T) {
			got, err := newBackend(tc.data)
			if err != nil {
				t.Fatal(err)
			}
			if err := got.complete(""); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.text, got.text); diff != "" {
				t.Errorf("text (-want +got):\n%s", diff)
			}
			want := tc.want
			want.TextDigest = plan.DigestString(tc.text)
			want.BodyDigest = plan.LinesDigest(got.lines.Body)
			want.CommentsDigest = plan.LinesDigest(got.lines.Comments)
			want.RecordDigest = got.record.RecordDigest
			if diff := cmp.Diff(want, got.record); diff != "" {
				t.Errorf("record (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tc.body, got.lines.Body); diff != "" {
				t.Errorf("body (-want +got):\n%s", diff)
			}
		})
	}
}

func TestNewBackend_RejectsInvalidInput(t *testing.T) {
	server := func(change map[string]any) map[string]any {
		s := map[string]any{"name": "s", "address": "10.0.0.1", "port": 80}
		for key, value := range change {
			s[key] = value
		}
		return map[string]any{"name": "b", "servers": []any{s}}
	}
	tests := []struct {
		name string
		data map[string]any
		want string
	}{
		{"no name", map[string]any{}, `name "" must be 1 to 128 characters from A-Z a-z 0-9 _ . : -`},
		{"a name with a line break", map[string]any{"name": "b\nfrontend x"}, "name must be one line without control characters"},
		{"misspelled key", map[string]any{"name": "b", "balanse": "x"}, `unknown key "balanse"; valid keys are name, profile, mode, balance, hashType, defaultServer, options, comments, servers, service`},
		{"a service that is nil", map[string]any{"name": "b", "service": nil}, "service must not be nil"},
		{"unsupported mode", map[string]any{"name": "b", "mode": "health"}, `backend "b": mode must be http or tcp, not "health"`},
		{"an option that starts a section", map[string]any{"name": "b", "options": []any{"frontend x"}}, `backend "b": option "frontend x" would start another section`},
		{"a server as an option", map[string]any{"name": "b", "options": []any{"server x 1.2.3.4:80"}}, `backend "b": option "server x 1.2.3.4:80" must be set through its own dict key, not in options`},
		{"an option with a line break in a list", map[string]any{"name": "b", "options": []any{"a\nb"}}, "options[0] must be one line without control characters"},
		{"a port out of range", server(map[string]any{"port": 70000}), `backend "b": servers[0]: port 70000 must be an integer between 1 and 65535`},
		{"a named port", server(map[string]any{"port": "http"}), `backend "b": servers[0]: port http must be an integer between 1 and 65535`},
		{"fractional port", server(map[string]any{"port": 80.5}), `backend "b": servers[0]: port 80.5 must be an integer between 1 and 65535`},
		{"address followed by a keyword", server(map[string]any{"address": "10.0.0.1 check"}), `backend "b": servers[0]: address "10.0.0.1 check" is neither an IP address nor a host name`},
		{"a weight over HAProxy's limit", server(map[string]any{"weight": 257}), `backend "b": servers[0]: weight 257 must be an integer between 0 and 256`},
		{"disabled is a string", server(map[string]any{"disabled": "no"}), `backend "b": servers[0]: disabled must be true or false, got string`},
		{
			"duplicate server name",
			map[string]any{"name": "b", "servers": []any{
				map[string]any{"name": "s", "address": "10.0.0.1", "port": 80}, map[string]any{"name": "s", "address": "10.0.0.2", "port": 80},
			}},
			`backend "b": duplicate server name "s"`,
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			_, err := newBackend(tc.data)
			got := ""
			if err != nil {
				got = err.Error()
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("newBackend() error (-want +got):\n%s", diff)
			}
		})
	}
}

func TestComplete_RecordDigestCoversServers(t *testing.T) {
	e := &backendSection{record: plan.Backend{Name: "b"}, lines: checkpoint.BackendText{}}
	err := e.complete("")
	if err != nil {
		t.Fatal(err)
	}
	empty := e.record.RecordDigest
	e.record = plan.Backend{Name: "b", Servers: []plan.Server{{Name: "s", Address: "10.0.0.1", Port: 80}}}
	if err := e.complete(""); err != nil {
		t.Fatal(err)
	}
	if e.record.RecordDigest == empty {
		t.Error("adding a server did not change the record digest")
	}
}
