package cli

import (
	"errors"
	"fmt"
	"io"
)

// errTooLarge is wrapped by errors that name the limit that was exceeded.
var errTooLarge = errors.New("input is too large")

// inputBudget limits the memory and the work that one command spends on its input. All paths and
// nested archives share it, because nesting would multiply a limit that applies to each archive.
type inputBudget struct {
	// objects and objectBytes count the relevant objects, which are held in memory.
	objects, objectBytes allowance
	// archiveBytes counts the names and contents of archive members that are held in memory.
	archiveBytes allowance
	// unpackedBytes counts the output of gzip and of tar, including the parts that are skipped.
	unpackedBytes allowance
	// containers counts archives and exports, and entries counts archive members, documents and
	// list items. Each takes time even if it is empty.
	containers, entries allowance
	// yamlIndicators approximates the number of YAML nodes, which are slow to parse.
	yamlIndicators allowance
}

// newInputBudget returns limits that leave room for the backup of a large cluster.
func newInputBudget() inputBudget {
	return inputBudget{
		objects:        allowance{limit: 200_000, unit: "objects"},
		objectBytes:    allowance{limit: 1 << 30, unit: "bytes of objects"},
		archiveBytes:   allowance{limit: maxDocument, unit: "bytes in archives"},
		unpackedBytes:  allowance{limit: 4 << 30, unit: "bytes to unpack"},
		containers:     allowance{limit: 1000, unit: "archives and exports"},
		entries:        allowance{limit: 2_000_000, unit: "files, documents and list items"},
		yamlIndicators: allowance{limit: 4 * maxYAMLIndicators, unit: "YAML lines and separators"},
	}
}

// consume charges one relevant object of the given size.
func (b *inputBudget) consume(size int) error {
	return errors.Join(b.objects.charge(1), b.objectBytes.charge(int64(size)))
}

// allowance is one limit of a budget.
type allowance struct {
	limit, used int64
	unit        string
}

// charge returns errTooLarge if n exceeds the remaining allowance.
func (a *allowance) charge(n int64) error {
	if n > a.limit-a.used {
		return fmt.Errorf("%w: more than %d %s", errTooLarge, a.limit, a.unit)
	}
	a.used += n
	return nil
}

// chargedReader charges the bytes that it reads to an allowance.
type chargedReader struct {
	io.Reader
	allowance *allowance
}

func (r chargedReader) Read(p []byte) (int, error) {
	count, err := r.Reader.Read(p)
	if exceeded := r.allowance.charge(int64(count)); exceeded != nil {
		r.allowance.used = r.allowance.limit // further reads must fail even if the caller ignores the error
		return 0, exceeded
	}
	return count, err
}
