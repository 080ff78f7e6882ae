package server

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// Invalid headers, query parameters and epoch announcements must be rejected without changing the
// pod.
func TestAPI_RejectsInvalidHeadersAndParameters(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one"))
	before := p.stateWithoutOldWorkers()
	files := p.listFiles()
	form := func(header http.Header) http.Header {
		header.Set("Content-Type", "multipart/form-data; boundary=x")
		return header
	}
	tests := []struct {
		name          string
		method, route string
		header        http.Header
		body          string
		status        int
		message       string
	}{
		{"two pod UIDs", "POST", api.RouteApply, form(http.Header{api.HeaderPodUID: {testPodUID, "other"}}), "--x--", 400, "given 2 times"},
		{"two template UIDs", "GET", api.RouteState, http.Header{api.HeaderTemplateUID: {testTemplateUID, testTemplateUID}}, "", 400, "given 2 times"},
		{"wrong pod UID", "GET", api.RouteState, http.Header{api.HeaderPodUID: {"other"}}, "", 409, string(api.ReasonWrongPod)},
		{"no pod UID", "PUT", api.RouteEpoch, http.Header{api.HeaderPodUID: nil}, "x", 409, string(api.ReasonWrongPod)},
		{"wrong template UID", "PUT", api.RouteEpoch, http.Header{api.HeaderTemplateUID: {"other"}}, `{"leader_epoch":2}`, 409, string(api.ReasonWrongTemplate)},
		{"body is not multipart", "POST", api.RouteApply, http.Header{"Content-Type": {"application/json"}}, "{}", 400, "multipart"},
		{"a form without a boundary", "POST", api.RouteApply, http.Header{"Content-Type": {"multipart/form-data"}}, "", 400, "boundary"},
		{"a form without parts", "POST", api.RouteApply, form(http.Header{}), "--x--\r\n", 400, "first part"},
		{"verify twice", "GET", api.RouteState + "?verify=1&verify=0", nil, "", 400, "verify must be 0 or 1"},
		{"non-numeric verify", "GET", api.RouteState + "?verify=yes", nil, "", 400, "verify must be 0 or 1"},
		{"non-numeric plan", "GET", api.RouteState + "?plan=no", nil, "", 400, "plan must be 0 or 1"},
		{"an interval with a unit", "POST", api.RouteApply + "?min_reload_interval_ms=2s", form(http.Header{}), "--x--\r\n", 400, "number of milliseconds"},
		{"two intervals", "POST", api.RouteApply + "?min_reload_interval_ms=1&min_reload_interval_ms=2", form(http.Header{}), "--x--\r\n", 400, "once"},
		{"announcement without an epoch", "PUT", api.RouteEpoch, nil, `{}`, 400, "must not be zero"},
		{"announcement with a duplicate field", "PUT", api.RouteEpoch, nil, `{"leader_epoch":2,"leader_epoch":3}`, 400, "duplicate field"},
		{"announcement with an upper-case field", "PUT", api.RouteEpoch, nil, `{"LEADER_EPOCH":2}`, 400, "unknown field"},
		{"announcement with trailing data", "PUT", api.RouteEpoch, nil, `{"leader_epoch":2}{}`, 400, "after top-level value"},
		{"an announcement that is too large", "PUT", api.RouteEpoch, nil, strings.Repeat(" ", api.MaxEpochBytes+1), 400, "exceeds"},
		{"announcement with a fractional epoch", "PUT", api.RouteEpoch, nil, `{"leader_epoch":2.5}`, 400, "cannot unmarshal"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			status, response := p.send(tc.method, tc.route, tc.header, strings.NewReader(tc.body))
			if status != tc.status || !strings.Contains(response, tc.message) {
				t.Errorf("status %d, %s; want %d and %q", status, response, tc.status, tc.message)
			}
		})
	}
	if diff := cmp.Diff(before, p.state(true)); diff != "" {
		t.Errorf("state (-before +after):\n%s", diff)
	}
	if diff := cmp.Diff(files, p.listFiles()); diff != "" {
		t.Errorf("files (-before +after):\n%s", diff)
	}
}

// slowReader returns one byte at a time and never ends.
type slowReader struct{ sent []byte }

func (s *slowReader) Read(b []byte) (int, error) {
	if err := backoff.Sleep(context.Background(), 10*time.Millisecond); err != nil {
		return 0, err
	}
	b[0] = ' '
	if len(s.sent) > 0 {
		b[0] = s.sent[0]
		s.sent = s.sent[1:]
	}
	return 1, nil
}

// A slow client may occupy an upload slot only until the upload timeout.
func TestUpload_TimesOut(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.uploadTimeout = 100 * time.Millisecond
	files := p.listFiles()
	status, response := p.send(http.MethodPost, api.RouteApply, http.Header{"Content-Type": {"multipart/form-data; boundary=x"}},
		&slowReader{sent: []byte("--x\r\n")})
	if status != http.StatusBadRequest {
		t.Errorf("status %d: %s", status, response)
	}
	if diff := cmp.Diff(files, p.listFiles()); diff != "" {
		t.Errorf("files (-before +after):\n%s", diff)
	}
	p.mustLoad(p.output("one"))
}

// If the stored plan is corrupt, the pod stays configured and reports that it has no stored plan.
func TestRestart_ReportsCorruptPlan(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	loaded := p.mustLoad(p.output("one"))
	p.stop()
	writeFile(t, p.layout.Set(p.agent.published.Load().journal.Current)+"/"+filestore.PlanFile, "damaged")
	p.startAgent()
	lost := p.state(true)
	if lost.AppliedPlanStored || lost.AppliedPlan != nil || lost.Phase != api.PhaseConfigured || lost.RunningPlanID != loaded.RunningPlanID {
		t.Errorf("state without the plan: %+v", lost)
	}
}
