//go:build integration

package demo

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// The offset and length of the part of a PEM key to search for. The offset skips the prefix that
// all keys of one type share.
const sliceFrom, sliceBytes = 50, 40

// keySlices returns a distinctive part of each private key in the cluster, keyed by the Secret's
// namespace and name.
func keySlices(t *testing.T) map[string]string {
	t.Helper()
	var list struct {
		Items []struct {
			Metadata struct{ Namespace, Name string }
			Data     map[string][]byte
		}
	}
	if err := json.Unmarshal([]byte(kube(t, "get", "secrets", "-A", "-o", "json")), &list); err != nil {
		t.Fatal(err)
	}
	found := map[string]string{}
	for _, secret := range list.Items {
		_, rest, _ := strings.Cut(string(secret.Data["tls.key"]), "-----\n")
		body, _, _ := strings.Cut(rest, "-----")
		if body = strings.ReplaceAll(body, "\n", ""); len(body) >= sliceFrom+sliceBytes {
			found[secret.Metadata.Namespace+"/"+secret.Metadata.Name] = body[sliceFrom : sliceFrom+sliceBytes]
		}
	}
	for _, name := range []string{web + "/web-tls", fleet + "/holdfast-controller-identity", system + "/holdfast-apiserver-serving"} {
		if found[name] == "" {
			t.Fatalf("Secret %s has no key to search for", name)
		}
	}
	return found
}

// podMonitor holds the PodMonitor fields that are needed to scrape.
type podMonitor struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		NamespaceSelector struct {
			Any bool `json:"any"`
		} `json:"namespaceSelector"`
		Selector  metav1.LabelSelector `json:"selector"`
		Endpoints []struct {
			Port      string     `json:"port"`
			Scheme    string     `json:"scheme"`
			Params    url.Values `json:"params"`
			TLSConfig struct {
				ServerName string `json:"serverName"`
				CA         struct {
					Secret corev1.SecretKeySelector `json:"secret"`
				} `json:"ca"`
			} `json:"tlsConfig"`
			Authorization struct {
				Credentials corev1.SecretKeySelector `json:"credentials"`
			} `json:"authorization"`
		} `json:"podMetricsEndpoints"`
	} `json:"spec"`
}

// scrape requests metrics from each selected pod as Prometheus would. It returns the responses
// keyed by container name and port name.
func (m *podMonitor) scrape(t *testing.T) map[string]string {
	t.Helper()
	secret := func(from corev1.SecretKeySelector) (value string) {
		eventually(t, "Secret "+from.Name+" has "+from.Key, func(context.Context) error {
			var found corev1.Secret
			if err := json.Unmarshal([]byte(kube(t, "-n", m.Metadata.Namespace, "get", "secret", from.Name, "-o", "json")), &found); err != nil {
				return err
			}
			if value = string(found.Data[from.Key]); value == "" {
				return errors.New("the key is empty")
			}
			return nil
		})
		return value
	}
	where := "--namespace=" + m.Metadata.Namespace
	if m.Spec.NamespaceSelector.Any {
		where = "--all-namespaces"
	}
	var pods corev1.PodList
	if err := json.Unmarshal([]byte(kube(t, "get", "pods", where, "-l", metav1.FormatLabelSelector(&m.Spec.Selector), "-o", "json")), &pods); err != nil {
		t.Fatal(err)
	}
	// An earlier test may have replaced pods.
	pods.Items = slices.DeleteFunc(pods.Items, func(pod corev1.Pod) bool { return pod.DeletionTimestamp != nil })
	results := map[string]string{}
	for _, endpoint := range m.Spec.Endpoints {
		for _, pod := range pods.Items {
			for _, container := range pod.Spec.Containers {
				i := slices.IndexFunc(container.Ports, func(p corev1.ContainerPort) bool { return p.Name == endpoint.Port })
				if i < 0 {
					continue
				}
				host := cmp.Or(endpoint.TLSConfig.ServerName, pod.Status.PodIP)
				port := fmt.Sprint(container.Ports[i].ContainerPort)
				target := url.URL{Scheme: cmp.Or(endpoint.Scheme, "http"), Host: net.JoinHostPort(host, port), Path: "/metrics", RawQuery: endpoint.Params.Encode()}
				args := []string{"curl", "-sS", "--fail", "--max-time", "10", "--resolve", host + ":" + port + ":" + pod.Status.PodIP}
				if endpoint.Scheme == "https" {
					file := owncluster.TempFile(t, "ca.crt", []byte(secret(endpoint.TLSConfig.CA.Secret)))
					args = append(args, "--cacert", file, "-H", "Authorization: Bearer "+secret(endpoint.Authorization.Credentials))
				}
				text, err := execInCluster(t.Context(), append(args, target.String())...)
				if err != nil {
					t.Errorf("scraping pod %s at %s: %v", pod.Name, target.Redacted(), err)
				}
				results[container.Name+" "+endpoint.Port] += text
			}
		}
	}
	return results
}

// TestMetrics_ContainNoPrivateKeys scrapes the API server, the controllers, the issuers, the
// agents and HAProxy through the shipped PodMonitors, and searches the responses for private keys.
func TestMetrics_ContainNoPrivateKeys(t *testing.T) {
	effort.Require(t, effort.Nightly)
	crds := strings.Join(owncluster.ThirdPartyCRDs(t), ",")
	kube(t, "apply", "--server-side", "-f", crds)
	defer kube(t, "delete", "-f", crds)
	awaitCRDs(t, "-f", crds)
	component := writeKustomization(t, nil, []string{"components/monitoring"})
	kube(t, "apply", "--server-side", "-k", component)
	defer kube(t, "delete", "--ignore-not-found", "-k", component) // the token Secret is deleted with its ServiceAccount

	var monitors struct {
		Items []podMonitor `json:"items"`
	}
	if err := json.Unmarshal([]byte(kube(t, "get", "podmonitors", "-A", "-o", "json")), &monitors); err != nil {
		t.Fatal(err)
	}
	results := map[string]string{}
	for _, monitor := range monitors.Items {
		maps.Copy(results, monitor.scrape(t))
	}
	keys := keySlices(t)
	for target, has := range map[string]string{
		"apiserver https": "holdfast_apiserver_ready", "controller health": "holdfast_controller_leading", "issuer health": "holdfast_issuer_last_success_timestamp_seconds",
		"agent health": "holdfast_agent_reloads_total", "haproxy metrics": `haproxy_frontend_http_requests_total{proxy="web"}`,
	} {
		if !strings.Contains(results[target], "\n"+has) {
			t.Errorf("%s has no %s:\n%.300s", target, has, results[target])
		}
		for secret, key := range keys {
			if strings.Contains(strings.ReplaceAll(results[target], "\n", ""), key) {
				t.Errorf("the metrics of %s contain part of the private key in %s", target, secret)
			}
		}
	}
}
