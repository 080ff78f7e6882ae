package parse

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// tuningKeys are the annotations that count as absent if their value is invalid. They neither protect a request nor say
// where it goes, so closing the site would do more harm than the fleet's default.
var tuningKeys = keys(ingressNginx, `affinity proxy-body-size proxy-read-timeout proxy-request-buffering proxy-send-timeout
	session-cookie-domain session-cookie-expires session-cookie-max-age session-cookie-name session-cookie-path
	session-cookie-samesite session-cookie-secure upstream-hash-by`)

// invalidTuning is one of tuningKeys with an invalid value.
type invalidTuning struct {
	// label is the key, with the directive that sets it.
	key, label string
	cause      error
}

// withoutInvalidTuning returns a copy of some annotations that lacks the invalid ones of tuningKeys, and those. A waived
// annotation and one with a locked default have no effect anyway, so they stay.
func withoutInvalidTuning(all map[string]string, locked []string, directives *directiveSources) (valid map[string]string, invalid []invalidTuning) {
	valid = map[string]string{}
	maps.Copy(valid, all)
	waived := splitList(all[AnnotationWaiver])
	for _, key := range tuningKeys {
		value, isSet := all[key]
		if !isSet || slices.Contains(waived, key) || slices.Contains(locked, strings.TrimPrefix(key, ingressNginx)) {
			continue
		}
		if err := annotationsByKey[key].parse(&settings{}, strings.TrimSpace(value)); err != nil {
			delete(valid, key)
			invalid = append(invalid, invalidTuning{key: key, label: directives.label(key), cause: err})
		}
	}
	return valid, invalid
}

func (t invalidTuning) asAbsent() error {
	return fmt.Errorf("annotation %s is invalid, so the fleet's default applies: %w", t.label, t.cause)
}

// NewTypo returns the typo for which an edit of served should be held, or nil. An invalid value that counts as absent is
// no cause if served has one for that annotation too, or else no edit of such an Ingress would be deployed.
func (d *Declaration) NewTypo(served *Declaration) *model.Problem {
	if d.Typo != nil {
		return d.Typo
	}

	for _, t := range d.invalidTuning {
		if !slices.ContainsFunc(served.invalidTuning, func(other invalidTuning) bool { return other.key == t.key }) {
			return d.typoProblem(invalidAnnotation(t.label, t.cause))
		}
	}
	return nil
}

func (d *Declaration) typoProblem(err error) *model.Problem {
	p := model.NewProblem(d.At(AnnotationsField), model.ReasonWouldBreakPath, "%v", err)
	p.Value = valueOf(err)
	return &p
}
