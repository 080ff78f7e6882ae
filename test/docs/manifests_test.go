package docs

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/commands/preview"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/routes/standin"
)

// manifestBlock is a YAML block of the manual.
type manifestBlock struct {
	// where is the page and the line of the opening fence.
	where string
	// text does not have the indentation of a list item.
	text string
	// settings is the closest block with spec.ingress above this one and under the same heading. It may be empty.
	settings string
}

var (
	ingressKind   = regexp.MustCompile(`(?m)^kind: Ingress$`)
	settingsStart = regexp.MustCompile(`(?m)^spec:\n  ingress:\n`)
	// copiedExample matches the first line of a block that repeats a file.
	copiedExample = regexp.MustCompile(`^# (examples/\S+\.yaml)\n`)
	commentLine   = regexp.MustCompile(`(?m)^#.*\n`)
	// ignoredOnPurpose matches the comment with which a block shows an annotation that has no effect.
	ignoredOnPurpose = regexp.MustCompile(`#.*safe to ignore`)
)

// TestManual_IngressesAreServedWithoutProblems gives the Ingresses of each block to the controller's routing rules.
// The fleet has the settings that the page shows above them under the same heading, or else the default settings.
func TestManual_IngressesAreServedWithoutProblems(t *testing.T) {
	checked := 0
	for _, block := range manualBlocks(t) {
		if !ingressKind.MatchString(block.text) {
			continue
		}

		checked++
		for _, problem := range servingProblems(t, block) {
			t.Errorf("%s: %s", block.where, problem)
		}
	}
	if checked < 15 {
		t.Errorf("only %d blocks with Ingresses were found", checked)
	}
}

func TestServingProblems_FindsMistakes(t *testing.T) {
	const valid = `apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, namespace: web, annotations: {}}
spec:
  ingressClassName: holdfast
  rules:
  - host: shop.example
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}
`
	annotated := func(annotation string) string {
		return strings.Replace(valid, "{}", "{nginx.ingress.kubernetes.io/"+annotation+"}", 1)
	}
	tests := []struct{ name, text, want string }{
		{name: "unknown field", text: strings.Replace(valid, "host:", "hostname:", 1), want: "unknown field"},
		{name: "no class", text: strings.Replace(valid, "  ingressClassName: holdfast\n", "", 1), want: "no ingressClassName"},
		{name: "no path type", text: strings.Replace(valid, "pathType: Prefix, ", "", 1), want: "no pathType"},
		{name: "invalid annotation", text: annotated("proxy-read-timeout: 6o"), want: "proxy-read-timeout"},
		{name: "missing setting", text: annotated(`ssl-passthrough: "true"`), want: "passthroughNamespaces"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := strings.Join(servingProblems(t, manifestBlock{where: tc.name, text: tc.text}), "\n")
			if !strings.Contains(got, tc.want) {
				t.Errorf("problems = %q, want one with %q", got, tc.want)
			}
		})
	}
}

// TestManual_SettingsAreValid checks each block with spec.ingress against the CRD and the controller's own validation.
func TestManual_SettingsAreValid(t *testing.T) {
	checked := 0
	for _, block := range manualBlocks(t) {
		if !settingsStart.MatchString(block.text) {
			continue
		}

		checked++
		if _, err := fleetOptions(t, block.text, "holdfast"); err != nil {
			t.Errorf("%s: %v", block.where, err)
		}
	}
	if checked < 15 {
		t.Errorf("only %d blocks with settings were found", checked)
	}
}

// TestManual_CopiesMatchExamples keeps each block that names an example equal to that file, which runs in the demo.
func TestManual_CopiesMatchExamples(t *testing.T) {
	withoutComments := func(text string) string { return strings.TrimSpace(commentLine.ReplaceAllString(text, "")) }
	for _, block := range manualBlocks(t) {
		match := copiedExample.FindStringSubmatch(block.text)
		if match == nil {
			continue
		}

		if diff := cmp.Diff(withoutComments(repositoryFile(t, match[1])), withoutComments(block.text)); diff != "" {
			t.Errorf("%s differs from %s (-file +page):\n%s", block.where, match[1], diff)
		}
	}
}

