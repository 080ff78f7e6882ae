package routes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// NamespacesIn is namespacesIn.
var NamespacesIn = namespacesIn

// ForEachInput calls visit for each step of the pairs of files and of the histories, and for random fleets. It is for the
// tests of packages that import this one.
func ForEachInput(t *testing.T, visit func(name string, in *Input, options parse.Options)) {
	step := func(name string, in *Input, options parse.Options) model.Owners {
		result := decide(t, in, options)
		visit(name, in, *result.objects.Options)
		return result.Owners
	}

	for _, pattern := range []string{"testdata/*.in.yaml", "testdata/*/*.in.yaml"} {
		files, _ := filepath.Glob(pattern) // the pattern is well-formed
		for _, file := range files {
			hasWebServices := strings.Contains(file, "/owners/") || strings.Contains(file, "/protections/")
			var current cluster
			var beforeCases *cluster
			sections := readSections(t, file)
			for at, s := range sections {
				if s.Kind == "Case" {
					if beforeCases == nil {
						beforeCases = new(current)
					}
					current = *beforeCases
				}

				if hasWebServices {
					current.apply(t, s)
				} else {
					current.documents = s.documents
				}
				if at == 0 && len(sections) > 1 {
					continue
				}

				in, options := decodeInput(t, current.documents)
				if hasWebServices {
					addWebServices(in)
					in.Owners = current.owners
				}
				current.owners = step(file+" "+s.Name, in, options)
			}
		}
	}

	text, err := os.ReadFile("testdata/histories.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, history := range strings.Split(strings.TrimSpace(string(text)), "\n\n")[1:] {
		lines := strings.Split(history, "\n")
		var owners model.Owners
		for _, line := range lines[2:] {
			objects, _, _ := strings.Cut(strings.TrimSpace(line), " => ")
			in, options := decodeInput(t, documentsOf(t, objects))
			addWebServices(in)
			in.Owners = owners
			owners = step(lines[0]+": "+objects, in, options)
		}
	}

	for seed := range *propertyCases {
		in, options := randomFleet(t, seed)
		step(fmt.Sprint("seed ", seed), in, options)
	}
}
