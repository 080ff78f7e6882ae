//go:build integration

package aggregation

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/cert"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	issuerSecrets = "../../../manifests/components/issuer/apiserver/secrets.yaml"
	caSecret      = "holdfast-apiserver-ca"
	servingSecret = "holdfast-apiserver-serving"
	// severalSyncs is long enough for several of the issuer's sync intervals.
	severalSyncs = 7 * time.Second
)

// startIssuer runs holdfast-issuer with the flags that the manifests use.
func startIssuer(t *testing.T) *logBuffer {
	t.Helper()
	output := &logBuffer{}
	cmd := exec.Command(owncluster.Binary("holdfast-issuer"), "--kubeconfig="+os.Getenv("KUBECONFIG"), "--namespace="+system,
		"--authority="+caSecret, "--server="+servingSecret+"="+servingName, "--api-service", "--health-address=127.0.0.1:0")
	cmd.Stdout = output
	cmd.Stderr = output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
			t.Errorf("stopping the issuer: %v", err)
		}
		if t.Failed() {
			t.Logf("the issuer's log:\n%s", output)
		}
	})
	return output
}

// servingCertTrusted returns an error unless the APIService's CA bundle verifies the serving
// certificate.
func servingCertTrusted(ctx context.Context) error {
	encoded, err := tryKube(ctx, "get", "apiservice", apiService, "-o", "jsonpath={.spec.caBundle}")
	if err != nil {
		return err
	}
	bundle, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return err
	}
	encoded, err = tryKube(ctx, "-n", system, "get", "secret", servingSecret, "-o", `jsonpath={.data.tls\.crt}`)
	if err != nil {
		return err
	}
	certificate, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return err
	}
	leaf, err := cert.ParseCertsPEM(certificate)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	_, err = leaf[0].Verify(x509.VerifyOptions{Roots: roots, DNSName: servingName})
	return err
}

// TestIssuer_TwoReplicasConverge starts two issuers at once with empty Secrets, and then clears
// the CA bundle and edits the spec as another tool might. The issuers must create exactly one CA,
// restore the spec, and then stop writing.
func TestIssuer_TwoReplicasConverge(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	kube(t, "apply", "--server-side", "-f", apiServiceFile, "-f", issuerSecrets, "-f", "../../../manifests/base/apiserver/registration.yaml")
	t.Cleanup(func() {
		if _, err := tryKube(context.Background(), "delete", "-f", issuerSecrets); err != nil {
			t.Error(err)
		}
	})
	logs := []*logBuffer{startIssuer(t), startIssuer(t)}
	eventually(t, "the CA bundle verifies the serving certificate", settleTimeout, servingCertTrusted)
	kube(t, "patch", "apiservice", apiService, "--type=merge", "-p", `{"spec":{"caBundle":null}}`)
	eventually(t, "the CA bundle is restored", settleTimeout, servingCertTrusted)
	spec := kube(t, "get", "apiservice", apiService, "-o", "jsonpath={.spec}")
	kube(t, "patch", "apiservice", apiService, "--type=merge", "-p",
		`{"spec":{"caBundle":null,"insecureSkipTLSVerify":true,"groupPriorityMinimum":20000,"service":{"name":"other"}}}`)
	eventually(t, "the spec is restored", settleTimeout, func(ctx context.Context) error {
		got, err := tryKube(ctx, "get", "apiservice", apiService, "-o", "jsonpath={.spec}")
		if err == nil && got != spec {
			err = fmt.Errorf("the spec is %s", got)
		}
		return err
	})
	versions := func(ctx context.Context) string {
		var all []string
		for _, name := range []string{caSecret, servingSecret} {
			found, err := core(t).CoreV1().Secrets(system).Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if len(found.Data[corev1.TLSPrivateKeyKey]) == 0 {
				t.Errorf("Secret %s has no key", name)
			}
			all = append(all, found.ResourceVersion)
		}
		return strings.Join(append(all, kube(t, "get", "apiservice", apiService, "-o", "jsonpath={.metadata.generation}")), " ")
	}
	before := versions(t.Context())
	began := time.Now()
	eventually(t, "both issuers have synced several times", settleTimeout, func(context.Context) error {
		if passed := time.Since(began); passed < severalSyncs {
			return fmt.Errorf("only %s elapsed", passed)
		}
		return nil
	})
	if after := versions(t.Context()); after != before {
		t.Errorf("idle issuers changed the object versions from %s to %s", before, after)
	}
	made := 0
	for _, l := range logs {
		made += strings.Count(l.String(), "Generated CA")
		if strings.Contains(l.String(), "PRIVATE KEY") {
			t.Error("a private key was logged")
		}
	}
	if made != 1 {
		t.Errorf("%d CAs were created, want 1", made)
	}
}
