package changerecord

import (
	"strings"

	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/selection"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// periodSelector is a field selector that treats a value of views.FieldTime as a period. See views.Since.
type periodSelector struct{ fields.Selector }

func withPeriods(opts *metainternalversion.ListOptions) *metainternalversion.ListOptions {
	if opts == nil || opts.FieldSelector == nil {
		return opts
	}

	copied := *opts
	copied.FieldSelector = periodSelector{opts.FieldSelector}
	return &copied
}

// Matches implements fields.Selector. An unverified record is in every period, because its time is unknown.
func (s periodSelector) Matches(record fields.Fields) bool {
	for _, r := range s.Requirements() {
		isEqual := record.Get(r.Field) == r.Value
		if r.Field == views.FieldTime {
			// Times in UTC sort as text.
			isEqual = record.Get(r.Field) >= strings.TrimSuffix(r.Value, "..") || record.Get(views.FieldType) == string(views.ChangeUnverified)
		}
		if isEqual == (r.Operator == selection.NotEquals) {
			return false
		}
	}
	return true
}
