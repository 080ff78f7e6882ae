//go:build integration

package acceptance

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

func (s *scenario) leaderReport(ctx context.Context) (*fleetstatus.LeaderReport, error) {
	lease, err := s.core.CoordinationV1().Leases(s.namespace).Get(ctx, checkpoint.ReportLeaseName(templateName), metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	report := fleetstatus.ReportOf(lease)
	if report == nil {
		return nil, fmt.Errorf("there is no valid report on Lease %s", lease.Name)
	}
	return report, nil
}

// wantEarlierRevision returns an error unless the leader reports that it renders, with an earlier
// revision of exactly the given inputs.
func (s *scenario) wantEarlierRevision(ctx context.Context, want ...string) error {
	report, err := s.leaderReport(ctx)
	if err != nil {
		return err
	}
	var got []string
	for _, held := range report.Held {
		if held.EarlierRevision {
			got = append(got, held.Input)
		}
	}
	if !report.Rendering.IsTrue() || !slices.Equal(got, want) {
		return fmt.Errorf("rendering is %+v with earlier revisions of %q, want True with %q", report.Rendering, got, want)
	}
	return nil
}
