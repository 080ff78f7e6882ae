package logrelay

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"
)

// openingTime is how long a file counts as used after it is claimed. A new file is visible a moment before it has a writer.
const openingTime = 2 * time.Second

// ringFile is the file of one worker's ring. It has no name, so it is freed once the worker and the relay have closed it.
type ringFile struct {
	file      *os.File
	claimedAt time.Time
	// memory and ring are nil until HAProxy has initialized the file.
	memory []byte
	ring   *ring
}

// claim takes the file at path, so that the next worker creates a new one. It returns nil if there is none.
func claim(path string) (*ringFile, error) {
	// A starting worker renames files too, so only a private name refers to the same file throughout.
	private := path + ".claimed"
	if err := os.Rename(path, private); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}

	defer os.Remove(private)
	file, err := os.Open(private)
	if err != nil {
		return nil, err
	}
	return &ringFile{file: file, claimedAt: time.Now()}, nil
}

// isAbandoned reports whether the ring's worker has exited.
func (f *ringFile) isAbandoned() bool {
	return time.Since(f.claimedAt) > openingTime && !hasWriter(f.file)
}

// read is like ring.read. It returns nothing while HAProxy initializes the file.
func (f *ringFile) read(buffer []byte, limit int) (lines []byte, err error) {
	// A panic would end the container. For example, reading a file that somebody has truncated causes a fault.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("reading the ring: %v", cause)
		}
	}()

	if f.ring == nil {
		if err := f.open(); errors.Is(err, errNotInitialized) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
	}
	return f.ring.read(buffer, limit)
}

func (f *ringFile) open() error {
	info, err := f.file.Stat()
	if err != nil {
		return err
	}
	if info.Size() == 0 {
		return errNotInitialized
	}

	if f.memory == nil {
		f.memory, err = unix.Mmap(int(f.file.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
		if err != nil {
			return fmt.Errorf("mapping the ring: %w", err)
		}

		allocate(f.memory)
	}

	f.ring, err = newRing(f.memory)
	return err
}

func (f *ringFile) close() {
	if f.memory != nil {
		_ = unix.Munmap(f.memory) // fails only for an invalid address
	}
	_ = f.file.Close() // Nothing was written.
}

// checkWriterDetection returns an error unless hasWriter works for the files in dir.
func checkWriterDetection(dir string) error {
	writable, err := os.CreateTemp(dir, "probe")
	if err != nil {
		return err
	}

	// Like HAProxy, keep only a mapping.
	defer os.Remove(writable.Name())
	memory, err := unix.Mmap(int(writable.Fd()), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err := errors.Join(err, writable.Close()); err != nil {
		return err
	}

	file, err := os.Open(writable.Name())
	if err != nil {
		return err
	}

	defer file.Close()
	seesWriter := hasWriter(file)
	if err := unix.Munmap(memory); err != nil {
		return err
	}
	if !seesWriter || hasWriter(file) {
		return fmt.Errorf("the file system of %s does not support leases", dir)
	}
	return nil
}
