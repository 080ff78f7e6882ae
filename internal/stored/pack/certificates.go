package pack

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

const (
	// MaxBytes is the size limit of a pack, which is half that of a Secret. A larger file is stored by itself.
	MaxBytes = 512 << 10
	// Buckets is the number of groups into which certificates are divided.
	Buckets = 64

	// packPrefix starts the path of a pack. Templates can declare files only in directories.
	packPrefix = "holdfast-pack-"
	// maxHeaderBytes is the length of the line that precedes a file in a pack, without the path.
	maxHeaderBytes = len("524288 \n")
)

// IsPack reports whether a path belongs to a pack.
func IsPack(path string) bool { return strings.HasPrefix(path, packPrefix) }

// BucketPrefix returns the path prefix of the packs that may contain the given certificate, such as "holdfast-pack-07-".
func BucketPrefix(certificatePath string) string {
	return fmt.Sprintf("%s%02d-", packPrefix, bucketOf(certificatePath))
}

func bucketOf(path string) uint64 { return xxhash.Sum64String(path) % Buckets }

// isPackable reports whether a file goes into a pack. It must have a private key, which keeps readers of the pack's
// seal from guessing the content. A pack stores only the path, so the rest of the descriptor must follow from that.
func isPackable(a *checkpoint.Artifact) bool {
	if a.Descriptor != checkpoint.NewArtifact(checkpoint.Certificate, a.Path, nil).Descriptor || !isValidPath(a.Path) {
		return false
	}
	return entryBytes(a) <= MaxBytes && bytes.Contains(a.Content, []byte("PRIVATE KEY-----"))
}

func isValidPath(path string) bool {
	return path != "" && len(path) <= plan.MaxPathBytes && !strings.ContainsFunc(path, isSpaceOrUnprintable)
}

func isSpaceOrUnprintable(r rune) bool { return r <= ' ' || r > '~' }

// entryBytes returns an upper bound for the size of a file in a pack.
func entryBytes(a *checkpoint.Artifact) int { return maxHeaderBytes + len(a.Path) + len(a.Content) }

// encodePacks returns the packs of packable certificates. It reuses the packs in known that have not changed.
func encodePacks(certificates []*checkpoint.Artifact, known map[string]checkpoint.Artifact) []checkpoint.Artifact {
	var buckets [Buckets][]*checkpoint.Artifact
	for _, a := range certificates {
		i := bucketOf(a.Path)
		buckets[i] = append(buckets[i], a)
	}

	var packs []checkpoint.Artifact
	var content []byte
	for bucket, files := range buckets {
		slices.SortFunc(files, func(a, b *checkpoint.Artifact) int { return strings.Compare(a.Path, b.Path) })
		for part := 0; len(files) > 0; part++ {
			content, files = fillPack(content[:0], files)
			path := fmt.Sprintf("%s%02d-%d", packPrefix, bucket, part)
			pack := known[path]
			if !bytes.Equal(pack.Content, content) {
				pack = checkpoint.NewArtifact(checkpoint.SecretFile, path, bytes.Clone(content))
				pack.Seal = checkpoint.SaltedSeal(content)
			}

			packs = append(packs, pack)
		}
	}
	return packs
}

// fillPack appends files to a pack until it is full, and returns the remaining files. Each file is a line with its
// size and path, followed by its content.
func fillPack(pack []byte, files []*checkpoint.Artifact) (filled []byte, remaining []*checkpoint.Artifact) {
	for i, a := range files {
		if len(pack)+entryBytes(a) > MaxBytes {
			return pack, files[i:]
		}

		pack = strconv.AppendInt(pack, int64(len(a.Content)), 10)
		pack = append(pack, ' ')
		pack = append(pack, a.Path...)
		pack = append(pack, '\n')
		pack = append(pack, a.Content...)
	}
	return pack, nil
}

// Certificates decodes an untrusted pack of at most MaxBytes. The files are sorted by path, and share the pack's memory.
// They contain private keys. An error never quotes the pack.
func Certificates(pack []byte) ([]checkpoint.Artifact, error) {
	if len(pack) > MaxBytes {
		return nil, fmt.Errorf("the pack has more than %d bytes", MaxBytes)
	}

	var files []checkpoint.Artifact
	lastPath := ""
	for len(pack) > 0 {
		file, rest, err := cutFile(pack)
		if err != nil {
			return nil, fmt.Errorf("file %d of the pack: %w", len(files)+1, err)
		}
		if file.Path <= lastPath {
			return nil, errors.New("the files of the pack are not sorted by path")
		}
		if len(files) == checkpoint.MaxFiles {
			return nil, fmt.Errorf("the pack has more than %d files", checkpoint.MaxFiles)
		}

		files = append(files, file)
		lastPath = file.Path
		pack = rest
	}
	return files, nil
}

func cutFile(pack []byte) (file checkpoint.Artifact, rest []byte, err error) {
	header, rest, _ := bytes.Cut(pack, []byte("\n"))
	sizeText, path, _ := strings.Cut(string(header), " ")
	size, err := strconv.Atoi(sizeText)
	if err != nil || strconv.Itoa(size) != sizeText || !isValidPath(path) {
		return file, nil, errors.New("expected a line with a size and a path")
	}
	if size <= 0 || size > len(rest) {
		return file, nil, errors.New("the size is out of range")
	}
	return checkpoint.NewArtifact(checkpoint.Certificate, path, rest[:size:size]), rest[size:], nil
}
