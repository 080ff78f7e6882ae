package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// reasonNotServed means that the aggregated API does not serve a requested namespace.
const reasonNotServed checkpoint.Reason = "NotServed"

// omission describes what is missing from a command's output if the user cannot read one kind.
type omission struct{ kind, consequence, advice string }

const auditorGrantsIt = "The retained-auditor role grants it"

var (
	// storedOmissions covers the kinds that verification reads.
	storedOmissions = []omission{
		{v1alpha1.KindTemplateConfig, "templates and their status are not shown", auditorGrantsIt},
		{v1alpha1.KindMapFile, "maps were not verified", auditorGrantsIt},
		{v1alpha1.KindGeneralFile, "general files were not verified", auditorGrantsIt},
		{v1alpha1.KindCRTListFile, "crt-lists were not verified", auditorGrantsIt},
		{inventory.KindLease, "the intent and the leader are unknown", auditorGrantsIt},
		{
			v1alpha1.KindSecret, "certificates, and the checksums that cover them, were not verified",
			"Secrets hold private keys, so no Holdfast role for people grants it. The API server's verdict, which the list command shows, covers them",
		},
	}
	// statusOmissions covers the kinds that matter only to the status and the HTML report.
	statusOmissions = []omission{
		{inventory.KindPod, "proxy pods are known only from the leader's report", "A Role that allows only listing pods in the fleet's namespace is enough"},
		{inventory.KindEvent, "Kubernetes Events are not shown", auditorGrantsIt},
	}
)

// isUnreadable reports whether objects of a kind are missing from the input for lack of permission.
func (in *Input) isUnreadable(kind string) bool {
	if !resourceOf(kind).StoresFiles() {
		return in.forbiddenKinds[kind]
	}
	// Files that could not be listed were fetched individually.
	return slices.ContainsFunc(slices.Collect(maps.Keys(in.forbiddenObjects)), func(id objectKey) bool { return id.kind == kind })
}

// unreadable returns the resource names of the given kinds that the user could not read.
func (in *Input) unreadable(omissions []omission) []string {
	var found []string
	for _, o := range omissions {
		if in.isUnreadable(o.kind) {
			found = append(found, resourceOf(o.kind).Resource)
		}
	}
	return found
}

// noteUnreadable adds a note for each of the given kinds that the user could not read.
func (r *Report) noteUnreadable(omissions []omission) {
	for _, o := range omissions {
		if r.input.isUnreadable(o.kind) {
			r.templatesUnknown = r.templatesUnknown || o.kind == v1alpha1.KindTemplateConfig
			r.addNotice("", checkpoint.Note, checkpoint.ReasonNotPermitted, "%s because you have no permission to read %s. %s", o.consequence, resourceOf(o.kind).Resource, o.advice)
		}
	}
}

// PrintOmissions prints what the report lacks because of missing permissions. It is for commands
// whose output has no place for notices.
func (r *Report) PrintOmissions(out io.Writer) error {
	for _, n := range r.Notices {
		if n.State != checkpoint.Note || n.Reason != checkpoint.ReasonNotPermitted {
			continue
		}
		if _, err := fmt.Fprintf(out, "Note: %s\n", n.Message); err != nil {
			return err
		}
	}
	return nil
}
