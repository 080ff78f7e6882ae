package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// hashDuration returns the shortest of several times that SHA-256 takes for size bytes.
func hashDuration(size int) time.Duration {
	content := make([]byte, size)
	shortest := time.Hour
	for range 10 {
		began := time.Now()
		sha256.Sum256(content)
		shortest = min(shortest, time.Since(began))
	}
	return shortest
}

// outputSize returns the bytes of the configuration, the plan and the files of the first fleet.
func (c *cluster) outputSize(ctx context.Context) (size int, err error) {
	var output *checkpoint.Output
	// A checkpoint can be collected while it is being read.
	err = owncluster.Poll(ctx, "reading a checkpoint", publicationDelay, func(ctx context.Context) (err error) {
		output, err = c.readOutput(ctx, firstFleet)
		return err
	})
	if err != nil {
		return 0, err
	}
	for i := range output.Artifacts {
		size += len(output.Artifacts[i].Content)
	}
	plan, err := output.EncodedPlan()
	return size + len(output.Configuration) + len(plan), err
}

// readOutput returns the content of a fleet's recoverable checkpoint.
func (c *cluster) readOutput(ctx context.Context, namespace string) (*checkpoint.Output, error) {
	name, err := c.awaitCheckpoint(ctx, namespace)
	if err != nil {
		return nil, err
	}
	stored := c.stored.HapticV1alpha1()
	cfg, cfgErr := stored.HAProxyCfgs(namespace).Get(ctx, name, metav1.GetOptions{})
	maps, mapsErr := stored.HAProxyMapFiles(namespace).List(ctx, metav1.ListOptions{})
	files, filesErr := stored.HAProxyGeneralFiles(namespace).List(ctx, metav1.ListOptions{})
	lists, listsErr := stored.HAProxyCRTListFiles(namespace).List(ctx, metav1.ListOptions{})
	secrets, secretsErr := c.core.CoreV1().Secrets(namespace).List(ctx, metav1.ListOptions{})
	if err := errors.Join(cfgErr, mapsErr, filesErr, listsErr, secretsErr); err != nil {
		return nil, err
	}
	template, uid := convert.TemplateOf(cfg)
	bundle := checkpoint.Bundle{Template: checkpoint.Template{Namespace: namespace, Name: template, UID: uid}, Checkpoint: convert.Checkpoint(cfg)}
	addChildren(&bundle, maps.Items, convert.MapFile)
	addChildren(&bundle, files.Items, convert.GeneralFile)
	addChildren(&bundle, lists.Items, convert.CRTListFile)
	addChildren(&bundle, secrets.Items, convert.Secret)
	verdict, output := bundle.Verify()
	if output == nil {
		return nil, fmt.Errorf("checkpoint %s is not verified: %s", name, verdict.Reason)
	}
	return output, nil
}

func addChildren[T any](bundle *checkpoint.Bundle, objects []T, toChild func(*T) *checkpoint.StoredChild) {
	for i := range objects {
		bundle.Children = append(bundle.Children, toChild(&objects[i]))
	}
}
