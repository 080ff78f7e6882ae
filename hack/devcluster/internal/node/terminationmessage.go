package node

import (
	"bytes"
	"context"
	"io"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/containerlog"
)

// Limits of a termination message taken from the log. They match the kubelet's.
const (
	terminationMessageLines = 80
	terminationMessageBytes = 2048
)

// terminationMessage returns the tail of the log if the container failed and its policy is
// FallbackToLogsOnError. terminationMessagePath is not supported.
func (c *container) terminationMessage(code int) string {
	if code == 0 || c.spec.TerminationMessagePolicy != corev1.TerminationMessageFallbackToLogsOnError {
		return ""
	}
	log := c.log.Read(context.Background(), containerlog.Options{Tail: terminationMessageLines})
	defer log.Close()
	text, err := io.ReadAll(log)
	if err != nil {
		return ""
	}
	return string(bytes.ToValidUTF8(text[max(0, len(text)-terminationMessageBytes):], nil))
}
