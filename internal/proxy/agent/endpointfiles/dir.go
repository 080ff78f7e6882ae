// Package endpointfiles stores a pod's endpoint state, for holdfast-auth and for a restarted agent.
//
// Each Service port has its own file, so a change costs the same in a fleet of any size. Files are replaced atomically,
// but not synced: they must outlive the agent, and are out of date anyway after a crash of the node.
package endpointfiles

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
)

const (
	// holdfast-auth shares only the agent's group.
	dirMode  = 0o710
	fileMode = 0o640
	// maxFileBytes fits endpoints.MaxAddresses IPv6 addresses.
	maxFileBytes = 1 << 20

	temporaryName = "temporary"
	confirmedName = "confirmed"
)

// Dir is the path of the directory with the files. It may have one writer and any number of readers.
type Dir string

// In returns the Dir within the directory that the agent shares with HAProxy.
func In(agentDir string) Dir { return Dir(filepath.Join(agentDir, "endpoints")) }

func (d Dir) join(name string) string { return filepath.Join(string(d), name) }

func (d Dir) path(key endpoints.Key) string {
	return d.join(strings.Replace(key.String(), "/", "_", 1))
}

// Read returns the stored answer, which is Unknown if there is none.
func (d Dir) Read(key endpoints.Key) (endpoints.Answer, error) {
	return new(Cache).Read(d, key)
}

// Cache avoids decoding an unchanged file again. It compares the content, because a new file can have the inode, size
// and time of an earlier one. It keeps one answer for each key that was read, and is safe for concurrent use.
type Cache struct{ files sync.Map }

type decodedFile struct {
	content []byte
	answer  endpoints.Answer
}

// Read is like Dir.Read. The caller must not modify the answer.
func (c *Cache) Read(d Dir, key endpoints.Key) (endpoints.Answer, error) {
	file, err := os.Open(d.path(key))
	if errors.Is(err, fs.ErrNotExist) {
		return endpoints.Answer{}, nil
	}
	if err != nil {
		return endpoints.Answer{}, err
	}

	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, maxFileBytes))
	if err != nil {
		return endpoints.Answer{}, err
	}
	if last, found := c.files.Load(key); found && bytes.Equal(last.(decodedFile).content, content) {
		return last.(decodedFile).answer, nil
	}

	var answer endpoints.Answer
	if err := json.Unmarshal(content, &answer); err != nil {
		return endpoints.Answer{}, fmt.Errorf("decoding %s: %w", file.Name(), err)
	}

	c.files.Store(key, decodedFile{content, answer})
	return answer, nil
}

// Clear forgets all answers.
func (c *Cache) Clear() { c.files.Clear() }

// Load returns the answers that can be read, and the time of the last Confirm, which is zero if there was none.
func (d Dir) Load() (answers map[endpoints.Key]endpoints.Answer, confirmedAt time.Time) {
	answers = map[endpoints.Key]endpoints.Answer{}
	entries, _ := os.ReadDir(string(d)) // A new pod has no directory.
	for _, entry := range entries {
		var key endpoints.Key
		if key.UnmarshalText([]byte(strings.Replace(entry.Name(), "_", "/", 1))) != nil {
			continue
		}
		if answer, err := d.Read(key); err == nil {
			answers[key] = answer
		}
	}

	if info, err := os.Stat(d.join(confirmedName)); err == nil {
		confirmedAt = info.ModTime()
	}
	return answers, confirmedAt
}

// Write stores an answer, or removes the file for an Unknown one. If it fails, for example on a full disk, it also
// removes the file, because a stale address of an authentication server could admit anyone.
func (d Dir) Write(key endpoints.Key, answer endpoints.Answer) error {
	if answer.State == endpoints.Unknown {
		return os.RemoveAll(d.path(key))
	}

	content, err := json.Marshal(answer)
	if err == nil {
		err = d.write(temporaryName, content)
	}
	if err == nil {
		err = os.Rename(d.join(temporaryName), d.path(key))
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(d.path(key)))
	}
	return nil
}

// Confirm records when a sender last confirmed the answers.
func (d Dir) Confirm(at time.Time) error {
	if err := d.write(confirmedName, nil); err != nil {
		return err
	}
	return os.Chtimes(d.join(confirmedName), at, at)
}

func (d Dir) write(name string, content []byte) error {
	if err := os.MkdirAll(string(d), dirMode); err != nil {
		return err
	}
	return os.WriteFile(d.join(name), content, fileMode)
}
