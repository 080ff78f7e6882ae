package verify

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/delta"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// withDelta returns a fleet whose intent has only a delta. The Secret of that delta is the only item of Others.
func withDelta(t *testing.T) *clitest.Fixture {
	t.Helper()
	parent := clitest.Packed(t, "b.example", nil)
	output := clitest.Packed(t, "c.example", clitest.Certificates(t, 1))
	e := clitest.Of(t, clitest.Packed(t, "a.example", nil), parent)
	content, encodeErr := delta.Encode(parent, output)
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, writeErr := w.Write(content)
	if err := errors.Join(encodeErr, writeErr, w.Close()); err != nil {
		t.Fatal(err)
	}
	origin := fencing.Origin{Parent: parent.ID(), Delta: fmt.Sprintf("%x", sha256.Sum256(content)), HMAC: "signed"}
	intent := convert.RetainedLease(e.Retained).Intent.Value
	intent.Record(fencing.IntentUpdate{PlanID: output.PlanID(), Checksum: output.Checksum(), Origin: origin, Time: clitest.Created.Add(-time.Hour)})
	e.Retained = convert.WithIntent(e.Retained, intent)
	e.Others[0] = &corev1.Secret{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
		ObjectMeta: e.Meta(convert.InputSecretName(intent.UID, origin.Delta), "delta-uid"),
		Data:       map[string][]byte{convert.InputSecretKey: compressed.Bytes()},
	}
	return e
}

func TestVerify_Delta(t *testing.T) {
	tests := map[string]struct {
		absent, backup      bool
		denied              []string
		result              source.Result
		notice, recoverable string
	}{
		"overdue without a rehearsal": {result: source.ResultVerified, notice: "it rebuilds", recoverable: "Unknown/NotRehearsed"},
		"missing":                     {absent: true, result: source.ResultDamaged, notice: "does not exist", recoverable: "False/NotVerified"},
		"auditor":                     {denied: clitest.DeniedToAuditor, result: source.ResultUnknown, notice: "unchecked", recoverable: "Unknown/NotPermitted"},
		"not in the backup":           {absent: true, backup: true, result: source.ResultUnknown, notice: "unchecked", recoverable: "Unknown/NotGiven"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			e := withDelta(t)
			if tc.absent {
				e.Others = nil
			}
			report, err := clitest.ClusterAs(t, e.WithoutAPI(t), clitest.Namespace, tc.denied, nil).Verify(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if tc.backup {
				report = e.Report(t)
			}
			if report.Result() != tc.result || !strings.Contains(fmt.Sprint(report.Notices), tc.notice) {
				t.Errorf("result %d with %v, want %d with %q", report.Result(), report.Notices, tc.result, tc.notice)
			}
			if c := inventory.FindCondition(report.Intents[0].Status.Conditions, views.ConditionRecoverable); string(c.Status)+"/"+c.Reason != tc.recoverable {
				t.Errorf("Recoverable = %+v, want %s", c, tc.recoverable)
			}
			if bytes.Contains(clitest.MarshalJSON(t, []any{report.Intents, report.Checkpoints, report.Notices}), []byte(clitest.KeyBytes)) {
				t.Error("the report has the delta's private key")
			}
		})
	}
}
