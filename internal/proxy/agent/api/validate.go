package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// fieldError returns a validation error that starts with the field's JSON path.
func fieldError(field, format string, args ...any) error {
	return fmt.Errorf("%s: "+format, append([]any{field}, args...)...)
}

// Validate checks everything about a manifest that does not depend on a pod's state. The error
// starts with the JSON path of the first invalid field.
func (m *Manifest) Validate() error {
	switch {
	case m.FileEdits != nil:
		return fieldError("file_edits", "must be expanded first")
	case m.IdentityVersion != IdentityVersion:
		return fieldError("identity_version", "must be %d, got %d", IdentityVersion, m.IdentityVersion)
	case !IsDigest(m.PlanID):
		return fieldError("plan_id", "must be 16 lower-case hex digits")
	case !IsProof(m.PlanProof):
		return fieldError("plan_proof", "must be sha256: followed by 64 lower-case hex digits")
	case m.Token.LeaderEpoch == 0:
		return fieldError("token.leader_epoch", "must not be zero")
	case (m.ExpectedPrevPlanID == "") != (m.ExpectedPrevPlanProof == ""):
		return fieldError("expected_prev_plan_proof", "must be set if and only if expected_prev_plan_id is set")
	case !slices.Contains([]Phase{"", PhaseBootstrap, PhaseConfigured, PhaseDisowned}, m.ExpectedPhase):
		return fieldError("expected_phase", "is not a valid phase")
	case m.Mode != ModeAuto && m.Mode != ModeReload:
		return fieldError("mode", "must be %s or %s", ModeAuto, ModeReload)
	case m.PlanSchemaVersion != PlanSchemaVersion:
		return fieldError("plan_schema_version", "must be %d, got %d", PlanSchemaVersion, m.PlanSchemaVersion)
	}

	if err := validateFiles(m.Files); err != nil {
		return err
	}
	if m.Canary != nil {
		if err := m.Canary.Validate(); err != nil {
			return err
		}
	}
	return m.ValidateOps()
}

func validateFiles(files []File) error {
	if len(files) > plan.LargeFiles {
		return fieldError("files", "%d files exceed the limit of %d", len(files), plan.LargeFiles)
	}

	var total int64
	for i, f := range files {
		total += f.Size
		field := func(name string) string { return fmt.Sprintf("files[%d].%s", i, name) }
		if err := plan.ValidatePath(f.Path); err != nil {
			return fieldError(field("path"), "%v", err)
		}

		switch {
		case !IsDigest(f.Digest):
			return fieldError(field("digest"), "must be 16 lower-case hex digits")
		case !IsProof(f.Proof):
			return fieldError(field("proof"), "must be sha256: followed by 64 lower-case hex digits")
		case f.Size < 0 || f.Size > plan.LargeApplyBytes:
			return fieldError(field("size"), "must be between 0 and %d", int64(plan.LargeApplyBytes))
		case !slices.Contains([]string{
			plan.FileConfig, plan.FileMap, plan.FileCert, plan.FileCA, plan.FileCRTList, plan.FileGeneral,
		}, f.Kind):
			return fieldError(field("kind"), "unknown file kind %q", f.Kind)
		case (f.Kind == plan.FileConfig) != (f.Path == ConfigPath):
			return fieldError(field("kind"), "%s, and no other file, must have kind %s", ConfigPath, plan.FileConfig)
		}
	}

	if total > plan.LargeApplyBytes {
		return fieldError("files", "%d bytes exceed the limit of %d", total, int64(plan.LargeApplyBytes))
	}
	return validateTree(files)
}

// validateTree rejects file lists that cannot be written to a directory: duplicate paths, paths
// that collide on a case-insensitive file system, and a path that is both a file and a directory.
func validateTree(files []File) error {
	filesByLowerPath := make(map[string]string, len(files))
	for i, f := range files {
		lowerPath := strings.ToLower(f.Path)
		if other, ok := filesByLowerPath[lowerPath]; ok {
			if other == f.Path {
				return fieldError(fmt.Sprintf("files[%d].path", i), "%q is listed twice", f.Path)
			}
			return fieldError(fmt.Sprintf("files[%d].path", i), "%q and %q differ only in case", other, f.Path)
		}

		filesByLowerPath[lowerPath] = f.Path
	}

	if _, ok := filesByLowerPath[ConfigPath]; !ok {
		return fieldError("files", "%s is missing", ConfigPath)
	}

	// Check every parent directory of every file. For maps/a/b.map, those are maps and maps/a.
	dirsByLowerPath := make(map[string]string)
	for i, f := range files {
		for at, c := range f.Path {
			if c != '/' {
				continue
			}

			dir := f.Path[:at]
			lowerPath := strings.ToLower(dir)
			if file, ok := filesByLowerPath[lowerPath]; ok {
				return fieldError(fmt.Sprintf("files[%d].path", i), "%q is inside %q, which is a file", f.Path, file)
			}
			if other, ok := dirsByLowerPath[lowerPath]; ok && other != dir {
				return fieldError(fmt.Sprintf("files[%d].path", i), "directories %q and %q differ only in case", other, dir)
			}

			dirsByLowerPath[lowerPath] = dir
		}
	}
	return nil
}

// IsDigest reports whether s has the format of a plan or file digest: 16 lower-case hex digits.
func IsDigest(s string) bool { return isHex(s, 16) }

// IsProof reports whether s has the format of a proof: "sha256:" and 64 lower-case hex digits.
func IsProof(s string) bool {
	rest, ok := strings.CutPrefix(s, proofPrefix)
	return ok && isHex(rest, 64)
}

func isHex(s string, digits int) bool {
	return len(s) == digits && strings.Trim(s, "0123456789abcdef") == ""
}
