package logging

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/textlogger"
)

func TestForElector_LogsOnlyRealErrors(t *testing.T) {
	leases := coordinationv1.Resource("leases")
	for name, tc := range map[string]struct {
		err    error
		logged bool
	}{
		"another replica created it": {err: apierrors.NewAlreadyExists(leases, "edge")},
		"another replica updated it": {err: fmt.Errorf("writing: %w", apierrors.NewConflict(leases, "edge", errors.New("modified")))},
		"forbidden":                  {err: apierrors.NewForbidden(leases, "edge", errors.New("no role")), logged: true},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			ctx := klog.NewContext(t.Context(), textlogger.NewLogger(textlogger.NewConfig(textlogger.Output(&out))))

			klog.FromContext(ForElector(ctx)).Error(tc.err, "Error initially creating lease lock")

			if logged := out.Len() > 0; logged != tc.logged {
				t.Errorf("logged %q, want an entry: %t", out.String(), tc.logged)
			}
			if tc.logged && !strings.Contains(out.String(), "elector_test.go") {
				t.Errorf("logged %q, want the caller's file", out.String())
			}
		})
	}
}
