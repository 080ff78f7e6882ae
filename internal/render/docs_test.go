package render

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

const (
	templatingDoc  = "../../docs/reference/templating.md"
	longerExamples = "testdata/examples.md"
)

// docHead is prepended to the template of every example.
const docHead = "global\n    default-path config\n"

// docBlock is a fenced code block in the documentation. kind is its info string.
type docBlock struct {
	kind, text string
	line       int
}

var fence = regexp.MustCompile("(?ms)^```([^\n]*)\n(.*?)^```$")

func docBlocks(t *testing.T, page string) (out []docBlock) {
	t.Helper()
	raw := rendertest.ReadFile(t, page)
	for _, at := range fence.FindAllSubmatchIndex(raw, -1) {
		out = append(out, docBlock{
			kind: string(raw[at[2]:at[3]]), text: string(raw[at[4]:at[5]]), line: 1 + strings.Count(string(raw[:at[0]]), "\n"),
		})
	}
	return out
}

// docExample is a sequence of code blocks: the inputs, followed by the expected results.
type docExample struct {
	line    int
	spec    v1alpha1.HAProxyTemplateConfigSpec
	objects []byte
	omitted []byte
	http    map[string]string
	results []docBlock
}

func (e *docExample) addBlock(t *testing.T, b docBlock) {
	t.Helper()
	kind, name, _ := strings.Cut(b.kind, " ")
	switch {
	case b.kind == "yaml spec":
		if err := yaml.UnmarshalStrict([]byte(b.text), &e.spec); err != nil {
			t.Fatalf("line %d: %v", b.line, err)
		}
	case b.kind == "yaml objects":
		e.objects = []byte(b.text)
	case b.kind == "yaml omitted":
		e.omitted = []byte(b.text)
	case b.kind == "gotemplate":
		e.spec.HAProxyConfig.Template = docHead + b.text
	case kind == "text" && strings.HasPrefix(name, "http "):
		e.http[strings.TrimPrefix(name, "http ")] = b.text
	case kind == "haproxy" || kind == "error" || kind == "text":
		e.results = append(e.results, b)
	}
}

// docExamples parses the documentation. An input block that follows a result block starts a new
// example.
func docExamples(t *testing.T, page string) (out []*docExample) {
	t.Helper()
	var current *docExample
	for _, b := range docBlocks(t, page) {
		if b.kind == "" || b.kind == "functions" {
			continue
		}
		isResult := b.kind == "haproxy" || b.kind == "error" || strings.HasPrefix(b.kind, "text ") && !strings.HasPrefix(b.kind, "text http ")
		if current == nil || !isResult && len(current.results) > 0 {
			current = &docExample{line: b.line, http: map[string]string{}}
			out = append(out, current)
		}
		current.addBlock(t, b)
	}
	return out
}

func (e *docExample) check(t *testing.T) {
	t.Helper()
	template := templateOf(e.spec.HAProxyConfig.Template)
	template.Spec = e.spec
	got := map[string]string{}
	r, err := Compile(template)
	if err == nil {
		for name := range e.spec.HTTPResources {
			if _, ok := e.http[name]; !ok {
				t.Errorf("the example has no content for httpResource %q", name)
			}
		}
		snapshot := readObjects(t, e.objects, template)
		for name, omitted := range readObjects(t, e.omitted, template) {
			snapshot[name] = Kind{Objects: snapshot[name].Objects, Held: omitted.Objects}
		}
		out, renderErr := r.Render(t.Context(), snapshot.withDocuments(e.http), Options{})
		err = renderErr
		if err == nil {
			got["haproxy"] = strings.TrimPrefix(string(out.Configuration), docHead)
			for _, a := range out.Artifacts {
				got["text "+a.RuntimePath] = string(a.Content)
			}
			delete(got, "text "+plan.OutcomesPath) // no template prints it
		}
	}
	if err != nil {
		got["error"] = err.Error() + "\n"
	}
	want := map[string]string{}
	for _, b := range e.results {
		want[b.kind] = b.text
	}
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Errorf("the example does not render as documented (-documented +rendered):\n%s", diff)
	}
}

func TestDocs_ExamplesRenderAsDocumented(t *testing.T) {
	for page, least := range map[string]int{templatingDoc: 4, longerExamples: 3} {
		examples := docExamples(t, page)
		if len(examples) < least {
			t.Errorf("%s: only %d examples were found", page, len(examples))
		}

		for _, e := range examples {
			t.Run(fmt.Sprintf("%s line %d", path.Base(page), e.line), func(t *testing.T) { e.check(t) })
		}
	}
}

func TestDocs_ListEveryTemplateFunction(t *testing.T) {
	raw := rendertest.ReadFile(t, templatingDoc)
	fixed := staticFunctions()
	for name := range (&renderState{}).functions() {
		if fixed[name] == nil && !strings.HasPrefix(name, "holdfast") && !regexp.MustCompile("`"+name+"[` ]").Match(raw) {
			t.Errorf("template function %s is not documented", name)
		}
	}
	var listed string
	for _, b := range docBlocks(t, templatingDoc) {
		if b.kind == "functions" {
			listed = cmp.Or(listed, b.text)
		}
	}
	want := slices.Sorted(maps.Keys(staticFunctions()))
	if diff := gocmp.Diff(want, strings.Fields(listed)); diff != "" {
		t.Errorf("function list (-implemented +documented):\n%s", diff)
	}
}
