package content

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestLacksOnlySecrets_ToleratesOnlySecretsAndCABundles(t *testing.T) {
	for family, want := range map[views.FileFamily]bool{"Certificate": true, "GeneralCA": true, "Map": false, "OfLaterRelease": false} {
		v := &views.RetainedCheckpoint{}
		v.Status.Configuration = &views.ConfigurationSummary{}
		v.Status.StoredFiles = []views.ArtifactStatus{{Family: family, Verdict: views.FileUnknown}}
		v.Status.Conditions = []metav1.Condition{
			{Type: views.ConditionVerified, Status: metav1.ConditionUnknown, Reason: string(checkpoint.ReasonNotGiven)},
		}

		if got := lacksOnlySecrets(v); got != want {
			t.Errorf("with an unverified file of the family %s: got %t, want %t", family, got, want)
		}
	}
}
