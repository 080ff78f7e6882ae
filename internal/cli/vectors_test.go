package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The test vectors are installations written by every supported release. Names that start with d
// or f are damaged.
func TestVerify_InstallationsOfEveryRelease(t *testing.T) {
	want := map[string]string{
		"18-upgraded-0.9-to-main":                              "NotLoadable",
		"f-set-id-replaced-in-annotation-and-status-alike-0-6": "UnsupportedSetID",
	}
	files, err := filepath.Glob("../convert/testdata/exports/*")
	if err != nil || len(files) < 10 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))
		t.Run(name, func(t *testing.T) {
			report := verifyDirectory(t, file)
			reason := "Recoverable"
			outcome := ResultVerified
			switch name[0] {
			case 'd', 'f':
				reason = "NotVerified"
				outcome = ResultDamaged
			}
			if special := want[name]; special != "" {
				reason = special
			}
			if reason == "UnsupportedSetID" {
				outcome = ResultUnknown
			}
			got := meta.FindStatusCondition(report.Intents[0].Status.Conditions, views.ConditionRecoverable)
			if got.Reason != reason || report.Result() != outcome {
				t.Errorf("Recoverable %s %s, want %s; result %d, want %d: %s", got.Status, got.Reason, reason, report.Result(), outcome, got.Message)
			}
			// Only checkpoints are damaged in these exports.
			if published := publishedOf(report); published != "True Verified" {
				t.Errorf("Published = %s, want True Verified", published)
			}
		})
	}
}
