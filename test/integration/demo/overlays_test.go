//go:build integration

package demo

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// buildOverlay runs kustomize and returns one YAML document per object.
func buildOverlay(t *testing.T, dir string) []string {
	t.Helper()
	return strings.Split(kube(t, "kustomize", dir), "\n---\n")
}

// checkKeyRotationPolicies checks that a CA keeps its private key on renewal and that all other
// certificates rotate theirs. A CA must keep its key because its old and new certificates do not
// reach all clients at the same time.
func checkKeyRotationPolicies(t *testing.T, objects []string) {
	t.Helper()
	found := 0
	for _, object := range objects {
		var certificate struct {
			Kind     string
			Metadata struct{ Name string }
			Spec     struct {
				IsCA       bool
				PrivateKey struct{ RotationPolicy string }
			}
		}
		if err := yaml.Unmarshal([]byte(object), &certificate); err != nil {
			t.Fatal(err)
		}
		if certificate.Kind != "Certificate" {
			continue
		}
		found++
		want := "Always"
		if certificate.Spec.IsCA {
			want = "Never"
		}
		if got := certificate.Spec.PrivateKey.RotationPolicy; got != want {
			t.Errorf("certificate %s: the rotation policy of its key is %q, want %q", certificate.Metadata.Name, got, want)
		}
	}
	if found == 0 {
		t.Error("the overlay has no cert-manager Certificate")
	}
}

// TestOverlays_AreAcceptedAndHaveNoAPIService checks that kube-apiserver accepts every overlay:
// unchanged, with the optional components, and with cert-manager in place of our issuer. No
// overlay may contain an APIService, which must only be created once the server runs.
func TestOverlays_AreAcceptedAndHaveNoAPIService(t *testing.T) {
	effort.Require(t, effort.Nightly)
	crds := strings.Join(owncluster.ThirdPartyCRDs(t), ",")
	kube(t, "apply", "--server-side", "-f", crds)
	defer kube(t, "delete", "-f", crds)
	awaitCRDs(t, "-f", crds)
	kube(t, "create", "namespace", hapticNamespace)
	defer kube(t, "delete", "namespace", hapticNamespace, "--wait=false")
	overlays, err := filepath.Glob("../../../manifests/overlays/*/kustomization.yaml")
	if err != nil || len(overlays) == 0 {
		t.Fatal("there are no overlays", err)
	}
	own := copyManifests(t)
	for _, file := range overlays {
		name := filepath.Base(filepath.Dir(file))
		t.Run(name, func(t *testing.T) {
			objects := buildOverlay(t, filepath.Dir(file))
			if strings.Contains(strings.Join(objects, "\n"), "kind: APIService") {
				t.Error("the overlay contains an APIService")
			}
			checkAccepted(t, objects)
			added := []string{"components/without-secrets", "components/monitoring", "components/cluster-wide-watches"}
			if name != "full" { // the full overlay already includes it
				added = append(added, "components/high-availability")
			}
			checkAccepted(t, buildOverlay(t, writeKustomization(t, []string{"overlays/" + name}, added)))
			if name == "demo" {
				return // the demo has no cert-manager variant
			}
			choice := filepath.Join(own, "manifests/overlays", name)
			switchToCertManager(t, choice)
			objects = buildOverlay(t, choice)
			checkKeyRotationPolicies(t, objects)
			checkAccepted(t, objects)
		})
	}
}

// checkAccepted checks with a server-side dry run that kube-apiserver accepts all objects.
func checkAccepted(t *testing.T, objects []string) {
	t.Helper()
	file := owncluster.TempFile(t, "overlay.yaml", []byte(strings.Join(objects, "\n---\n")))
	out := kube(t, "apply", "--server-side", "--dry-run=server", "--field-manager=it", "--force-conflicts", "-f", file)
	if got := strings.Count(out, "serverside-applied"); got != len(objects) {
		t.Errorf("%d of %d objects were accepted:\n%s", got, len(objects), out)
	}
}

