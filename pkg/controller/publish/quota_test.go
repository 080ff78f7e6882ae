package publish

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestQuota_EarlierCheckpointsYieldToNewest(t *testing.T) {
	t.Parallel()
	const quota = "exceeded quota: objects"
	tests := map[string]struct {
		refusal         string
		attempts, limit int
		want            []string
		wantErr         error
	}{
		"one at a time":          {refusal: quota, attempts: 1, limit: 10, want: []string{"e", "d", "c", "a"}, wantErr: errMadeRoom},
		"newest and pinned stay": {refusal: quota, attempts: 4, limit: 10, want: []string{"e", "a"}, wantErr: errNoRoom},
		"lowered setting":        {refusal: quota, attempts: 1, want: []string{"e", "d", "a"}, wantErr: errMadeRoom},
		"another error":          {refusal: "denied by a policy", attempts: 2, limit: 10, want: []string{"e", "d", "c", "b", "a"}},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			api := newAPI(t)
			p := newPublisher(api, &fakeFence{})
			withHistory(p)
			pinned := sampleOutput(t, "a").Checksum()
			p.clients.Pinned = func(p checkpoint.Pointer) bool { return p.Checksum == pinned }
			for _, version := range []string{"a", "b", "c", "d", "e"} {
				must(t, p.checkpointNow(t, sampleOutput(t, version)))
			}
			p.settings.History.Limit = tc.limit
			api.setHooks(func(r request) error {
				if r.Verb == "create" && r.Kind == v1alpha1.KindMapFile {
					return apierrors.NewForbidden(resources[r.Kind].GroupResource(), r.Name, errors.New(tc.refusal))
				}
				return nil
			}, nil)
			var err error
			for range tc.attempts {
				err = p.checkpointNow(t, sampleOutput(t, "f"))
			}
			if !strings.Contains(fmt.Sprint(err), tc.refusal) || tc.wantErr != nil && !errors.Is(err, tc.wantErr) {
				t.Errorf("got %v, want %q and %v", err, tc.refusal, tc.wantErr)
			}
			wantPointers(t, api, tc.want...)
			if got := api.names(v1alpha1.KindMapFile); len(got) != len(tc.want)+1 {
				t.Errorf("maps = %q, want one for each checkpoint and one ordinary", got)
			}
		})
	}
}
