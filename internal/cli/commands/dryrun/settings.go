package dryrun

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// fieldsOf returns the spec of a template without its texts, whose whole effect is in the output.
func fieldsOf(template *v1alpha1.HAProxyTemplateConfig) map[string]any {
	fields, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(&template.Spec) // it was decoded from JSON
	for _, name := range []string{"haproxyConfig", "templateSnippets", "maps", "files", "sslCertificates"} {
		delete(fields, name)
	}
	unstructured.RemoveNestedField(fields, "ingress", "requestRules")
	return fields
}

// plainValue matches an unset field, a Boolean, a number or a duration. Other values, such as URLs, can contain credentials.
var plainValue = regexp.MustCompile(`^(<nil>|true|false|[0-9][0-9.hms]*)$`)

// compareFields lists each field below path that differs as a change of the fleet's settings.
func (r *run) compareFields(path string, before, after any) {
	from, _ := before.(map[string]any)
	to, _ := after.(map[string]any)
	for _, name := range source.KeysOf(from, to) {
		r.compareFields(path+"."+name, from[name], to[name])
	}

	if len(from)+len(to) > 0 || reflect.DeepEqual(before, after) {
		return
	}

	change := "changed"
	isFreeForm := strings.HasPrefix(path, "spec.templatingSettings") || strings.HasPrefix(path, "spec.ingress.defaults")
	if !isFreeForm && plainValue.MatchString(fmt.Sprint(before)) && plainValue.MatchString(fmt.Sprint(after)) {
		change = strings.ReplaceAll(fmt.Sprintf("%v -> %v", before, after), "<nil>", "(none)")
	}

	r.report.Fleet = append(r.report.Fleet, &compare.Change{Text: path + ": " + change})
}
