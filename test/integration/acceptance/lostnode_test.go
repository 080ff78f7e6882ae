//go:build integration

package acceptance

import (
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
)

// TestNodeLoss_DuringOutage loses a node with two proxy pods while rendering is blocked. One pod
// stays Terminating, because no kubelet confirms the deletion. It must not affect recovery. The
// other pod is still Running according to the API. In strict mode it blocks recovery, the event
// names it with a remedy, and the remedy works. Otherwise recovery ignores it, because it is not
// Ready.
//
// The test creates a Node and pods that no kubelet serves, which is how a node that lost power
// looks to the rest of the cluster.
func TestNodeLoss_DuringOutage(t *testing.T) {
	s := newScenario(t)
	old := s.pods.active(proxyName)
	s.blockSource()
	s.restartStandby()
	node := s.createLostNode()
	silent := s.createLostProxy(node, "proxy-on-lost-node")
	s.blackholeAgent(silent)
	leaving := s.createLostProxy(node, "proxy-leaving-lost-node")
	grace := int64(1)
	s.deletePod(leaving, &grace)
	before := s.awaitLeader(nil)
	lost := time.Now()
	s.deletePod(before, new(int64))
	s.scale(proxyDeployment, 3)
	added := s.awaitNewProxy(slices.Concat(old, []*corev1.Pod{silent, leaving}))

	if s.template.Spec.Recovery.Strict {
		command := fmt.Sprintf("kubectl delete pod -n %s %s --force --grace-period=0", s.namespace, silent.Name)
		s.awaitRepeatedRefusal(added, "PodUnreachable", "pod "+silent.Name, "If its node is dead, delete the pod", command)
		recordTiming(t, "leader killed → refusal reported twice", time.Since(lost))

		// Run the remedy as an operator would.
		began := time.Now()
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", command).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
		recordTiming(t, "dead pod deleted → replacement Ready", s.awaitServing(added, firstRelease).Sub(began))
	} else {
		recordTiming(t, "leader killed → replacement Ready", s.awaitServing(added, firstRelease).Sub(lost))
		s.awaitEvent(eventActive, s.intendedChecksum(), silent.Name+" (unreachable and not Ready)")
	}
	s.awaitEvent(eventActive, s.intendedChecksum(), leaving.Name+" (deletion grace period expired)")
	if left := s.pods.named(proxyName); !slices.ContainsFunc(left, func(p *corev1.Pod) bool { return p.UID == leaving.UID }) {
		t.Error("the Terminating pod is gone, so the test did not show that recovery ignores it")
	}

	// Removing the lost node's last pod must not disturb recovery.
	s.deletePod(leaving, new(int64))
	s.scale(proxyDeployment, 4)
	fourth := s.awaitNewProxy(slices.Concat(old, []*corev1.Pod{added, silent, leaving}))
	created, _ := s.pods.times(fourth.UID)
	recordTiming(t, "another replacement created → Ready", s.awaitServing(fourth, firstRelease).Sub(created))
}

// createLostNode creates a Node without a kubelet and returns its name.
func (s *scenario) createLostNode() string {
	s.t.Helper()
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "lost-" + s.namespace}}
	if _, err := s.core.CoreV1().Nodes().Create(s.t.Context(), node, metav1.CreateOptions{}); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := s.core.CoreV1().Nodes().Delete(ctx, node.Name, metav1.DeleteOptions{}); err != nil {
			s.t.Errorf("deleting the lost node: %v", err)
		}
		// No kubelet will finish deleting the node's pods, so force the deletion.
		err := s.core.CoreV1().Pods(s.namespace).DeleteCollection(ctx, metav1.DeleteOptions{GracePeriodSeconds: new(int64)},
			metav1.ListOptions{FieldSelector: "spec.nodeName=" + node.Name})
		if err != nil {
			s.t.Errorf("deleting the lost node's pods: %v", err)
		}
	})
	// Retry on conflict, because the cluster's controllers also update every Node.
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		found, err := s.core.CoreV1().Nodes().Get(s.t.Context(), node.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		found.Status.Conditions = []corev1.NodeCondition{{
			Type: corev1.NodeReady, Status: corev1.ConditionUnknown, Reason: "NodeStatusUnknown", Message: "Kubelet stopped posting node status.",
		}}
		_, err = s.core.CoreV1().Nodes().UpdateStatus(s.t.Context(), found, metav1.UpdateOptions{})
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return node.Name
}

// createLostProxy creates a proxy pod in the state in which a lost node leaves it: Running, with
// an IP address.
func (s *scenario) createLostProxy(node, name string) *corev1.Pod {
	s.t.Helper()
	pods := s.core.CoreV1().Pods(s.namespace)
	pod, err := pods.Create(s.t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"app.kubernetes.io/name": proxyName}},
		Spec: corev1.PodSpec{
			NodeName:   node,
			Containers: []corev1.Container{{Name: "haproxy", Image: "haproxy", Command: []string{"haproxy"}}},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	// Derive a random address from the UID, above the range that the real node allocates.
	var random [2]byte
	if _, err := hex.Decode(random[:], []byte(pod.UID)[:4]); err != nil {
		s.t.Fatal(err)
	}
	address := fmt.Sprintf("10.244.%d.%d", 200+random[0]%50, 1+random[1]%250)
	pod.Status = corev1.PodStatus{
		Phase: corev1.PodRunning, PodIP: address, PodIPs: []corev1.PodIP{{IP: address}},
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}},
	}
	if pod, err = pods.UpdateStatus(s.t.Context(), pod, metav1.UpdateOptions{}); err != nil {
		s.t.Fatal(err)
	}
	return pod
}

// blackholeAgent accepts connections on a pod's agent port and never responds. This simulates a
// network that drops packets to a dead node.
func (s *scenario) blackholeAgent(pod *corev1.Pod) {
	s.t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(pod.Status.PodIP, "9444"))
	if err != nil {
		s.t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		var held []net.Conn
		for {
			conn, err := listener.Accept()
			if err != nil {
				break
			}
			held = append(held, conn)
		}
		for _, conn := range held {
			_ = conn.Close()
		}
	}()
	s.t.Cleanup(func() {
		_ = listener.Close()
		<-done
	})
}
