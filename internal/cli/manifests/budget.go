package manifests

import (
	"errors"
	"fmt"
	"io"
)

// ErrTooLarge is wrapped by errors that name the limit that was exceeded.
var ErrTooLarge = errors.New("input is too large")

// Budget limits the memory and the work that one command spends on its input. All paths and
// nested archives share it, because nesting would multiply a limit that applies to each archive.
type Budget struct {
	// Objects and ObjectBytes count the relevant objects, which are held in memory.
	Objects, ObjectBytes Allowance
	// ArchiveBytes counts the names and contents of archive members that are held in memory.
	ArchiveBytes Allowance
	// UnpackedBytes counts the output of gzip and of tar, including the parts that are skipped.
	UnpackedBytes Allowance
	// Containers counts archives and exports, and Entries counts archive members, documents and
	// list items. Each takes time even if it is empty.
	Containers, Entries Allowance
	// YAMLValues counts the values of YAML documents, which are slow to parse. AliasBytes counts what their aliases copy.
	YAMLValues, AliasBytes Allowance
	// ManifestValues counts the values of untyped objects, which take many times their size in memory.
	ManifestValues Allowance
}

// NewBudget returns limits that leave room for the backup of a large cluster.
func NewBudget() Budget {
	return Budget{
		Objects:        Allowance{Limit: 200_000, Unit: "objects"},
		ObjectBytes:    Allowance{Limit: 1 << 30, Unit: "bytes of objects"},
		ArchiveBytes:   Allowance{Limit: maxDocument, Unit: "bytes in archives"},
		UnpackedBytes:  Allowance{Limit: 4 << 30, Unit: "bytes to unpack"},
		Containers:     Allowance{Limit: 1000, Unit: "archives and exports"},
		Entries:        Allowance{Limit: 2_000_000, Unit: "files, documents and list items"},
		YAMLValues:     Allowance{Limit: 16_000_000, Unit: "YAML values"},
		AliasBytes:     Allowance{Limit: 32 << 20, Unit: "bytes that YAML aliases copy"},
		ManifestValues: Allowance{Limit: 5_000_000, Unit: "values in manifests"},
	}
}

// Consume charges one relevant object of the given size.
func (b *Budget) Consume(size int) error {
	return errors.Join(b.Objects.Charge(1), b.ObjectBytes.Charge(int64(size)))
}

// Allowance is one limit of a budget.
type Allowance struct {
	Limit, used int64
	Unit        string
}

// Charge returns ErrTooLarge if n exceeds the remaining allowance.
func (a *Allowance) Charge(n int64) error {
	if n > a.Limit-a.used {
		return fmt.Errorf("%w: more than %d %s", ErrTooLarge, a.Limit, a.Unit)
	}
	a.used += n
	return nil
}

// chargedReader charges the bytes that it reads to an allowance.
type chargedReader struct {
	io.Reader
	allowance *Allowance
}

func (r chargedReader) Read(p []byte) (int, error) {
	count, err := r.Reader.Read(p)
	if exceeded := r.allowance.Charge(int64(count)); exceeded != nil {
		r.allowance.used = r.allowance.Limit // further reads must fail even if the caller ignores the error
		return 0, exceeded
	}
	return count, err
}
