//go:build integration

package demo

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/client-go/util/cert"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// exportFileEnv names the environment variable that passes an export file to
// TestHelperWriteToEtcd.
const exportFileEnv = "HOLDFAST_STORED"

// etcdPrefixes maps a kind to its key prefix in etcd, below /registry.
var etcdPrefixes = map[string]string{
	"HAProxyTemplateConfig": "haproxy-haptic.org/haproxytemplateconfigs", "HAProxyCfg": "haproxy-haptic.org/haproxycfgs",
	"HAProxyMapFile": "haproxy-haptic.org/haproxymapfiles", "HAProxyGeneralFile": "haproxy-haptic.org/haproxygeneralfiles",
	"HAProxyCRTListFile": "haproxy-haptic.org/haproxycrtlistfiles", "Secret": "secrets", "Lease": "leases",
}

// namespaceField matches the namespace field of objects and references, in YAML and JSON.
var namespaceField = regexp.MustCompile(`(namespace"?:\s*"?)[a-z]+`)

// secretFilesPatch adds the field status.auxiliaryFiles.secretFiles, which HAPTIC's CRD has had
// since 0.10.
const secretFilesPatch = `[{"op":"add","path":"/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/auxiliaryFiles/properties/secretFiles",` +
	`"value":{"type":"array","items":{"type":"object","properties":{"kind":{"type":"string"},"name":{"type":"string"},"namespace":{"type":"string"}}}}}]`

// TestHAPTICReleases_APIMatchesPlugin loads an export of each HAPTIC release into the cluster, and
// compares the aggregated API's views with the plugin's offline result for the same file. It
// writes directly to etcd, because the API does not let clients set UIDs.
func TestHAPTICReleases_APIMatchesPlugin(t *testing.T) {
	effort.Require(t, effort.Nightly)
	onClusterWithHAPTIC(t, "create", "--field-manager=helm")
	kube(t, "patch", "crd", "haproxycfgs.haproxy-haptic.org", "--type=json", "-p", secretFilesPatch)
	kube(t, "create", "namespace", hapticNamespace)
	installAuditOnly(t)
	// Suspend the garbage collector. The exports share UIDs, so it would remember that an owner
	// was absent between two exports and delete the next export's objects.
	owncluster.SignalComponent(t, "kube-controller-manager", syscall.SIGSTOP)
	defer owncluster.SignalComponent(t, "kube-controller-manager", syscall.SIGCONT)
	exports, err := filepath.Glob("../../../internal/stored/convert/testdata/exports/*")
	if err != nil || len(exports) < 10 {
		t.Fatal(exports, err)
	}
	for _, export := range exports {
		t.Run(filepath.Base(export), func(t *testing.T) {
			raw, err := os.ReadFile(export)
			if err != nil {
				t.Fatal(err)
			}
			text := namespaceField.ReplaceAllString(string(raw), "${1}"+hapticNamespace)
			file := owncluster.TempFile(t, "export.yaml", []byte(text))
			// Ignore the exit code, which is 1 for a damaged export.
			out, err := owncluster.Command(t.Context(), "kubectl-retained", "verify", "-f", file, "-o", "json").Output()
			if len(out) == 0 {
				t.Fatal(err)
			}
			want := viewStatuses(t, out)
			if out, err := cluster(t.Context(), "exec", "--", "env", exportFileEnv+"="+file, os.Args[0], "-test.run=^TestHelperWriteToEtcd$").CombinedOutput(); err != nil {
				t.Fatalf("writing the export to etcd: %v: %s", err, out)
			}
			eventually(t, "the API's views match the plugin's", func(ctx context.Context) error {
				out, err := completeViews(ctx, hapticNamespace)
				if err != nil {
					return err
				}
				if diff := cmp.Diff(want, viewStatuses(t, []byte(out))); diff != "" {
					return fmt.Errorf("(-plugin +API):\n%s", diff)
				}
				return nil
			})
		})
	}
	wantWrites(t, apiServerAccount)
}

// viewStatuses returns the conditions and verdicts of all views, keyed by kind and name.
func viewStatuses(t *testing.T, raw []byte) map[string]string {
	t.Helper()
	type condition struct{ Type, Status, Reason, Message string }
	var list struct {
		Items []struct {
			Kind     string
			Metadata struct{ Name string }
			Status   struct {
				Evidence, LoadedBy string
				Blobs              []string
				Conditions         []condition
				StoredFiles        []struct{ Path, Verdict, Reason, Checksum string }
			}
		}
	}
	if err := json.Unmarshal(raw, &list); err != nil {
		t.Fatal(err)
	}
	found := map[string]string{}
	for _, item := range list.Items {
		// An export says nothing about pods, whereas the API server sees that the cluster has none.
		item.Status.Conditions = slices.DeleteFunc(item.Status.Conditions, func(c condition) bool { return c.Type == "Ready" || c.Type == "Serving" })
		found[item.Kind+"/"+item.Metadata.Name] = fmt.Sprintf("%+v", item.Status)
	}
	return found
}

// TestHelperWriteToEtcd is not a test. TestHAPTICReleases_APIMatchesPlugin runs it as a subprocess
// in the cluster's network, where it replaces HAPTIC's objects in etcd with those of an export.
func TestHelperWriteToEtcd(t *testing.T) {
	file := os.Getenv(exportFileEnv)
	if file == "" {
		t.Skip("only runs as a subprocess of another test")
	}
	pki := filepath.Join(owncluster.StateDir(), "pki")
	pair, err := tls.LoadX509KeyPair(filepath.Join(pki, "etcd-client.crt"), filepath.Join(pki, "etcd-client.key"))
	if err != nil {
		t.Fatal(err)
	}
	roots, err := cert.NewPool(filepath.Join(pki, "etcd-ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"https://127.0.0.1:2379"}, DialTimeout: 10 * time.Second,
		TLS: &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, MinVersion: tls.VersionTLS13},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var list struct{ Items []map[string]any }
	if err := yaml.Unmarshal(raw, &list); err != nil {
		t.Fatal(err)
	}
	for _, resource := range etcdPrefixes {
		if _, err := client.Delete(t.Context(), "/registry/"+resource+"/"+hapticNamespace+"/", clientv3.WithPrefix()); err != nil {
			t.Fatal(err)
		}
	}
	for _, item := range list.Items {
		meta := item["metadata"].(map[string]any)
		delete(meta, "resourceVersion")
		// No controller renews the Lease here, so the API would report its expiry if the test is slow.
		if spec, _ := item["spec"].(map[string]any); spec["holderIdentity"] != nil && spec["holderIdentity"] != "" {
			spec["leaseDurationSeconds"] = time.Hour.Seconds()
		}
		encoded, err := json.Marshal(item)
		if err != nil {
			t.Fatal(err)
		}
		key := fmt.Sprintf("/registry/%s/%s/%s", etcdPrefixes[item["kind"].(string)], hapticNamespace, meta["name"])
		if _, err := client.Put(t.Context(), key, string(encoded)); err != nil {
			t.Fatal(err)
		}
	}
}
