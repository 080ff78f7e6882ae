package stream

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/endpoints"
)

func TestReceive_EnforcesLimits(t *testing.T) {
	label := strings.Repeat("a", 63)
	longest := Topics{{Key: endpoints.Key{Namespace: label, Service: label, Port: label, ClusterIP: true}, Limit: 1 << 30}}
	for _, tc := range []struct {
		name    string
		request Request
		wantErr string
	}{
		{"largest subscription", Request{Subscription: &Subscription{Serial: 1, Topics: slices.Repeat(longest, MaxTopics)}}, ""},
		{"too many topics", Request{Subscription: &Subscription{Topics: slices.Repeat(longest, MaxTopics+1)}}, "at most"},
		{"too many bytes", Request{Status: endpoints.Status{Sender: strings.Repeat("a", MaxMessageBytes)}}, "limited"},
		{"text in place of a namespace", Request{Status: endpoints.Status{UnknownNamespaces: []string{"a\nb"}}}, "invalid namespaces"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if conn, err := Accept(w, r); err == nil {
					defer conn.Close()
					_ = conn.Send(r.Context(), tc.request) // the sender may refuse it
				}
			}))
			defer agent.Close()
			conn, err := Dial(t.Context(), agent.Client(), agent.URL, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			got, err := conn.Receive(t.Context())
			if tc.wantErr == "" && (err != nil || !slices.Equal(got.Subscription.Topics, tc.request.Subscription.Topics)) {
				t.Errorf("Receive() = %v, or the topics differ", err)
			}
			if tc.wantErr != "" && (err == nil || !strings.Contains(err.Error(), tc.wantErr)) {
				t.Errorf("Receive() = %v, want an error with %q", err, tc.wantErr)
			}
		})
	}
}

func FuzzUpdate(f *testing.F) {
	f.Add([]byte(`{"answers":{"web/shop:80":{"state":"known","ready":["192.0.2.1:80"]}}}`))
	f.Add([]byte(`{"answers":{"web/shop:80":{"state":"known","ready":["[fe80::1%x;reload]:80"]}}}`))
	f.Add([]byte(`{"answers":{"web/shop:80":{"state":"known","terminating":[""]}}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var u Update
		if json.Unmarshal(text, &u) != nil || u.Validate() != nil {
			return
		}
		unsafe := func(at netip.AddrPort) bool { return strings.Trim(at.String(), "0123456789abcdef.:[]") != "" }
		for _, a := range u.Answers {
			if slices.ContainsFunc(slices.Concat(a.Ready, a.Terminating), unsafe) {
				t.Errorf("accepted the answer %v", a)
			}
		}
	})
}

func FuzzTopics(f *testing.F) {
	f.Add([]byte("web/shop:80 3000 true\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		var want, got Topics
		if want.UnmarshalText(text) != nil {
			return
		}
		encoded, _ := want.MarshalText()
		if err := got.UnmarshalText(encoded); err != nil || !cmp.Equal(want, got) {
			t.Errorf("decoding %q = %v, %v", encoded, got, err)
		}
	})
}
