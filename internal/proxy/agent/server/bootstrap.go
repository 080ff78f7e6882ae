package server

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

//go:embed bootstrap.cfg
var defaultBootstrap []byte

// Initialize creates the agent's directory layout with the bootstrap configuration as the current file set.
// If a current set already exists, the pod has been running before, and Initialize keeps that set for
// HAProxy to start from. An empty bootstrap selects the built-in configuration.
func Initialize(ctx context.Context, dir string, bootstrap []byte) error {
	l, err := filestore.NewLayout(dir)
	if err != nil {
		return err
	}
	return initializeDir(ctx, &filestore.Disk{}, l, bootstrap)
}

func initializeDir(ctx context.Context, d *filestore.Disk, l filestore.Layout, bootstrap []byte) error {
	for _, dir := range []string{l.Dir, l.Sets(), l.Run()} {
		if err := d.Mkdir(dir); err != nil {
			return fmt.Errorf("creating directory: %w", err)
		}
	}
	if err := os.Chmod(l.Run(), 0o700); err != nil {
		return fmt.Errorf("restricting permissions of %s: %w", l.Run(), err)
	}
	if err := os.Remove(l.Drained()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing the marker of an earlier drain: %w", err)
	}
	if err := d.Relink(filestore.NonceTarget, l.Nonce()+".tmp", l.Nonce()); err != nil {
		return fmt.Errorf("linking %s: %w", l.Nonce(), err)
	}
	if _, err := os.Lstat(l.Current()); !errors.Is(err, fs.ErrNotExist) {
		return err // Usually nil: a current set exists.
	}
	if len(bootstrap) == 0 {
		bootstrap = defaultBootstrap
	}
	id, err := stageBootstrap(filestore.NewSlotPool(d, l), bootstrap)
	if err != nil {
		return fmt.Errorf("writing bootstrap set: %w", err)
	}
	if err := saveJournal(d, l, freshJournal(l, id)); err != nil {
		return err
	}
	if err := d.Relink(filestore.CurrentTarget(id), l.ForwardLink(), l.Current()); err != nil {
		return err
	}
	klog.FromContext(ctx).Info("Created the bootstrap file set", "set", id, "dir", l.Dir)
	return nil
}

// freshJournal returns the journal for a new bootstrap set. It keeps the fencing state of an
// existing journal: a pod that lost its "current" symlink must not forget the terms it has seen,
// or appear to have never been configured.
func freshJournal(l filestore.Layout, id string) *journal {
	fresh := &journal{Current: id}
	old, err := loadJournal(l)
	if err != nil {
		return fresh
	}
	fresh.TemplateUID = old.TemplateUID
	fresh.TemplateName = old.TemplateName
	fresh.Fence = old.Fence
	fresh.FencePlan = old.FencePlan
	fresh.FenceTerm = old.FenceTerm
	fresh.AppliedToken = old.AppliedToken
	fresh.Generation = old.Generation
	// A pod that has applied an output may still be serving it, so it must not count as a bootstrap pod.
	fresh.Disowned = old.Disowned || !old.AppliedToken.IsZero()
	return fresh
}

func stageBootstrap(s *filestore.SlotPool, config []byte) (string, error) {
	st, err := filestore.NewStaging(s)
	if err != nil {
		return "", err
	}
	file := api.Declare(api.File{Path: api.ConfigPath, Kind: plan.FileConfig, ReloadOnChange: true}, config)
	err = st.Write(file, bytes.NewReader(config))
	if err == nil {
		err = st.Finish(&filestore.Set{ID: st.ID, Bootstrap: true, Files: []api.File{file}})
	}
	if err != nil {
		return "", errors.Join(err, st.Discard())
	}
	return st.ID, nil
}
