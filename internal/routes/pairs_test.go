package routes

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	testcerts "github.com/holdfast-project/holdfast/test/framework/certificates"
)

var update = flag.Bool("update", false, "rewrite the outputs in testdata")

// TestPairs compares the model and the rows for each testdata/NAME.in.yaml with NAME.out.yaml.
// testdata/README.md describes the inputs.
func TestPairs(t *testing.T) {
	inputs, _ := filepath.Glob("testdata/*.in.yaml") // the pattern is well-formed
	for _, input := range inputs {
		name := strings.TrimSuffix(input, ".in.yaml")
		t.Run(filepath.Base(name), func(t *testing.T) {
			in, options := readInput(t, input)
			result := decide(t, in, options)
			got, err := yaml.Marshal(result.Fleet)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range []string{"string-prefix", "settings"} {
				if rows, _ := result.Map(name); rows != "" {
					rows = regexp.MustCompile(`client-cert \w+`).ReplaceAllString(rows, "client-cert CA")
					got = append(got, name+".map: |\n  "+strings.ReplaceAll(rows, "\n", "\n  ")+"\n"...)
				}
			}

			// The last two start a PEM block and a secret file in base64.
			if leak := regexp.MustCompile(`PRIVATE KEY|apr1|LS0tLS1|I3NlY3JldC1pZ`).Find(got); leak != nil {
				t.Fatalf("the model prints secret content: %s", leak)
			}
			compareWithGolden(t, name+".out.yaml", string(got))
		})
	}
}

func compareWithGolden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	want, err := os.ReadFile(file)
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("run with -update to accept (-want +got), %v:\n%s", err, diff)
	}
}

func readInput(t *testing.T, file string) (*Input, parse.Options) {
	return decodeInput(t, readDocuments(t, file))
}

func readDocuments(t *testing.T, file string) []string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(string(text), "\n---\n")
}

// decodeInput takes YAML documents, oldest first.
func decodeInput(t *testing.T, documents []string) (in *Input, options parse.Options) {
	in = &Input{Now: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)}
	creationTimes := map[string]metav1.Time{}
	for at, document := range documents {
		meta := decode[metav1.PartialObjectMetadata](t, document)
		group := map[string]*Objects{"": &in.Objects, "waiting": &in.Waiting, "held": &in.Held}[meta.Labels["state"]]

		// All revisions of an object have the same age.
		object := meta.Kind + " " + meta.Namespace + "/" + meta.Name
		if !meta.CreationTimestamp.IsZero() {
			creationTimes[object] = meta.CreationTimestamp
		} else if _, isKnown := creationTimes[object]; !isKnown {
			creationTimes[object] = metav1.Date(2026, 1, 1, 0, at, 0, 0, time.UTC)
		}
		created := creationTimes[object]

		switch meta.Kind {
		case "Options":
			options = parse.Options{IngressConfig: *decode[v1alpha1.IngressConfig](t, document)}
		case "Ingress":
			i := decode[networkingv1.Ingress](t, document)
			i.CreationTimestamp = created
			if i.Spec.IngressClassName == nil {
				i.Spec.IngressClassName = new("holdfast")
			}
			group.Ingresses = append(group.Ingresses, i)
		case "Service":
			group.Services = append(group.Services, decode[corev1.Service](t, document))
		case "Secret":
			s := decode[corev1.Secret](t, document)
			s.Data = map[string][]byte{}
			for key, value := range s.StringData {
				s.Data[key] = []byte(value)
			}
			if host := s.Labels["certificate"]; host != "" {
				s.Data["tls.crt"], s.Data["tls.key"] = keyPair(t, 2027, host, host)
				s.Data["ca.crt"] = testcerts.NewAuthority(t, "root").PEM
			}
			switch s.Labels["ca"] {
			case "root":
				s.Data["ca.crt"] = testcerts.NewAuthority(t, "root").PEM
			case "intermediate":
				s.Data["ca.crt"] = testcerts.NewAuthority(t, "root").Intermediate("intermediate").PEM
			}

			group.Secrets = append(group.Secrets, secrets.Parse(s))
		case "ConfigMap":
			data := decode[corev1.ConfigMap](t, document).Data
			group.Secrets = append(group.Secrets, secrets.FromConfigMap(meta.Namespace, meta.Name, string(meta.UID), data))
		case "Namespace":
			group.Namespaces = append(group.Namespaces, decode[corev1.Namespace](t, document))
		case "Owners":
			stored := map[string][]string{}
			for host, owner := range decode[struct{ Hosts map[string]string }](t, document).Hosts {
				stored[owner] = append(stored[owner], host)
			}
			in.Owners = decodeOwners(stored)
		default:
			addGatewayObject(t, &group.GatewayAPI, document, created)
		}
	}

	return in, options
}

func decode[T any](t testing.TB, document string) (out *T) {
	if err := yaml.Unmarshal([]byte(document), &out); err != nil {
		t.Fatal(err)
	}
	return out
}
