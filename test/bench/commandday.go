package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	retained "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// recordingDelay is how long the API server may hold a record back. The plugin warns about more recent times.
const recordingDelay = 35 * time.Second

// recordBusyDay appends as many deployments as a day of the full log has. Each has the fleet's real content, with the path
// of one more application edited. They are not backdated, because the plugin expects the newest records to be the last.
func (r *commandsRun) recordBusyDay(ctx context.Context) error {
	// A real record among them would replace their content.
	if err := wait(ctx, recordingDelay); err != nil {
		return err
	}

	log, fleet, err := r.openLog(ctx)
	if err != nil {
		return err
	}

	content, err := newestContent(ctx, log, fleet)
	if err != nil {
		return err
	}

	const prefixMap = "maps/prefix.map"
	template := log.Records(fleet)[0].Status.Template
	var times []string
	for i := range int(24 * time.Hour / recordInterval) {
		app := r.apps.oldest + ordinaryApp(i%r.size)
		key := []byte(app.host() + "/api/v1")
		if !bytes.Contains(content.Files[prefixMap], key) {
			return fmt.Errorf("%s has no row for %s", prefixMap, key)
		}

		at := time.Now().Truncate(time.Microsecond)
		content.Files[prefixMap] = bytes.Replace(content.Files[prefixMap], key, fmt.Append(bytes.Clone(key), i), 1)
		entry := store.Entry{Change: app.editAt(at, template), Content: content}
		err := log.Append(ctx, fleet, entry)
		for errors.Is(err, store.ErrConflict) { // the API server has pruned the log
			err = log.Append(ctx, fleet, entry)
		}
		if err != nil {
			return err
		}

		times = append(times, at.UTC().Format(time.RFC3339Nano))
	}

	// The API server loads the records within that time, too.
	if err := wait(ctx, recordingDelay); err != nil {
		return err
	}

	deployments := slices.DeleteFunc(log.Records(fleet), func(c *retained.ChangeRecord) bool { return c.Status.Type != retained.ChangeDeployed })
	err = owncluster.Poll(ctx, "waiting for the last record", peerTimeout, func(ctx context.Context) error {
		_, err := r.stored.RetainedV1alpha1().ChangeRecords(r.fleet).Get(ctx, deployments[len(deployments)-1].Name, metav1.GetOptions{})
		return err
	})
	if err != nil {
		return err
	}

	r.dayStart = times[0]
	r.dayEnd = times[len(times)-1]
	return nil
}

// newestContent returns the content of the last deployment that the API server has recorded.
func newestContent(ctx context.Context, log *store.Store, fleet record.Fleet) (*record.Content, error) {
	for _, r := range slices.Backward(log.Records(fleet)) {
		if ref := r.Status.Content; ref != nil && ref.Group != "" {
			raw, err := log.Content(ctx, r)
			if err != nil {
				return nil, err
			}
			return record.DecodeContent(raw, ref.Digest)
		}
	}
	return nil, errors.New("no record has content")
}
