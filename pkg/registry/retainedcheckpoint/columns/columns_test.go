package columns

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestCompare_OrdersEachFleetLikeAHistory(t *testing.T) {
	ago := func(hours int) metav1.Time {
		return metav1.NewTime(time.Unix(0, 0).Add(-time.Duration(hours) * time.Hour))
	}
	rows := []struct {
		namespace, template string
		position            views.Position
		intended            bool
		replaced, age       int
	}{
		{namespace: "a", template: "x", position: views.PositionRetained, intended: true, replaced: 9},
		{namespace: "a", template: "x", position: views.PositionUnpromoted, intended: true},
		{namespace: "a", template: "x", position: views.PositionNewest, age: 9},
		{namespace: "a", template: "x", position: views.PositionPredecessor, replaced: 1, age: 8},
		{namespace: "a", template: "x", position: views.PositionRetained, replaced: 1, age: 7},
		{namespace: "a", template: "x", position: views.PositionRetained, replaced: 2, age: 3},
		// HAPTIC does not record when a checkpoint was replaced.
		{namespace: "a", template: "x", position: views.PositionRetained, age: 1},
		{namespace: "a", template: "x", position: views.PositionRetained, age: 2},
		{namespace: "a", template: "x", position: views.PositionUnpromoted},
		{namespace: "a", template: "y", position: views.PositionNewest, intended: true},
		{namespace: "b", template: "x", position: views.PositionNewest, intended: true},
	}

	var earlier []*views.RetainedCheckpoint
	for i, row := range rows {
		v := &views.RetainedCheckpoint{
			ObjectMeta: metav1.ObjectMeta{Namespace: row.namespace, CreationTimestamp: ago(row.age)},
			Status:     views.RetainedCheckpointStatus{Template: views.TemplateReference{Name: row.template}, Position: row.position},
		}
		if row.replaced > 0 {
			v.Status.ReplacedAt = new(ago(row.replaced))
		}
		if row.intended {
			v.Status.Conditions = []metav1.Condition{{Type: views.ConditionIntended, Status: metav1.ConditionTrue}}
		}

		for j, other := range earlier {
			if Compare(other, v) >= 0 || Compare(v, other) <= 0 {
				t.Errorf("row %d does not precede row %d", j, i)
			}
		}
		earlier = append(earlier, v)
	}
}
