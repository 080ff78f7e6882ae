//go:build integration

package demo

import (
	"debug/elf"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// binaries are the released binaries.
var binaries = []string{"holdfast-agent", "holdfast-apiserver", "holdfast-auth", "holdfast-controller", "holdfast-issuer", "kubectl-retained"}

// TestBinaries_AreStaticallyLinked matters because most of our images contain only the binary.
func TestBinaries_AreStaticallyLinked(t *testing.T) {
	effort.Require(t, effort.Nightly)
	for _, name := range binaries {
		file, err := elf.Open(owncluster.Binary(name))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if slices.ContainsFunc(file.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
			t.Errorf("%s needs a dynamic linker", name)
		}
	}
}

// TestBinaries_ReportSameVersion checks --version, which bug reports depend on. The binaries are
// built together, so their versions must be equal.
func TestBinaries_ReportSameVersion(t *testing.T) {
	effort.Require(t, effort.Nightly)
	versions := map[string]string{}
	for _, name := range binaries {
		out, err := owncluster.Command(t.Context(), name, "--version").Output()
		if err != nil {
			t.Fatalf("%s --version: %v", name, err)
		}
		fields := strings.Fields(string(out))
		version := fields[len(fields)-1]
		// A build without the version linker flags reports a placeholder.
		if !strings.HasPrefix(version, "v") || strings.Contains(version, "Format") {
			t.Errorf("%s --version printed %q", name, out)
		}
		versions[version] = name
	}
	if len(versions) != 1 {
		t.Errorf("the binaries report different versions: %v", versions)
	}
}