// TestAuditOnlyOverlay_GrantsOnlyReads checks that the audit-only overlay grants no permission
// that could modify a HAPTIC installation. With the without-secrets component it must not grant
// access to Secrets either.
func TestAuditOnlyOverlay_GrantsOnlyReads(t *testing.T) {
	effort.Require(t, effort.Nightly)
	without := writeKustomization(t, []string{"overlays/audit-only"}, []string{"components/without-secrets"})
	for dir, secrets := range map[string]bool{"../../../manifests/overlays/audit-only": true, without: false} {
		objects := buildOverlay(t, dir)
		reads := false
		for _, object := range objects {
			var role rbacv1.Role
			if err := yaml.Unmarshal([]byte(object), &role); err != nil {
				t.Fatal(err)
			}
			if role.Kind != "Role" && role.Kind != "ClusterRole" || role.Name == "holdfast-issuer" {
				continue // TestIssuerRoles_GrantOnlyNamedObjects covers the issuer
			}
			if role.Kind == "Role" && role.Namespace == changeLogNamespace {
				continue
			}
			for _, rule := range role.Rules {
				for _, verb := range rule.Verbs {
					if !slices.Contains([]string{"get", "list", "watch"}, verb) {
						t.Errorf("%s %s grants %q on %v", role.Kind, role.Name, verb, rule.Resources)
					}
				}
				// Ignore ClusterRoles here: they are for administrators to bind to users.
				reads = reads || role.Kind == "Role" && slices.Contains(rule.Resources, "secrets")
			}
		}
		if without := strings.Contains(strings.Join(objects, "\n"), "--without-secrets"); reads != secrets || without == secrets {
			t.Errorf("%s: reads Secrets %t, has --without-secrets %t", dir, reads, without)
		}
	}
}

// TestIssuerRoles_GrantOnlyNamedObjects checks that the issuers' roles are restricted by
// resourceNames. The issuers store CA keys in namespaces that contain other Secrets.
func TestIssuerRoles_GrantOnlyNamedObjects(t *testing.T) {
	effort.Require(t, effort.Nightly)
	found := 0
	for _, object := range buildOverlay(t, "../../../manifests/overlays/demo") {
		var role rbacv1.Role
		if err := yaml.Unmarshal([]byte(object), &role); err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(role.Name, "issuer") || role.Kind != "Role" && role.Kind != "ClusterRole" {
			continue
		}
		found++
		for _, rule := range role.Rules {
			for _, verb := range rule.Verbs {
				if len(rule.ResourceNames) == 0 || !slices.Contains([]string{"get", "update", "create", "patch", "delete"}, verb) {
					t.Errorf("%s %s grants %q on %v named %q", role.Kind, role.Name, verb, rule.Resources, rule.ResourceNames)
				}
			}
		}
	}
	if found != 3 {
		t.Errorf("found %d issuer roles, want 3", found)
	}
}

// TestManifests_DoNotJoinPodIPAndPort checks that no manifest contains "$(POD_IP):port", which is
// not a valid address if the pod IP is IPv6. The binaries must join host and port themselves.
func TestManifests_DoNotJoinPodIPAndPort(t *testing.T) {
	effort.Require(t, effort.Nightly)
	err := filepath.WalkDir("../../../manifests", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		raw, err := os.ReadFile(path)
		if strings.Contains(string(raw), "$(POD_IP):") {
			t.Errorf("%s appends a port to $(POD_IP), which breaks with IPv6", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// awaitCRDs waits until kubectl can list the kinds of the CRDs that the arguments select. Discovery
// lists a CRD only some time after it is established.
func awaitCRDs(t *testing.T, selection ...string) {
	t.Helper()
	names := kube(t, append([]string{"get", "-o", "name"}, selection...)...)
	kinds := strings.Fields(strings.ReplaceAll(names, "customresourcedefinition.apiextensions.k8s.io/", ""))
	eventually(t, "every kind can be listed", func(ctx context.Context) error {
		_, err := tryKube(ctx, "get", "-A", strings.Join(kinds, ","))
		return err
	})
}
