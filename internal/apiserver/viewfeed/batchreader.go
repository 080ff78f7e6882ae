package viewfeed

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// A content checksum needs the bytes of all files of a checkpoint, which the inventory does not keep. One GET request for
// each of thousands of files is slow, so a batch of checkpoints first lists the kinds for which that is cheaper.

const (
	// maxBatchBytes limits the file content that one batch holds. It has room for the largest
	// number of certificates that a checkpoint can have, at 6 KiB each.
	maxBatchBytes = 24 << 20
	// maxPageBytes and maxPageItems limit one page of a list.
	maxPageBytes, maxPageItems = 4 << 20, 500
	// maxGets is the number of files of one kind up to which GET requests are always used.
	maxGets = 8
	// itemsPerGet is about how many list items cost as much as one GET request. It prevents listing
	// the files of a thousand checkpoints in order to verify a single new one.
	itemsPerGet = 20
)

// fileList is a paged list request, and the names of the objects that are needed from it.
type fileList struct {
	kind    string
	options metav1.ListOptions
	wanted  sets.Set[string]
}

// planLists returns a list request for each kind whose files are cheaper to list than to get.
func planLists(stored *inventory.Namespace, files []inventory.File) []fileList {
	var lists []fileList
	for _, resource := range inventory.Resources {
		if list, cheaper := planList(stored, resource, files); cheaper {
			lists = append(lists, list)
		}
	}
	return lists
}

// planList returns the list request for the files of one kind, or false if GET requests are cheaper.
func planList(stored *inventory.Namespace, resource inventory.Resource, files []inventory.File) (fileList, bool) {
	// If all wanted files have the retained-for label, select by it. That excludes the files of
	// ordinary outputs, which would double the size of the list.
	wanted := sets.Set[string]{}
	onlyRetained := true
	for _, file := range files {
		if file.Kind == resource.Kind && stored.IsListed(file) {
			wanted.Insert(file.Name)
			onlyRetained = onlyRetained && stored.IsRetained(file)
		}
	}

	if wanted.Len() <= maxGets {
		return fileList{}, false
	}

	var sizes []int // of every object that the list would return, wanted or not
	for _, name := range stored.Names(resource.Kind) {
		if file := (inventory.File{Kind: resource.Kind, Name: name}); !onlyRetained || stored.IsRetained(file) {
			sizes = append(sizes, stored.StoredSize(file))
		}
	}

	limit := pageLimit(sizes)

	// Compare the costs in list items. A GET request never costs more than a whole page.
	costOfGets := wanted.Len() * min(limit, itemsPerGet)
	if costOfGets <= len(sizes) {
		return fileList{}, false
	}

	options := resource.AddSelectors("", metav1.ListOptions{Limit: int64(limit)})
	if onlyRetained {
		options.LabelSelector = strings.TrimPrefix(options.LabelSelector+","+v1alpha1.LabelRetainedFor, ",")
	}
	return fileList{resource.Kind, options, wanted}, true
}

// pageLimit returns how many objects fit into a page even if the largest ones share it. It sorts
// sizes in place.
func pageLimit(sizes []int) int {
	slices.Sort(sizes)
	count := 0
	total := 0
	for _, size := range slices.Backward(sizes) {
		if total += size; total > maxPageBytes {
			return min(max(count, 1), maxPageItems)
		}
		count++
	}
	return maxPageItems
}

// batchReader reads the files for one batch of checksums. It holds at most maxBatchBytes of them,
// and fetches each of the others when it is needed. It trusts nothing that it reads:
// inventory.ChecksumRequest compares every file with the digest from its stream.
type batchReader struct {
	feed      *Feed
	namespace string
	held      map[inventory.File]storedText
	heldBytes int
}

// read returns a file that the reader holds, or fetches it.
func (r *batchReader) read(ctx context.Context, file inventory.File) (storedText, error) {
	if stored, found := r.held[file]; found {
		return stored, nil
	}
	stored, err := r.feed.fetchStoredText(ctx, task{r.namespace, file})
	if err == nil {
		r.hold(file, stored) // other checkpoints of the batch may share the file
	}
	return stored, err
}

// hold keeps a file if there is room for it.
func (r *batchReader) hold(file inventory.File, stored storedText) {
	if r.heldBytes+len(stored.text) <= maxBatchBytes {
		r.held[file] = stored
		r.heldBytes += len(stored.text)
	}
}

// readLists runs the list requests and keeps the wanted files in memory. A failed list is only
// logged, because read fetches any file that is not in memory.
func (r *batchReader) readLists(ctx context.Context, lists []fileList) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for _, list := range lists {
		if err := r.feed.recordOutcome("list", r.readList(ctx, list)); err != nil {
			klog.FromContext(ctx).V(2).Info("Listing files failed, fetching them one by one", "kind", list.kind, "namespace", r.namespace,
				"err", err)
		}
	}
}

// readList reads pages until it has seen all wanted files.
func (r *batchReader) readList(ctx context.Context, list fileList) error {
	for list.wanted.Len() > 0 {
		page, err := r.feed.config.Client.List(ctx, list.kind, r.namespace, list.options)
		if err != nil {
			return err
		}

		err = meta.EachListItem(page, func(obj runtime.Object) error {
			if m, child := inventory.Child(obj); child != nil && list.wanted.Has(m.Name) {
				list.wanted.Delete(m.Name)
				r.hold(inventory.File{Kind: list.kind, Name: m.Name}, storedText{child.Text, child.Compressed})
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("reading list items: %w", err)
		}

		pageMeta, err := meta.ListAccessor(page)
		if err != nil {
			return fmt.Errorf("reading list metadata: %w", err)
		}

		list.options.Continue = pageMeta.GetContinue()
		if list.options.Continue == "" {
			break
		}
	}
	return nil
}
