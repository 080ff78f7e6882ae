package inputstore

import (
	"cmp"
	"hash/crc32"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// The watched objects may not fit into one Secret, and one edit should not rewrite them all. They are stored in pieces:
//
//  1. Each object becomes an entry, such as
//     {"resource":"ingresses","namespace":"shop","name":"web","kind":"Ingress","uid":"...","hash":"...","object":{...}}.
//  2. The hash of its namespace assigns the entry to a bucket. A large bucket is divided into shards.
//  3. Each bucket or shard becomes a piece, the content of one Secret. An unchanged piece is reused.
//  4. If a piece is too large, newPiece drops content from its largest namespace.
//
// An entry describes the revision in use, which is the one that was rendered. While a change is held, the cluster has
// another revision, so a new leader can get the content only from here.

const (
	// buckets is the number of groups among which namespaces are divided. With shards, it bounds the Secrets and the index.
	buckets = 32
	// A bucket with more than maxBucketEntries is divided into shards by object name, so that a change in a large
	// namespace does not rewrite all of its objects.
	maxBucketEntries = 1024
	shards           = 16
	// maxPieceBytes bounds the compressed size of a piece, and maxPieceJSONBytes the work to compress it.
	maxPieceBytes     = 512 << 10
	maxPieceJSONBytes = 16 << 20
)

// entry is the stored form of one input. A piece is a sorted list of them.
type entry struct {
	Resource  string `json:"resource"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
	// Kind, UID and Hash describe the revision in use, if there is one. Object is its content, if that is stored.
	Kind   string    `json:"kind,omitempty"`
	UID    types.UID `json:"uid,omitempty"`
	Hash   string    `json:"hash,omitempty"`
	Object rawJSON   `json:"object,omitempty"`
	// Held and HeldHash describe a held change: the reason, and the hash of the revision that failed. See queue.Held.
	Held     string `json:"held,omitempty"`
	HeldHash string `json:"heldHash,omitempty"`
}

func (e *entry) key() queue.Key {
	return queue.Key{Resource: e.Resource, Namespace: e.Namespace, Name: e.Name}
}

// rawJSON is like json.RawMessage, but comparable.
type rawJSON string

func (r rawJSON) MarshalJSON() ([]byte, error) { return []byte(r), nil }

func (r *rawJSON) UnmarshalJSON(raw []byte) error {
	*r = rawJSON(raw)
	return nil
}

// piece is the encoded form of one bucket, or of one of its shards. It is immutable.
type piece struct {
	entries []*entry
	// members holds the same pointers as entries, so that knownPiece can recognize an unchanged piece without sorting.
	members sets.Set[*entry]
	// part is the content of the Secret. Unlike entries, it lacks whatever newPiece had to drop.
	part
	// heldWithoutContent are the inputs with a held change whose revision in use did not fit, so only its hash is stored.
	// parts.addInputs reports them and omittedNamespaces as problems.
	heldWithoutContent []queue.Key
	// omittedNamespaces are the namespaces of which not even the hashes fit. Each is stored as one marker entry
	// (queue.UnlistedResource), from which a new leader assumes that the namespace's objects are served in an unknown revision.
	omittedNamespaces []string
}

// watchedObject identifies a revision under one of the names by which the template watches it.
type watchedObject struct {
	resource string
	object   *queue.Object
}

// encoding is one set of objects with their held changes, and its pieces. It is immutable.
type encoding struct {
	objects render.Snapshot
	held    []queue.Held
	entries map[watchedObject]*entry
	pieces  []*piece
}

// encoder encodes only what differs from the encodings that it knows.
type encoder struct {
	known  []*encoding
	hashes queue.Hashes
	// refusesLarge makes encode return nil instead of a new piece that may not fit, and so be compressed repeatedly.
	refusesLarge bool
}

// encode adds its result to c.known. It leaves out HTTP resources, which are stored separately if they may be retained.
func (c *encoder) encode(objects render.Snapshot, held []queue.Held) *encoding {
	size := 0
	for _, known := range c.known {
		if sameObjects(known.objects, objects) && sameHeld(known.held, held) {
			return known
		}
		size = max(size, len(known.entries))
	}

	e := &encoding{objects: maps.Clone(objects), held: slices.Clone(held), entries: make(map[watchedObject]*entry, size)}
	for _, bucket := range c.entriesByBucket(e) {
		for _, entries := range shard(bucket) {
			if len(entries) == 0 {
				continue
			}

			p := c.knownPiece(entries)
			if p == nil && c.refusesLarge && contentBytes(entries) > maxPieceBytes {
				return nil
			}
			if p == nil {
				p = newPiece(entries)
			}
			e.pieces = append(e.pieces, p)
		}
	}

	c.known = append(c.known, e)
	return e
}

// entriesByBucket returns an entry for each object, which also records its held change. A held change without an
// object, such as a held creation, gets an entry of its own. It fills in.entries.
func (c *encoder) entriesByBucket(in *encoding) [buckets][]*entry {
	var byBucket [buckets][]*entry
	add := func(e *entry) {
		at := crc32.ChecksumIEEE([]byte(e.Namespace)) % buckets
		byBucket[at] = append(byBucket[at], e)
	}
	unmatched := make(map[queue.Key]queue.Held, len(in.held))
	for _, h := range in.held {
		unmatched[h.Key] = h
	}

	for resource, kind := range in.objects {
		if resource == render.DocumentResource {
			continue
		}

		for _, o := range kind.Objects {
			key := watchedObject{resource, o}
			e := c.entryOf(key)
			in.entries[key] = e
			if h, isHeld := unmatched[e.key()]; isHeld {
				delete(unmatched, h.Key)
				e = withHold(*e, h)
				// If the hold keeps o in use, store its content even if entryOf omitted it, because a new leader cannot
				// get this revision from the cluster. A deleted Secret must not stay in use, so its hold keeps nothing.
				holdKeepsRevision := h.Old == o
				if holdKeepsRevision && e.Object == "" {
					e.Object = rawJSON(encode(render.Content(o)))
				}
			}

			add(e)
		}
	}

	for key, h := range unmatched {
		add(withHold(entry{Resource: key.Resource, Namespace: key.Namespace, Name: key.Name}, h))
	}
	return byBucket
}

// shard returns the entries of each piece of a bucket. Objects with the same name share a piece.
func shard(bucket []*entry) [][]*entry {
	if len(bucket) <= maxBucketEntries {
		return [][]*entry{bucket}
	}

	byShard := make([][]*entry, shards)
	for _, e := range bucket {
		at := crc32.ChecksumIEEE([]byte(e.Name)) % shards
		byShard[at] = append(byShard[at], e)
	}

	// newPiece applies the size limits to each piece separately. Leave an oversized bucket in one piece, so that it is cut
	// down to those limits. As shards, it could store that much in each of them.
	if contentBytes(bucket) > maxPieceJSONBytes {
		return [][]*entry{bucket}
	}
	return byShard
}

func contentBytes(entries []*entry) (size int) {
	for _, e := range entries {
		size += len(e.Object)
	}
	return size
}

func withHold(e entry, h queue.Held) *entry {
	e.Held = h.Reason
	e.HeldHash = h.Hash
	return &e
}

// entryOf returns the entry for a revision, from the cache if possible.
func (c *encoder) entryOf(key watchedObject) *entry {
	for _, known := range c.known {
		if e := known.entries[key]; e != nil {
			return e
		}
	}

	o := key.object
	e := &entry{Resource: key.resource, Namespace: o.GetNamespace(), Name: o.GetName(), Kind: o.GetKind(), UID: o.GetUID()}
	if storesContent(e, o) {
		content, hash := queue.EncodeContent(o)
		e.Object = rawJSON(content)
		e.Hash = hash
	} else {
		e.Hash = c.hashes.ContentHash(o)
	}
	return e
}

// storesContent reports whether the entry e gets the content of its object o. Otherwise it gets only a hash.
func storesContent(e *entry, o *queue.Object) bool {
	switch {
	case e.Resource == model.ConfigMapWatchName:
		// The ConfigMap with a CA remains an input while its policy is held for being too large. Its content would be
		// stored although the size limit has refused it. A ConfigMap with headers can have credentials.
		return false
	case build.IsEndpointChange(render.ObjectChange{New: o}):
		return false // endpoints change too often to be worth storing
	case queue.IsStub(o):
		return false // a stub stands in for a revision of which only the hash is known, so it has no content
	}
	return e.Kind != "Secret" // its content is confidential
}

// knownPiece returns a piece with the same pointers or with equal values. Otherwise it sorts entries and returns nil.
func (c *encoder) knownPiece(entries []*entry) *piece {
	var known []*piece
	for _, e := range c.known {
		known = append(known, e.pieces...)
	}

	// Most buckets are unchanged, and need no sorting.
	at := slices.IndexFunc(known, func(p *piece) bool { return len(p.entries) == len(entries) && p.members.HasAll(entries...) })
	if at < 0 {
		slices.SortFunc(entries, func(a, b *entry) int { return a.key().Compare(b.key()) })
		at = slices.IndexFunc(known, func(p *piece) bool {
			return slices.EqualFunc(p.entries, entries, func(a, b *entry) bool { return a == b || *a == *b })
		})
	}

	if at < 0 {
		return nil
	}
	return known[at]
}

// newPiece encodes sorted entries. While the result is too large, the largest namespace loses half of its content or,
// if it has only hashes left, its entries.
//
// If nothing more can be dropped, the piece is returned although it is too large. Should it exceed even the size of a
// Secret, newSecret refuses it, and parts.storedRefs then omits the index of the objects from the intent.
func newPiece(entries []*entry) *piece {
	p := &piece{entries: entries, members: sets.New(entries...)}
	stored := make([]entry, len(entries))
	for i, e := range entries {
		stored[i] = *e
	}

	for {
		p.part = newPart("the objects", encode(stored))
		if fits(p.part) {
			return p
		}

		byCompressedSize := p.size <= maxPieceJSONBytes // compare the size whose limit is exceeded
		namespace := largestNamespace(stored, byCompressedSize)
		if p.halveContent(stored, namespace) {
			continue
		}

		isClusterScoped := namespace == "" // such objects affect all namespaces, so their entries are never dropped
		hasOnlyMarker := slices.Contains(p.omittedNamespaces, namespace)
		if isClusterScoped || hasOnlyMarker {
			return p
		}

		stored = slices.DeleteFunc(stored, func(e entry) bool { return e.Namespace == namespace })
		stored = append(stored, entry{Resource: queue.UnlistedResource, Namespace: namespace, Hash: queue.UnknownHash})
		p.omittedNamespaces = append(p.omittedNamespaces, namespace)
	}
}

// fits reports whether a piece is within the limits. It compresses even a small one, which then takes far less memory.
func fits(p part) bool {
	if p.size > maxPieceJSONBytes {
		return false
	}
	return min(p.size, len(p.compressed())) <= maxPieceBytes
}

// largestNamespace returns the namespace whose entries take the most bytes, before or after compression.
func largestNamespace(stored []entry, compressed bool) (largest string) {
	byNamespace := map[string][]entry{}
	for _, e := range stored {
		byNamespace[e.Namespace] = append(byNamespace[e.Namespace], e)
	}

	if len(byNamespace) == 1 {
		return stored[0].Namespace
	}

	most := 0
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		content := encode(byNamespace[namespace])
		if compressed {
			content = compress(content)
		}
		if len(content) > most {
			most = len(content)
			largest = namespace
		}
	}
	return largest
}

// halveContent reduces the largest objects of a namespace to hashes. Those with a held change go last, because the
// cluster no longer has them. It returns false if the namespace has only hashes.
func (p *piece) halveContent(stored []entry, namespace string) bool {
	var withContent []*entry
	total := 0
	for i, e := range stored {
		if e.Namespace == namespace && e.Object != "" {
			withContent = append(withContent, &stored[i])
			total += len(e.Object)
		}
	}

	// Held is empty without a held change, so those entries sort first. Then drop content until half of it is gone.
	slices.SortStableFunc(withContent, func(a, b *entry) int { return cmp.Or(cmp.Compare(a.Held, b.Held), len(b.Object)-len(a.Object)) })
	freed := 0
	for _, e := range withContent {
		if 2*freed >= total {
			break
		}

		freed += len(e.Object)
		e.Object = ""
		if e.Held != "" {
			p.heldWithoutContent = append(p.heldWithoutContent, e.key())
		}
	}
	return total > 0
}
