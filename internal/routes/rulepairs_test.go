package routes

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// TestRulePairs compares the owners, routes and problems for each RULE.in.yaml in testdata/owners and
// testdata/protections with RULE.out.txt. testdata/README.md describes both files.
func TestRulePairs(t *testing.T) {
	for _, folder := range []string{"owners", "protections"} {
		inputs, _ := filepath.Glob("testdata/" + folder + "/*.in.yaml") // the pattern is well-formed
		for _, input := range inputs {
			name := strings.TrimSuffix(input, ".in.yaml")
			t.Run(folder+"/"+filepath.Base(name), func(t *testing.T) {
				compareWithGolden(t, name+".out.txt", runSections(t, readSections(t, input)))
			})
		}
	}
}

// section is a document of the kind Case or Step, with the objects that follow it.
type section struct {
	Kind, Name string
	// Delete has texts such as "Ingress shop/web".
	Delete    []string
	documents []string
}

// readSections returns the sections of an input. The first has no kind, and holds the objects before the first Case or Step.
func readSections(t *testing.T, file string) []*section {
	sections := []*section{{}}
	for _, document := range readDocuments(t, file) {
		if s := decode[section](t, document); s.Kind == "Case" || s.Kind == "Step" {
			sections = append(sections, s)
			continue
		}

		last := sections[len(sections)-1]
		last.documents = append(last.documents, document)
	}
	return sections
}

// runSections makes one decision for each Case or Step, or a single one if there are none.
func runSections(t *testing.T, sections []*section) string {
	var current cluster
	current.apply(t, sections[0])
	if len(sections) == 1 {
		return current.decide(t, "the input")
	}

	var beforeCases *cluster
	var outputs []string
	for _, s := range sections[1:] {
		if s.Kind == "Case" {
			if beforeCases == nil {
				beforeCases = new(current)
			}
			current = *beforeCases
		}

		heading := s.Kind + ": " + s.Name
		current.apply(t, s)
		outputs = append(outputs, "# "+heading+"\n"+current.decide(t, heading))
	}
	return strings.Join(outputs, "\n")
}

// cluster is the state that a section starts from.
type cluster struct {
	// documents are sorted oldest first.
	documents []string
	// owners are those of the last decision, as a new leader reads them from the stored output.
	owners model.Owners
}

// apply makes the changes of a section. A replaced object keeps its place, and therefore its age.
func (c *cluster) apply(t *testing.T, s *section) {
	identify := func(document string) (object, state string) {
		meta := decode[metav1.PartialObjectMetadata](t, document)
		return model.Object{Kind: meta.Kind, Namespace: meta.Namespace, Name: meta.Name}.String(), meta.Labels["state"]
	}
	c.documents = slices.Clone(c.documents) // copies of the cluster share the slice

	for _, deleted := range s.Delete {
		before := len(c.documents)
		c.documents = slices.DeleteFunc(c.documents, func(document string) bool {
			object, _ := identify(document)
			return object == deleted
		})
		if len(c.documents) == before {
			t.Fatalf("%s: %s does not exist", s.Name, deleted)
		}
	}

	for _, document := range s.documents {
		object, state := identify(document)
		at := slices.IndexFunc(c.documents, func(other string) bool {
			otherObject, otherState := identify(other)
			return otherObject == object && otherState == state
		})
		if at < 0 {
			c.documents = append(c.documents, document)
		} else {
			c.documents[at] = document
		}
	}
}

// decide describes the result for the cluster, checks what must hold for every input, and updates the owners.
func (c *cluster) decide(t *testing.T, heading string) string {
	in, options := decodeInput(t, c.documents)
	addWebServices(in)
	in.Owners = c.owners
	result := decide(t, in, options)

	for host, owner := range result.Owners.Hosts {
		if site := result.Fleet.Site(host); site != nil && site.Owner != owner {
			t.Errorf("%s: the site %s belongs to %v, want %v", heading, host, site.Owner, owner)
		}
	}
	checkCacheHasNoEffect(t, heading, in, result.objects.Options)

	c.owners = OwnersOf(outputOf(t, result, EncodeOutcomes(result, StoredTemplate{})))
	if diff := cmp.Diff(result.Owners, c.owners, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("%s: stored owners (-want +got):\n%s", heading, diff)
	}
	return describeResult(t, in, result)
}

// checkCacheHasNoEffect lets one Decider see the first Ingress alone, then the whole input, and then the input without Secrets.
func checkCacheHasNoEffect(t *testing.T, heading string, in *Input, options *parse.Options) {
	firstIngress := *in
	firstIngress.Ingresses = in.Ingresses[:min(1, len(in.Ingresses))]
	firstIngress.Namespaces = nil
	withoutSecrets := *in
	withoutSecrets.Secrets = nil

	cached := Decider{Options: *options}
	for _, each := range []*Input{&firstIngress, in, &withoutSecrets} {
		fresh := Decider{Options: *options}
		if diff := cmp.Diff(describeResult(t, each, fresh.Decide(each)), describeResult(t, each, cached.Decide(each))); diff != "" {
			t.Errorf("%s: result (-fresh +cached):\n%s", heading, diff)
		}
	}
}

// addWebServices gives each namespace the Service web, and completes the paths of Ingresses that omit their type or backend.
func addWebServices(in *Input) {
	namespaces := sets.New[string]()
	for _, group := range []Objects{in.Objects, in.Waiting, in.Held} {
		for _, i := range group.Ingresses {
			namespaces.Insert(i.Namespace)
			completePaths(i)
		}
		for _, route := range group.GatewayAPI.Routes {
			namespaces.Insert(route.Namespace)
		}
	}

	for _, namespace := range sets.List(namespaces) {
		in.Services = append(in.Services, &corev1.Service{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "web"},
			Spec:       corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}},
		})
	}
}

func completePaths(i *networkingv1.Ingress) {
	for _, rule := range i.Spec.Rules {
		if rule.HTTP == nil {
			continue
		}

		for at := range rule.HTTP.Paths {
			path := &rule.HTTP.Paths[at]
			if path.PathType == nil {
				path.PathType = new(networkingv1.PathTypePrefix)
			}
			if path.Backend.Service == nil {
				path.Backend.Service = &networkingv1.IngressServiceBackend{Name: "web", Port: networkingv1.ServiceBackendPort{Number: 80}}
			}
		}
	}
}
