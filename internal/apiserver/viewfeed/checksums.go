package viewfeed

import (
	"context"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// checksumTask returns the task that computes the content checksum of a checkpoint. Without a
// name, the task computes the namespace's next batch.
func checksumTask(namespace, name string) task {
	return task{namespace: namespace, File: inventory.File{Kind: v1alpha1.KindCfg, Name: name}}
}

// enqueueChecksum adds a checkpoint to one of the namespace's next batches. The caller must hold
// f.mu.
func (f *Feed) enqueueChecksum(namespace, name string) {
	if f.dueChecksums[namespace] == nil {
		f.dueChecksums[namespace] = sets.Set[string]{}
	}
	f.dueChecksums[namespace].Insert(name)
	f.addInitialRead(checksumTask(namespace, name))
	f.tasks.Add(checksumTask(namespace, ""))
}

// computeNextBatch computes the content checksums of checkpoints whose files fit into memory
// together, so that they can share list requests.
func (f *Feed) computeNextBatch(ctx context.Context, namespace string) {
	names := f.takeBatch(namespace)
	failed := f.computeChecksums(ctx, namespace, names)
	for _, name := range names {
		if err := failed[name]; err != nil {
			// Another checkpoint of the batch may have caused the error. Retry this one alone, and let the
			// namespace's initial verification wait for that attempt.
			f.retry(ctx, checksumTask(namespace, name), err)
			continue
		}

		f.markAttempted(checksumTask(namespace, name))
	}
}

// takeBatch removes and returns as many due checkpoints as fit into maxBatchBytes, but at least
// one. If others remain, it schedules another batch, which runs after other namespaces had a turn.
func (f *Feed) takeBatch(namespace string) (names []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	stored := f.inventories[namespace]
	due := f.dueChecksums[namespace]
	files := sets.Set[inventory.File]{}
	size := 0
	for _, name := range sets.List(due) {
		if request := stored.PendingChecksum(name); request != nil {
			for _, file := range request.Files() {
				if !files.Has(file) {
					files.Insert(file)
					size += stored.StoredSize(file)
				}
			}
		}
		if size > maxBatchBytes && len(names) > 0 {
			f.tasks.Add(checksumTask(namespace, ""))
			return names
		}

		names = append(names, name)
		due.Delete(name)
	}

	delete(f.dueChecksums, namespace)
	return names
}

// computeChecksums computes the content checksums that the inventory still needs for the named
// checkpoints. It returns the errors of those that must be retried. No file content is referenced
// after it returns.
func (f *Feed) computeChecksums(ctx context.Context, namespace string, names []string) (failed map[string]error) {
	// 1. Decide what to read.
	requests := map[string]*inventory.ChecksumRequest{}
	var lists []fileList
	f.withInventory(namespace, func(stored *inventory.Namespace) {
		var files []inventory.File
		for _, name := range names {
			if request := stored.PendingChecksum(name); request != nil {
				requests[name] = request
				files = append(files, request.Files()...)
			}
		}

		lists = planLists(stored, files)
	})

	// 2. Read and hash the files.
	reader := &batchReader{feed: f, namespace: namespace, held: map[inventory.File]storedText{}}
	reader.readLists(ctx, lists)
	checksums := map[string]string{}
	failed = map[string]error{}
	for _, name := range names {
		if request := requests[name]; request != nil {
			checksum, err := contentChecksum(ctx, request, reader)
			if err == nil {
				checksums[name] = checksum
			}

			failed[name] = f.recordOutcome("checkpoint", err)
		}
	}

	// 3. Store all results at once, because each update also evaluates the template's intent.
	f.withInventory(namespace, func(stored *inventory.Namespace) {
		for name, checksum := range checksums {
			stored.SetContentChecksum(name, requests[name], checksum)
		}
	})
	return failed
}

// contentChecksum decodes and hashes the files of one checkpoint, one at a time. It holds decodeMu, which bounds
// the memory for decoding, except while it fetches a file.
func contentChecksum(ctx context.Context, request *inventory.ChecksumRequest, reader *batchReader) (string, error) {
	decodeMu.Lock()
	defer decodeMu.Unlock()
	return request.Compute(func(file inventory.File) ([]byte, error) {
		decodeMu.Unlock() // the previous file is hashed; do not hold the lock during a request
		stored, err := reader.read(ctx, file)
		decodeMu.Lock()
		if err != nil {
			return nil, err
		}
		return checkpoint.DecodeContent(stored.text, stored.compressed, nil)
	})
}
