package ingress

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// feature is a group of implemented annotations. T holds their parsed values, and exists for an Ingress that has one
// of the keys. A feature produces only flags and map rows. The rules that read them are in a snippet of the Ingress
// library, so an edit of an annotation never changes a rule.
type feature[T any] struct {
	annotations []annotation[T]
	// protects reports whether the values deny some requests. It is nil for a feature that never does. It must not
	// depend on resolve, because it is also called for quarantined revisions.
	protects func(*T) bool
	// resolve may be nil. It is called once for a served Ingress, and may complete the values from other objects. An
	// error closes the routes of the Ingress, and must not quote a value.
	resolve func(*T, *decision, *ingressInfo) error
	// apply is called for each route of the Ingress.
	apply func(*T, *routeConfig)
}

// annotation is a row of annotationTable that belongs to a feature. See annotationGroup.
type annotation[T any] struct {
	keys        []string
	description string
	parse       func(values *T, value string) error
}

// register adds the annotations of a feature to annotationTable. It must initialize a package variable.
func register[T any](f feature[T]) *feature[T] {
	for _, a := range f.annotations {
		annotationTable = append(annotationTable, annotationGroup{
			support: implemented, keys: a.keys, description: a.description, restrictsAccess: f.protects != nil,
			parse: func(s *settings, value string) error {
				if f.of(s) == nil {
					s.features = append(s.features, &featureValues[T]{feature: &f})
				}
				return a.parse(f.of(s), value)
			},
		})
	}
	annotationsByKey = indexAnnotations()
	return &f
}

// of returns the feature's values, or nil if none of its annotations is set.
func (f *feature[T]) of(s *settings) *T {
	for _, used := range s.features {
		if v, ok := used.(*featureValues[T]); ok && v.feature == f {
			return &v.values
		}
	}
	return nil
}

// settings are the parsed values of the implemented annotations of one Ingress.
type settings struct{ features []usedFeature }

// hasAccessRules reports whether any feature denies requests.
func (s *settings) hasAccessRules() bool {
	return slices.ContainsFunc(s.features, usedFeature.protects)
}

// usedFeature is a featureValues of any type.
type usedFeature interface {
	protects() bool
	resolve(*decision, *ingressInfo) error
	apply(*routeConfig)
	equalIn(*settings) bool
}

// featureValues is a feature with the values of one Ingress.
type featureValues[T any] struct {
	feature *feature[T]
	values  T
}

func (v *featureValues[T]) protects() bool {
	return v.feature.protects != nil && v.feature.protects(&v.values)
}

func (v *featureValues[T]) resolve(d *decision, c *ingressInfo) error {
	if v.feature.resolve == nil {
		return nil
	}
	return v.feature.resolve(&v.values, d, c)
}

func (v *featureValues[T]) apply(r *routeConfig) { v.feature.apply(&v.values, r) }

func (v *featureValues[T]) equalIn(s *settings) bool {
	return reflect.DeepEqual(&v.values, v.feature.of(s))
}

// parseChoice returns the choice that equals value, ignoring case.
func parseChoice(value string, choices ...string) (string, error) {
	for _, choice := range choices {
		if strings.EqualFold(value, choice) {
			return choice, nil
		}
	}
	return "", fmt.Errorf("expected %s", strings.Join(choices, " or "))
}

func parseBool(value string) (bool, error) {
	parsed, err := strconv.ParseBool(value)
	if err != nil {
		return false, errors.New("expected true or false")
	}
	return parsed, nil
}
