package store

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Consecutive outputs of a fleet are nearly equal, so their content is stored as differences:
//   - A version is the encoded content of one record.
//   - A frame is the compressed difference between a version and the previous one.
//   - A group is a series of concatenated frames. Its first frame holds a whole version.
//   - A chunk is a Secret with a part of a group: content-GROUP-0, content-GROUP-1 and so on.
//
// A record names its group and the index of its frame. Reading its content applies all frames up to that index.

const (
	// groupVersions and groupBytes are the limits at which a new group begins. They bound the cost of reading one
	// version, and the amount that is pruned at once.
	groupVersions = 100
	groupBytes    = 8 << 20
	// chunkBytes keeps a Secret below the limit of 1 MiB.
	chunkBytes = 768 << 10
	// rewriteBytes is the size up to which frames are appended to an existing Secret. Each append rewrites all of it.
	rewriteBytes = 32 << 10
	// maxFrameBytes is the compressed size above which content is not recorded.
	maxFrameBytes = 8 << 20
	// maxChunks is the maximum number of Secrets in a group.
	maxChunks = groupVersions + (groupBytes+maxFrameBytes)/chunkBytes
)

// ErrNoContent means that a record never had content, or that it was pruned or purged.
var ErrNoContent = errors.New("the record has no content")

var errContentPruned = fmt.Errorf("%w: it was pruned to keep the log within its limits", ErrNoContent)

// chunk describes one of the Secrets whose data, concatenated, forms a group.
type chunk struct {
	version secretVersion
	group   string
	bytes   int64
	created time.Time
}

func chunkName(group string, n int) string { return fmt.Sprintf("%s-%s-%d", partContent, group, n) }

func chunkOf(m *metav1.ObjectMeta) chunk {
	group, _, _ := strings.Cut(strings.TrimPrefix(m.Name, partContent+"-"), "-")
	size, err := strconv.ParseInt(m.Annotations[annotationBytes], 10, 64)
	if err != nil || size < 0 || size > chunkBytes {
		size = chunkBytes
	}
	return chunk{version: versionOf(m), group: group, bytes: size, created: m.CreationTimestamp.Time}
}

// group is the state of a group that is being written. Its ID is random, and only the process that began it adds to it,
// so writers never compete for content.
type group struct {
	id       string
	versions map[versionKey]*views.RecordedContent
	bytes    int
	chunks   []secretVersion
	// tail is the data of the last chunk, and newest is the last version.
	tail, newest []byte
}

// versionKey identifies the content of a record by the time of its change and the checksum of its output.
type versionKey struct {
	unixMicro int64
	checksum  string
}

// intact reports whether the group's Secrets are as this process wrote them.
func (g *group) intact(stored map[string]chunk) bool {
	for n, r := range g.chunks {
		if stored[chunkName(g.id, n)].version != r {
			return false
		}
	}
	return true
}

// attachContent stores content, and sets the change's Content or NoContent.
func (s *Store) attachContent(ctx context.Context, f record.Fleet, change *views.Change, content *record.Content) error {
	// A retry reuses the content of its first attempt, so that a long failure does not fill the namespace.
	g := s.groups[f]
	key := versionKey{change.Time.UnixMicro(), content.Checksum}
	if g != nil && g.versions[key] != nil {
		change.Content = g.versions[key]
		return nil
	}

	isFull := g != nil && (len(g.versions) == groupVersions || g.bytes >= groupBytes)
	if g == nil || isFull {
		g = &group{id: strings.ToLower(rand.Text()[:16]), versions: map[versionKey]*views.RecordedContent{}}
	}

	var salt [16]byte
	rand.Read(salt[:])
	version := content.Encode(salt)
	frame := record.Compress(g.newest, version)
	change.Content = nil
	if len(version) > record.MaxContentBytes || len(frame) > maxFrameBytes {
		change.NoContent = "the content is too large for the log"
		return nil
	}
	if err := s.writeFrame(ctx, f, g, frame); err != nil {
		delete(s.groups, f) // it may end in a partial frame
		refused := apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) ||
			apierrors.IsRequestEntityTooLargeError(err)
		if !refused {
			return err
		}

		change.NoContent = "a quota or a policy of the log's namespace refused the content"
		return nil
	}

	change.Content = &views.RecordedContent{
		Checksum: content.Checksum,
		Digest:   record.Digest(version),
		Group:    g.id,
		Index:    int32(len(g.versions)),
	}
	g.versions[key] = change.Content
	g.bytes += len(frame)
	g.newest = version
	s.groups[f] = g
	return nil
}

// writeFrame appends a frame to the group's last chunk if that stays small, and otherwise stores it in new chunks.
func (s *Store) writeFrame(ctx context.Context, f record.Fleet, g *group, frame []byte) error {
	for data := range slices.Chunk(frame, chunkBytes) {
		if len(g.chunks) == 0 || len(g.tail)+len(data) > rewriteBytes {
			g.chunks = append(g.chunks, secretVersion{})
			g.tail = nil
		}

		g.tail = append(g.tail, data...)
		n := len(g.chunks) - 1
		written, err := write(ctx, s.opts.Secrets, newSecret(chunkName(g.id, n), g.chunks[n], f, partContent, g.tail))
		if err != nil {
			return err
		}

		g.chunks[n] = versionOf(written)
		s.mu.Lock()
		s.chunks[written.Name] = chunkOf(&written.ObjectMeta)
		s.mu.Unlock()
	}
	return nil
}

// Content reads the encoded content of a record from the cluster. It returns ErrNoContent if there is
// none, and record.ErrContentModified if the stored content is not what the record signs.
func (s *Store) Content(ctx context.Context, r *views.ChangeRecord) ([]byte, error) {
	frames, err := s.Frames(ctx, r)
	if err != nil {
		return nil, err
	}

	version, err := record.Extract(frames, int(r.Status.Content.Index))
	if err == nil && record.Digest(version) == r.Status.Content.Digest {
		return version, nil
	}
	if s.isContentPruned(r) { // only some of its chunks are deleted yet
		return nil, errContentPruned
	}
	return nil, record.ErrContentModified
}

// Frames reads the group of a record's content, up to its own frame. It does not verify the frames. It returns
// ErrNoContent if the group does not exist.
func (s *Store) Frames(ctx context.Context, r *views.ChangeRecord) ([]byte, error) {
	ref := r.Status.Content
	if ref == nil {
		return nil, fmt.Errorf("%w: %s", ErrNoContent, cmp.Or(r.Status.NoContent, "none was recorded"))
	}

	var data []byte
	for n := 0; len(data) < groupBytes+maxFrameBytes && n < maxChunks; n++ {
		secret, err := s.opts.Secrets.Get(ctx, chunkName(ref.Group, n), metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("reading the record's content: %w", err)
		}

		data = append(data, secret.Data[partContent]...)
	}

	switch {
	case len(data) > 0:
		return record.CutAfter(data, int(ref.Index)), nil
	case s.isContentPruned(r):
		return nil, errContentPruned
	}
	return nil, fmt.Errorf("%w: it was purged from the log's namespace", ErrNoContent)
}

func (s *Store) isContentPruned(r *views.ChangeRecord) bool {
	return r.Status.Link.Sequence <= s.chain(chainID{record.FleetOf(r), r.Status.Link.Chain}).cut().Content
}
