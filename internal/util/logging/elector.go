package logging

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"
)

// ForElector returns the context for client-go's leader elector. The elector logs an error if another replica writes the
// Lease first, which is how an election is decided. The context's logger shows those errors only with -v=2.
func ForElector(ctx context.Context) context.Context {
	logger := klog.FromContext(ctx)
	if logger.GetSink() == nil {
		return ctx // it discards everything
	}

	const addedFrames = 2 // Logger.Error and electorSink.Error
	return klog.NewContext(ctx, logger.WithSink(electorSink{LogSink: logger.GetSink(), logger: logger.WithCallDepth(addedFrames)}))
}

type electorSink struct {
	klog.LogSink
	logger klog.Logger
}

func (s electorSink) Error(err error, message string, keysAndValues ...any) {
	if apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) {
		s.logger.V(2).WithValues(keysAndValues...).Info("Another replica wrote the Lease first", "err", err)
		return
	}
	s.logger.WithValues(keysAndValues...).Error(err, message)
}
