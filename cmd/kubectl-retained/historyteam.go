package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/commands/history"
	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// isWithoutFleetLog reports whether the selected namespace has no change log that the user may read.
func isWithoutFleetLog(logs []*changes.Log, err error) bool {
	return err == nil && len(logs) == 0 || errors.Is(err, source.ErrNotServed) || apierrors.IsForbidden(err)
}

// runForTeam prints the history of a namespace's own sites. logErr is why no fleet's log was read, or nil if there is none.
func (h *historyOptions) runForTeam(ctx context.Context, selector site.Selector, selection history.Options, logErr error) error {
	cluster, err := h.clusterToRead(ctx)
	if err != nil {
		return err
	}

	histories, err := history.ReadTeam(ctx, cluster, selector)
	if err == nil {
		return history.PrintTeam(h.Out, h.ErrOut, histories, selection)
	}

	// The user may have meant either a fleet or a team, so explain both failures.
	switch {
	case logErr == nil:
		h.warnIfIncomplete(fmt.Errorf("%w, or one with sites (%w)", errNoChangeLog, err))
		return history.Print(ctx, h.Out, h.ErrOut, nil, selection)
	case apierrors.IsForbidden(logErr):
		return fmt.Errorf("%w\nFor the history of your own sites, pass -n with their namespace (%w)", logErr, err)
	case errors.Is(err, history.ErrNoSites), apierrors.IsNotFound(err):
		return fmt.Errorf("%w\nIf you meant a fleet's log: %s", err, cluster.NotServedFix())
	}
	return err
}

// withoutNotServed drops the warning that a namespace is not that of a fleet.
type withoutNotServed struct{ rest.WarningHandler }

// HandleWarningHeader implements rest.WarningHandler.
func (w withoutNotServed) HandleWarningHeader(code int, agent, text string) {
	if !strings.Contains(text, views.NotServedWarning) {
		w.WarningHandler.HandleWarningHeader(code, agent, text)
	}
}
