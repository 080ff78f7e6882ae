package server

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/streamed"
)

// To fill a configuration is to insert the servers from the endpoint stream into it, so that a new worker starts with them.
// A set holds the files of one output, and a.current is the committed set.

// fillInterval is the minimum time between two writes of the filled configuration for endpoint changes alone.
const fillInterval = 2 * time.Second

// filledConfig is the filled configuration that this process last derived for a set.
type filledConfig struct {
	content []byte
	// revision is the revision of the endpoint state from which content was derived.
	revision uint64
}

// fill writes a set's configuration with the newest servers. It does nothing if the set refers to no Service ports,
// or has not passed parseOutput.
func (a *agent) fill(s *filestore.Set) error {
	output := a.outputOf(s)
	if output == nil {
		return nil
	}

	revision := a.endpoints.Revision()
	content := a.filledLikeCurrent(output, revision)
	if content == nil {
		content = a.endpoints.Fill(output)
	}
	if err := a.disk.WriteFilled(a.layout, s.ID, content); err != nil {
		return fmt.Errorf("writing the configuration with its servers: %w", err)
	}

	a.filled[s.ID] = filledConfig{content: content, revision: revision}
	return nil
}

// filledLikeCurrent returns the committed set's filled configuration if it was derived from the same output and
// revision, as after the renewal of a certificate. Otherwise it returns nil.
func (a *agent) filledLikeCurrent(output *streamed.ParsedOutput, revision uint64) []byte {
	if output != a.outputOf(a.current) || a.filled[a.current.ID].revision != revision {
		return nil
	}
	return a.filled[a.current.ID].content
}

// refill brings the servers in the committed set up to date. After a failure, a new worker starts with older servers,
// which streamed.Updater then corrects through the runtime API.
func (a *agent) refill(ctx context.Context) {
	if a.outputOf(a.current) == nil {
		return
	}
	if last, ok := a.filled[a.current.ID]; ok && last.revision == a.endpoints.Revision() {
		return
	}

	a.lastFill = time.Now()
	var err error
	if a.verifyFilled(a.current) != nil {
		// A worker may have loaded the modified file, so record the modification before it is overwritten.
		err = a.verifyFiles(ctx)
	}
	if err == nil {
		err = a.fill(a.current)
	}
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to update the servers in HAProxy's files, will retry")
	}
}

// verifyFilled checks that the configuration that HAProxy loads is the declared one plus streamed servers. If a previous
// agent process inserted them, they are unknown, so any servers are accepted until the next fill.
func (a *agent) verifyFilled(s *filestore.Set) error {
	content, err := filestore.ReadFilled(a.layout, s.ID)
	if err != nil {
		return err
	}

	last, known := a.filled[s.ID]
	intact := bytes.Equal(content, last.content)
	if !known && content != nil {
		intact = a.outputOf(s).Derives(content)
	}
	if !intact {
		return fmt.Errorf("%q is not the rendered configuration with the streamed servers", api.ConfigPath)
	}
	return nil
}
