package integration

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/client-go/util/cert"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/owncluster"
)

// storedVariable names the file whose objects a second run of this binary stores.
const storedVariable = "HOLDFAST_STORED"

// resourcesOf lead from a kind to where kube-apiserver keeps its objects.
var resourcesOf = map[string]string{
	"HAProxyTemplateConfig": "haproxy-haptic.org/haproxytemplateconfigs", "HAProxyCfg": "haproxy-haptic.org/haproxycfgs",
	"HAProxyMapFile": "haproxy-haptic.org/haproxymapfiles", "HAProxyGeneralFile": "haproxy-haptic.org/haproxygeneralfiles",
	"HAProxyCRTListFile": "haproxy-haptic.org/haproxycrtlistfiles", "Secret": "secrets", "Lease": "leases",
}

// inNamespace finds the namespace of objects and references, in YAML and JSON.
var inNamespace = regexp.MustCompile(`(namespace"?:\s*"?)[a-z]+`)

// secretFiles is the list that HAPTIC's definitions have since 0.10.
const secretFiles = `[{"op":"add","path":"/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/auxiliaryFiles/properties/secretFiles",` +
	`"value":{"type":"array","items":{"type":"object","properties":{"kind":{"type":"string"},"name":{"type":"string"},"namespace":{"type":"string"}}}}}]`

// TestInstallationsOfEveryReleaseAreShownAsThePluginJudgesThem stores what each
// release of HAPTIC leaves, UIDs included, which only etcd takes, and compares what
// the aggregated API shows of it with what the plugin says of the file.
func TestInstallationsOfEveryReleaseAreShownAsThePluginJudgesThem(t *testing.T) {
	besideHAPTIC(t, "create", "--field-manager=helm")
	kube(t, "patch", "crd", "haproxycfgs.haproxy-haptic.org", "--type=json", "-p", secretFiles)
	kube(t, "create", "namespace", hapticNamespace)
	auditOnly(t)
	// The exports share UIDs. The garbage collector would remember an owner that was gone
	// between two of them, and delete what the next one has.
	signalComponent(t, "kube-controller-manager", syscall.SIGSTOP)
	defer signalComponent(t, "kube-controller-manager", syscall.SIGCONT)
	exports, err := filepath.Glob("../../pkg/record/testdata/exports/*")
	if err != nil || len(exports) < 10 {
		t.Fatal(exports, err)
	}
	for _, export := range exports {
		t.Run(filepath.Base(export), func(t *testing.T) {
			raw, err := os.ReadFile(export)
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(t.TempDir(), "export.yaml")
			text := inNamespace.ReplaceAllString(string(raw), "${1}"+hapticNamespace)
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			// What is damaged ends with exit code 1.
			out, err := exec.CommandContext(t.Context(), owncluster.Binary("kubectl-retained"), "verify", "-f", file, "-o", "json").Output()
			if len(out) == 0 {
				t.Fatal(err)
			}
			want := judgements(t, out)
			if out, err := cluster(t.Context(), "exec", "--", "env", storedVariable+"="+file, os.Args[0], "-test.run=^TestStore$", "-demo=false").CombinedOutput(); err != nil {
				t.Fatalf("storing: %v: %s", err, out)
			}
			eventually(t, "the API shows what the plugin says", func(ctx context.Context) error {
				out, err := tryKube(ctx, "-n", hapticNamespace, "get", "retainedcheckpoints,deploymentintents", "-o", "json")
				if err != nil {
					return err
				}
				if diff := cmp.Diff(want, judgements(t, []byte(out))); diff != "" {
					return fmt.Errorf("(-plugin +API):\n%s", diff)
				}
				return nil
			})
		})
	}
	wantWrites(t, account)
}

// judgements are the conditions and verdicts of all views, by name.
func judgements(t *testing.T, raw []byte) map[string]string {
	t.Helper()
	var list struct {
		Items []struct {
			Kind     string
			Metadata struct{ Name string }
			Status   struct {
				Evidence, LoadedBy string
				Blobs              []string
				Conditions         []struct{ Type, Status, Reason, Message string }
				Artifacts          []struct{ Path, Verdict, Reason, Checksum string }
			}
		}
	}
	if err := json.Unmarshal(raw, &list); err != nil {
		t.Fatal(err)
	}
	found := map[string]string{}
	for _, item := range list.Items {
		found[item.Kind+"/"+item.Metadata.Name] = fmt.Sprintf("%+v", item.Status)
	}
	return found
}

// TestStore runs within the network of a cluster and replaces what etcd has of the
// kinds that HAPTIC stores.
func TestStore(t *testing.T) {
	file := os.Getenv(storedVariable)
	if file == "" {
		t.Skip("it is started by another test")
	}
	pki := filepath.Join(os.Getenv("HOLDFAST_DEVCLUSTER"), "pki")
	pair, err := tls.LoadX509KeyPair(filepath.Join(pki, "etcd-client.crt"), filepath.Join(pki, "etcd-client.key"))
	if err != nil {
		t.Fatal(err)
	}
	authorities, err := cert.NewPool(filepath.Join(pki, "etcd-ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"https://127.0.0.1:2379"}, DialTimeout: 10 * time.Second,
		TLS: &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: authorities, MinVersion: tls.VersionTLS13},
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
	for _, resource := range resourcesOf {
		if _, err := client.Delete(t.Context(), "/registry/"+resource+"/"+hapticNamespace+"/", clientv3.WithPrefix()); err != nil {
			t.Fatal(err)
		}
	}
	for _, item := range list.Items {
		meta := item["metadata"].(map[string]any)
		delete(meta, "resourceVersion")
		encoded, err := json.Marshal(item)
		if err != nil {
			t.Fatal(err)
		}
		key := fmt.Sprintf("/registry/%s/%s/%s", resourcesOf[item["kind"].(string)], hapticNamespace, meta["name"])
		if _, err := client.Put(t.Context(), key, string(encoded)); err != nil {
			t.Fatal(err)
		}
	}
}
