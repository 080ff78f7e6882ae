package preview

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// applySuggestions adds the valid suggestions to SuggestedSettings and Values.
func (p *preview) applySuggestions() {
	needsHost := func(from model.Origin) bool { return p.ignoredFields[ingressField{from.Object, from.Field}] == "" }
	for option, entries := range p.decision.MissingEntries(p.Namespace, needsHost) {
		p.suggested[option] = entries
	}

	given, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(&p.options.IngressConfig) // it is plain data
	for _, option := range slices.Sorted(maps.Keys(p.suggested)) {
		names := strings.Split(option, ".")
		value := p.suggested[option]

		// Helm replaces lists, so a suggested list must repeat the entries that the operator already has.
		if entries, isList := value.([]string); isList {
			present, _, _ := unstructured.NestedStringSlice(given, names...)
			value = sets.List(sets.New(entries...).Insert(present...))
		}

		if settings := overlay(p.report.SuggestedSettings, value, names...); p.isValid(settings) {
			p.report.SuggestedSettings = settings
		} else {
			p.report.omit("Differs: the input gives no valid value for spec.ingress."+option, "set it yourself")
		}
	}

	p.report.Values = overlay(p.report.Values, p.report.SuggestedSettings)
}

// tryValues repeats the prediction with the values that the report would print. It adds the findings that only those values
// cause, and the suggestions that they uncover. For example, a snippet may be refused once its host is shared.
// It returns the refusals that the values lift.
func (p *preview) tryValues() (sets.Set[refusal], error) {
	lifted := sets.New[refusal]()
	changesDecision := len(p.configMaps) > 0 || !reflect.ValueOf(*p.report.SuggestedSettings).IsZero()
	if !changesDecision {
		return lifted, nil
	}

	request := p.Request
	request.Settings = p.report.Values
	trial, err := predict(p.in, request)
	if err != nil {
		return nil, err
	}

	for name, result := range p.results {
		tried := trial.results[name].Findings
		for _, f := range result.Findings {
			if f.Verdict == Refused && !hasMessage(tried, f.Message) {
				lifted.Insert(refusal{name, f.Reason, f.Message})
			}
		}

		for _, f := range tried {
			if f.Verdict != Works && !hasMessage(result.Findings, f.Message) {
				f.Message = "with the values that -o values prints, " + f.Message
				result.add(f)
			}
		}
	}

	p.report.SuggestedSettings = overlay(p.report.SuggestedSettings, trial.report.SuggestedSettings)
	p.report.Values = overlay(p.report.Values, trial.report.SuggestedSettings)
	return lifted, nil
}

func hasMessage(findings []Finding, message string) bool {
	return slices.ContainsFunc(findings, func(f Finding) bool { return f.Message == message })
}

// overlay returns a copy of base with a value at a path. It replaces lists, and merges groups.
func overlay(base *v1alpha1.IngressConfig, value any, names ...string) *v1alpha1.IngressConfig {
	for _, name := range slices.Backward(names) {
		value = map[string]any{name: value}
	}

	out := base.DeepCopy()
	raw, _ := json.Marshal(value) // all values are plain data of their field's type
	_ = json.Unmarshal(raw, out)
	return out
}
