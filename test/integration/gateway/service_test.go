//go:build integration

package gateway

import (
	"io"
	"log"
	"net"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// forwardService stands in for kube-proxy. Until the test ends, it forwards the cluster IP of a fleet's Service, which
// is the address of its Gateways, to the proxy that is ready now.
func forwardService(t *testing.T, fleet string) {
	t.Helper()
	client := kubernetes.NewForConfigOrDie(owncluster.Config(t))
	service, err := client.CoreV1().Services(fleet).Get(t.Context(), "proxy", metav1.GetOptions{})
	must(t, err)

	kube(t, "rollout", "status", "-n", fleet, "deployment/proxy", "--timeout="+waitLimit.String())
	pods, err := client.CoreV1().Pods(fleet).List(t.Context(), metav1.ListOptions{LabelSelector: labels.FormatLabels(service.Spec.Selector)})
	must(t, err)

	for port, targetPort := range map[string]string{"80": "8080", "443": "8443"} {
		listener, err := net.Listen("tcp", net.JoinHostPort(service.Spec.ClusterIP, port))
		must(t, err)
		t.Cleanup(func() { _ = listener.Close() })
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				go forward(conn, net.JoinHostPort(pods.Items[0].Status.PodIP, targetPort))
			}
		}()
	}
}

func forward(client net.Conn, target string) {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		log.Printf("forwarding to a proxy: %v", err)
		return
	}
	defer server.Close()

	go func() {
		_, _ = io.Copy(server, client)
		_ = server.(*net.TCPConn).CloseWrite()
	}()
	_, _ = io.Copy(client, server)
}
