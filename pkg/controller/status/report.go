package status

import (
	"context"
	"fmt"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordinationv1client "k8s.io/client-go/kubernetes/typed/coordination/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

// ReportWriter keeps the report Lease of one term up to date. It is not safe for concurrent use.
type ReportWriter struct {
	Leases   coordinationv1client.LeaseInterface
	Template metav1.Object
	// CheckTerm returns an error if the term has ended.
	CheckTerm func(ctx context.Context) error

	// lease is the stored Lease, or nil if it must be read. It has no resourceVersion if it does not exist.
	lease *coordinationv1.Lease
	// stored is the report on lease, or nil.
	stored    *fleetstatus.LeaderReport
	writtenAt time.Time
}

// DueAt returns the time of the next periodic report.
func (w *ReportWriter) DueAt() time.Time { return w.writtenAt.Add(fleetstatus.Interval) }

// Sync writes the report if the periodic write is due, or if it has a change that cannot wait, such as a new verdict.
func (w *ReportWriter) Sync(ctx context.Context, report fleetstatus.LeaderReport) (err error) {
	ctx, cancel := context.WithTimeout(ctx, WriteTimeout)
	defer cancel()
	if err := w.read(ctx); err != nil {
		return err
	}

	now := time.Now()
	if renewed := w.lease.Spec.RenewTime; w.stored != nil && renewed != nil && now.Sub(renewed.Time) > fleetstatus.MaxAge {
		w.stored.Expire()
	}

	report.Follow(w.stored, now) // inherit the transition times of the stored report
	if now.Before(w.DueAt()) && !report.Supersedes(w.stored) {
		return nil
	}
	if err := w.CheckTerm(ctx); err != nil {
		return err
	}

	next := fleetstatus.WithReport(w.lease, w.Template, &report, now)
	w.lease = nil // a write that fails may still have been stored
	if next.ResourceVersion == "" {
		next, err = w.Leases.Create(ctx, next, metav1.CreateOptions{})
	} else {
		next, err = w.Leases.Update(ctx, next, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("writing the report Lease: %w", err)
	}

	w.lease = next
	w.stored = &report
	w.writtenAt = now
	return nil
}

// read gets the Lease, unless it is known from the last write.
func (w *ReportWriter) read(ctx context.Context) error {
	if w.lease != nil {
		return nil
	}

	name := checkpoint.ReportLeaseName(w.Template.GetName())
	lease, err := w.Leases.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		lease = &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: w.Template.GetNamespace(), Name: name}}
	} else if err != nil {
		return fmt.Errorf("getting the report Lease: %w", err)
	}

	w.lease = lease
	w.stored = fleetstatus.ReportOf(lease)
	return nil
}
