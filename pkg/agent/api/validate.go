package api

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/holdfast-project/holdfast/pkg/plan"
)

// invalid names what breaks the contract by its JSON path.
func invalid(field, format string, args ...any) error {
	return fmt.Errorf("%s: "+format, append([]any{field}, args...)...)
}

// Validate checks everything about a manifest that needs no knowledge of a pod.
func (m *Manifest) Validate() error {
	switch {
	case m.IdentityVersion != IdentityVersion:
		return invalid("identity_version", "must be %d, is %d", IdentityVersion, m.IdentityVersion)
	case !IsDigest(m.PlanID):
		return invalid("plan_id", "must be 16 lower-case hex digits")
	case !IsProof(m.PlanProof):
		return invalid("plan_proof", "must be sha256: and 64 lower-case hex digits")
	case m.Token.LeaderEpoch == 0:
		return invalid("token.leader_epoch", "must not be zero")
	case (m.ExpectedPrevPlanID == "") != (m.ExpectedPrevPlanProof == ""):
		return invalid("expected_prev_plan_proof", "must be set exactly when expected_prev_plan_id is")
	case !slices.Contains([]Phase{"", PhaseBootstrap, PhaseConfigured, PhaseDisowned}, m.ExpectedPhase):
		return invalid("expected_phase", "is not a phase")
	case m.Mode != ModeAuto && m.Mode != ModeReload:
		return invalid("mode", "must be %s or %s", ModeAuto, ModeReload)
	case m.PlanSchemaVersion != PlanSchemaVersion:
		return invalid("plan_schema_version", "must be %d, is %d", PlanSchemaVersion, m.PlanSchemaVersion)
	}
	if err := validateFiles(m.Files); err != nil {
		return err
	}
	return m.validateOps()
}

func validateFiles(files []File) error {
	if len(files) > MaxFiles {
		return invalid("files", "%d files exceed the limit of %d", len(files), MaxFiles)
	}
	var total int64
	for i, f := range files {
		field := fmt.Sprintf("files[%d]", i)
		if err := ValidatePath(f.Path); err != nil {
			return invalid(field+".path", "%v", err)
		}
		switch {
		case !IsDigest(f.Digest):
			return invalid(field+".digest", "must be 16 lower-case hex digits")
		case !IsProof(f.Proof):
			return invalid(field+".proof", "must be sha256: and 64 lower-case hex digits")
		case f.Size < 0 || f.Size > MaxApplyBytes:
			return invalid(field+".size", "must be between 0 and %d", int64(MaxApplyBytes))
		case !slices.Contains([]string{plan.FileConfig, plan.FileMap, plan.FileCert, plan.FileCA, plan.FileCRTList, plan.FileGeneral}, f.Kind):
			return invalid(field+".kind", "%q is not a kind", f.Kind)
		case (f.Kind == plan.FileConfig) != (f.Path == ConfigPath):
			return invalid(field+".kind", "%s is the one file of kind %s", ConfigPath, plan.FileConfig)
		}
		total += f.Size
	}
	if total > MaxApplyBytes {
		return invalid("files", "%d bytes exceed the limit of %d", total, int64(MaxApplyBytes))
	}
	return validateTree(files)
}

// validateTree refuses lists that no directory can hold: two files of one name,
// names that a case-insensitive file system would merge, a file that is also
// the directory of another.
func validateTree(files []File) error {
	seen := make(map[string]string, len(files))
	for i, f := range files {
		folded := strings.ToLower(f.Path)
		if other, ok := seen[folded]; ok {
			if other == f.Path {
				return invalid(fmt.Sprintf("files[%d].path", i), "%q is listed twice", f.Path)
			}
			return invalid(fmt.Sprintf("files[%d].path", i), "%q and %q differ only in case", other, f.Path)
		}
		seen[folded] = f.Path
	}
	if _, ok := seen[ConfigPath]; !ok {
		return invalid("files", "%s is missing", ConfigPath)
	}
	dirs := make(map[string]string)
	for i, f := range files {
		for at, c := range f.Path {
			if c != '/' {
				continue
			}
			dir := f.Path[:at]
			folded := strings.ToLower(dir)
			if file, ok := seen[folded]; ok {
				return invalid(fmt.Sprintf("files[%d].path", i), "%q lies under %q, which is a file", f.Path, file)
			}
			if other, ok := dirs[folded]; ok && other != dir {
				return invalid(fmt.Sprintf("files[%d].path", i), "directories %q and %q differ only in case", other, dir)
			}
			dirs[folded] = dir
		}
	}
	return nil
}

// ValidatePath accepts the one spelling of a path inside a set's directory.
func ValidatePath(path string) error {
	switch {
	case path == "":
		return fmt.Errorf("must not be empty")
	case len(path) > MaxPathBytes:
		return fmt.Errorf("has %d bytes, the limit is %d", len(path), MaxPathBytes)
	case !utf8.ValidString(path):
		return fmt.Errorf("must be valid UTF-8")
	case path[0] == '/':
		return fmt.Errorf("%q must not be absolute", path)
	}
	if strings.ContainsFunc(path, func(r rune) bool { return r < 0x20 || r == 0x7f || r == '\\' }) {
		return fmt.Errorf("%q must hold no control character and no backslash", path)
	}
	if path == "." || !fs.ValidPath(path) {
		return fmt.Errorf("%q must hold no empty, \".\" or \"..\" element", path)
	}
	return nil
}

// IsDigest reports the form of a plan or file digest.
func IsDigest(s string) bool { return isHex(s, 16) }

// IsProof reports the form of a proof.
func IsProof(s string) bool {
	rest, ok := strings.CutPrefix(s, proofPrefix)
	return ok && isHex(rest, 64)
}

func isHex(s string, digits int) bool {
	return len(s) == digits && strings.Trim(s, "0123456789abcdef") == ""
}
