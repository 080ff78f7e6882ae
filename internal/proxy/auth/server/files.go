package server

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
)

// findInFiles calls find with the directory of HAProxy's current files. If that returns fs.ErrNotExist, it tries the files
// of the next and the previous output.
//
// HAProxy and its files do not change in one step. For example, a map names a new password file before that is current,
// and during a reload the old worker still names the old one.
func findInFiles[T any](current string, find func(dir string) (T, error)) (T, error) {
	found, err := find(current)
	if !errors.Is(err, fs.ErrNotExist) {
		return found, err
	}

	// The next output may become current during the search.
	for _, dir := range append(filestore.Layout{Dir: filepath.Dir(current)}.AdjacentFiles(), current) {
		found, err = find(dir)
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return found, err
}