func TestMigrationGuide_QuotesRealPreview(t *testing.T) {
	in, err := preview.ReadFiles(&source.Files{Paths: []string{"../../cmd/kubectl-retained/testdata/estate"}})
	if err != nil {
		t.Fatal(err)
	}
	report, err := preview.Run(in, preview.Request{Class: "nginx", Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	var output strings.Builder
	if err := preview.Print(&output, report, "table"); err != nil {
		t.Fatal(err)
	}

	_, excerpt, found := strings.Cut(repositoryFile(t, "docs/tasks/migrate-from-ingress-nginx.md"), "```text\n")
	if !found {
		t.Fatal("the guide shows no output")
	}
	excerpt, _, _ = strings.Cut(excerpt, "```")
	for part := range strings.SplitSeq(excerpt, "...\n") {
		if !strings.Contains(output.String(), part) {
			t.Errorf("the guide quotes:\n%s\nbut the preview prints:\n%s", part, &output)
		}
	}
}

// manualBlocks returns the YAML blocks of README.md and of all pages in docs/.
func manualBlocks(t *testing.T) []manifestBlock {
	t.Helper()
	blocks := blocksOf("README.md", repositoryFile(t, "README.md"))
	err := fs.WalkDir(repository, "docs", func(name string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(name, ".md") {
			blocks = append(blocks, blocksOf(name, repositoryFile(t, name))...)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return blocks
}

func blocksOf(page, text string) []manifestBlock {
	var blocks []manifestBlock
	var block manifestBlock
	fence := ""  // the opening fence of the current code block, or "" outside a block
	margin := "" // the indentation of that fence
	settings := ""
	for i, line := range strings.Split(text, "\n") {
		trimmed := strings.TrimSpace(line)
		isFence := strings.HasPrefix(trimmed, "```")
		switch {
		case isFence && fence == "":
			fence = trimmed
			margin, _, _ = strings.Cut(line, fence)
			block = manifestBlock{where: fmt.Sprintf("%s:%d", page, i+1), settings: settings}
		case isFence && fence == "```yaml":
			fence = ""
			blocks = append(blocks, block)
			if settingsStart.MatchString(block.text) {
				settings = block.text
			}
		case isFence:
			fence = ""
		case fence != "":
			block.text += strings.TrimPrefix(line, margin) + "\n"
		case strings.HasPrefix(line, "#"):
			settings = ""
		}
	}
	return blocks
}

// fleetOptions validates chart values, which may be empty, and returns the options of a fleet that has them.
func fleetOptions(t *testing.T, values, class string) (parse.Options, error) {
	request := preview.Request{Class: class}
	if values != "" {
		if err := request.ParseValues(t.Context(), []byte(values)); err != nil {
			return parse.Options{}, err
		}
	}
	return request.Options()
}

// servingProblems describes why the Ingresses of a block are incomplete, or would not be served as written.
func servingProblems(t *testing.T, block manifestBlock) []string {
	t.Helper()
	in := &routes.Input{Now: time.Now()}
	for document := range strings.SplitSeq(block.text, "\n---\n") {
		if !ingressKind.MatchString(document) {
			continue
		}

		ingress := &networkingv1.Ingress{}
		if err := yaml.UnmarshalStrict([]byte(document), ingress); err != nil {
			return []string{err.Error()}
		}
		if field := missingField(ingress); field != "" {
			return []string{fmt.Sprintf("Ingress %s has no %s", ingress.Name, field)}
		}
		if ingress.Namespace == "" {
			ingress.Namespace = metav1.NamespaceDefault
		}
		in.Ingresses = append(in.Ingresses, ingress)
	}

	options, err := fleetOptions(t, block.settings, *in.Ingresses[0].Spec.IngressClassName)
	if err != nil {
		return []string{err.Error()}
	}
	addStandIns(t, in, &options)
	result := (&routes.Decider{Options: options}).Decide(in)

	var problems []string
	for _, p := range result.Problems {
		if p.Reason == model.ReasonAnnotationIgnored && ignoredOnPurpose.MatchString(block.text) {
			continue
		}

		problems = append(problems, fmt.Sprintf("%s: %s: %s; %s", p.Object, p.Reason, p.Message, p.Fix))
	}
	for _, ingress := range in.Ingresses {
		if !slices.Contains(result.Served, ingress) || slices.Contains(result.Unserved, ingress) {
			problems = append(problems, fmt.Sprintf("Ingress %s is not served", ingress.Name))
		}
	}
	return problems
}

// missingField names a field without which a reader could not apply the Ingress as it is, or returns "".
func missingField(ingress *networkingv1.Ingress) string {
	switch {
	case ingress.APIVersion != networkingv1.SchemeGroupVersion.String():
		return "valid apiVersion"
	case ingress.Name == "":
		return "name"
	case ingress.Spec.IngressClassName == nil:
		return "ingressClassName"
	case len(ingress.Spec.Rules) == 0 && ingress.Spec.DefaultBackend == nil:
		return "rules"
	}

	lacksType := func(path networkingv1.HTTPIngressPath) bool { return path.PathType == nil }
	for _, rule := range ingress.Spec.Rules {
		if rule.HTTP != nil && slices.ContainsFunc(rule.HTTP.Paths, lacksType) {
			return "pathType"
		}
	}
	return ""
}

// addStandIns adds a valid Service, Secret or ConfigMap for each one that the Ingresses refer to.
func addStandIns(t *testing.T, in *routes.Input, options *parse.Options) {
	t.Helper()
	usesOf := map[model.Object][]routes.Dependency{}
	for _, use := range routes.Dependencies(in.Ingresses, options) {
		usesOf[use.Object] = append(usesOf[use.Object], use)
	}

	for object, uses := range usesOf {
		switch object.Kind {
		case "Service":
			in.Services = append(in.Services, standin.Service(uses))
		case "ConfigMap":
			configMap, err := standin.ConfigMap(uses, in.Now)
			if err != nil {
				t.Fatal(err)
			}
			in.Secrets = append(in.Secrets, secrets.FromConfigMap(object.Namespace, object.Name, "", configMap.Data))
		default:
			secret, err := standin.Secret(uses, in.Now)
			if err != nil {
				t.Fatal(err)
			}
			in.Secrets = append(in.Secrets, secrets.Parse(secret))
		}
	}
}
