package brokensites

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/server"
	authserver "github.com/holdfast-project/holdfast/internal/proxy/auth/server"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// proxy is a pod with HAProxy, the agent and holdfast-auth.
type proxy struct {
	ip string
	// agent holds back the traffic between the controller and the agent while it is closed.
	agent gate
}

// expandForLoopback lets the pods share one configuration on one machine. Their address comes from HAProxy's
// environment, and also selects their directory of sockets.
func (c *cluster) expandForLoopback(spec *v1alpha1.HAProxyTemplateConfigSpec, namespace string) (*v1alpha1.HAProxyTemplateConfigSpec, error) {
	expanded, err := library.Expand(spec, namespace)
	if err != nil {
		return nil, err
	}

	runDir := c.runDirs + "/$${POD_IP}"
	text := expanded.HAProxyConfig.Template
	text = regexp.MustCompile(`"{{ . }}:(840\d)" v6only`).ReplaceAllString(text, `"unix@`+runDir+`/$1"`)
	text = regexp.MustCompile(` (unix@)?/var/lib/holdfast(?:/run|-auth)/(\S+)`).ReplaceAllString(text, ` "unix@`+runDir+`/$2"`)
	text = strings.ReplaceAll(text, "range .ingress.listeners.addresses", `range list "${POD_IP}"`)
	expanded.HAProxyConfig.Template = strings.Replace(text, "global\n", "global\n    httpclient.ssl.verify none\n", 1)
	return expanded, nil
}

func (c *cluster) startProxy(ca *agenttest.CA, ip string) *proxy {
	pods := c.admin.Core.CoreV1().Pods(controllertest.Namespace)
	pod, err := pods.Create(c.t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name:   "proxy-" + strings.ReplaceAll(ip, ".", "-"),
			Labels: map[string]string{"app": "proxy", fleetstatus.ProxyLabel: fleetstatus.ProxyLabelValue},
		},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "haproxy", Image: "haproxy"}}},
	}, metav1.CreateOptions{})
	c.must(err)

	script := filepath.Join(c.t.TempDir(), "haproxy")
	c.must(os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\nPOD_IP=%s exec '%s' \"$@\"\n", ip, requires.HAProxy(c.t)), 0o700))
	agent := agenttest.StartWithCA(c.t, script, ca, func(config *server.Config) {
		config.PodName = pod.Name
		config.PodUID = string(pod.UID)
	})
	c.must(os.Symlink(agent.RunDir(), filepath.Join(c.runDirs, ip)))

	listener, err := authserver.Listen(filepath.Join(agent.RunDir(), "spoe.sock"))
	c.must(err)
	c.run(func(ctx context.Context) {
		authserver.New(filepath.Join(agent.RunDir(), "../current")).Serve(ctx, listener)
	})

	p := &proxy{ip: ip}
	relay, err := new(net.ListenConfig).Listen(c.t.Context(), "tcp", fmt.Sprint(ip, ":", c.agentPort))
	c.must(err)
	serveConnections(c.t, relay, func(conn net.Conn) { p.relay(c.t.Context(), conn, agent.Target().Address) })

	pod.Status = corev1.PodStatus{
		Phase: corev1.PodRunning, PodIP: ip, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
	}
	_, err = pods.UpdateStatus(c.t.Context(), pod, metav1.UpdateOptions{})
	c.must(err)
	return p
}

// relay connects the controller to the agent.
func (p *proxy) relay(ctx context.Context, controller net.Conn, address string) {
	agent, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer agent.Close()

	go func() {
		defer agent.Close()
		_, _ = io.Copy(gatedWriter{ctx, &p.agent, agent}, controller)
	}()
	_, _ = io.Copy(gatedWriter{ctx, &p.agent, controller}, agent)
}

type gatedWriter struct {
	ctx  context.Context
	gate *gate
	next io.Writer
}

func (w gatedWriter) Write(data []byte) (int, error) {
	if err := w.gate.pass(w.ctx); err != nil {
		return 0, err
	}
	return w.next.Write(data)
}
