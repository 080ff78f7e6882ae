package export

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// exportSums lists the digests of an export's files in the format of sha256sum.
	// exportAttestation signs the digest of that list.
	exportSums, exportAttestation = "SHA256SUMS", "attestation.json"
	// maxAttestationDelay limits the time between reading the objects and attesting them. It
	// includes the clock skew between kube-apiserver and the aggregated API server.
	maxAttestationDelay = 5 * time.Minute

	// reasonAttested means that the export is unchanged since the API server attested it.
	reasonAttested checkpoint.Reason = "Attested"
)

// AddLog adds the records of the checkpoint's fleet to the export, without their content.
func (x *Export) AddLog(logs []*changes.Log) (err error) {
	v := x.checkpoint.View
	log, err := changes.OnlyLog(slices.DeleteFunc(slices.Clone(logs), func(l *changes.Log) bool {
		return l.Namespace != v.Namespace || l.Template != v.Status.Template.Name
	}))
	if err != nil {
		return err
	}
	x.contents[source.ExportLogFile], err = display.MarshalPrintable(changes.RecordList(log.Records), "")
	return err
}

// Attest asks the API server to sign its verdict on the checkpoint together with the digest of the
// export. Nothing may be added afterwards. After an error, the export is unchanged.
//
// One signature covers the whole export:
//  1. SHA256SUMS has a line for each file, such as "9f86d081...  objects.json".
//  2. attestation.json has the digest of SHA256SUMS as its subject, and the server's own digests of the checkpoint's files.
//  3. The server's key signs the attestation.
//
// authenticate follows these links in reverse.
func (x *Export) Attest(ctx context.Context, c *source.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, source.AggregatedTimeout)
	defer cancel()
	var sums []byte
	for _, name := range slices.Sorted(maps.Keys(x.contents)) {
		sums = fmt.Appendf(sums, "%s  %s\n", record.Digest(x.contents[name]), name)
	}

	v := x.checkpoint.View
	raw, err := source.BodyOf(c.Subresource(v.Namespace, source.CheckpointViews, v.Name, "attestation").Param("subject",
		record.Digest(sums)).MaxRetries(source.AggregatedRetries).Do(ctx))
	if err != nil {
		return err
	}

	keys, err := c.PublicKeys(ctx)
	if err != nil {
		return err
	}

	a, canonical, err := openAttestation(raw, keys)
	if err != nil {
		return err
	}
	if err := compareAttested(x.checkpoint, a); err != nil {
		return err
	}

	x.contents[exportSums] = sums
	x.contents[exportAttestation] = canonical

	// addFile lowers the state to Unknown if it omits a file with an unsafe path. The attestation must not raise it again,
	// because the server vouches for the checkpoint, and the export still lacks that file.
	isLoweredByOmission := x.state != x.checkpoint.Verdict.State
	if !isLoweredByOmission {
		x.state = attestedState(x.checkpoint, a)
	}
	return nil
}

// openAttestation verifies an envelope. It also returns the encoding that an export stores.
func openAttestation(raw []byte, keys record.Keys) (*record.Attestation, []byte, error) {
	var envelope views.Envelope
	if err := json.Unmarshal(raw, &envelope); err != nil {
		return nil, nil, fmt.Errorf("decoding the attestation: %w", manifests.DecodeError(err))
	}
	a, err := keys.OpenAttestation(envelope)
	if err != nil {
		return nil, nil, fmt.Errorf("verifying the attestation: %w", err)
	}
	canonical, err := display.MarshalPrintable(envelope, "  ")
	return a, canonical, err
}

// compareAttested returns an error unless the API server saw the same checkpoint. The server signs whatever
// export digest the client sends, so only this check detects content that was modified before it was attested.
func compareAttested(c *source.Checkpoint, a *record.Attestation) error {
	v := c.View
	sameName := a.Namespace == v.Namespace && a.StoredName == v.Status.StoredName
	sameObject := a.UID == v.UID && a.Created.Equal(v.CreationTimestamp.Time)
	sameOutput := a.Checksum == v.Status.Checksum && a.PlanID == v.Status.PlanID
	if !sameName || !sameObject || !sameOutput {
		return errors.New("the identity or creation time of the checkpoint differs from the attestation")
	}
	if a.Verified != metav1.ConditionTrue {
		return nil // the attestation vouches for no file
	}
	return compareAttestedFiles(c, a)
}

// compareAttestedFiles returns an error unless a checkpoint and an attestation have the same paths and digests.
func compareAttestedFiles(c *source.Checkpoint, a *record.Attestation) error {
	attestedDigests := map[string]string{}
	for _, f := range a.Files {
		attestedDigests[f.Path] = f.Digest
	}

	localDigests := map[string]string{}
	if config := c.View.Status.Configuration; config != nil {
		localDigests[config.Path] = config.SHA256
	}

	for _, f := range c.Verdict.Artifacts {
		// A secret file may have no digest to compare: the attestation has none for a sealed file, and the local verdict has
		// none for a file that it could not read. Such a file counts as equal, because compareAttested has compared the
		// plan ID, which covers it.
		isSecret := !checkpoint.IsContentViewable(f.Family.String())
		lacksDigest := f.Checksum == "" || attestedDigests[f.Path] == ""
		if isSecret && lacksDigest {
			localDigests[f.Path] = attestedDigests[f.Path]
		} else {
			localDigests[f.Path] = f.Checksum
		}
	}

	for _, name := range source.KeysOf(attestedDigests, localDigests) {
		if attestedDigests[name] != localDigests[name] {
			return fmt.Errorf("file %s differs from the attestation", display.Quoted(name))
		}
	}
	return nil
}

// attestedState combines the local verdict with that of a matching attestation.
func attestedState(c *source.Checkpoint, a *record.Attestation) checkpoint.State {
	switch {
	case c.Verdict.State == checkpoint.Damaged, a.Verified == metav1.ConditionFalse:
		return checkpoint.Damaged
	case a.Verified == metav1.ConditionTrue:
		return checkpoint.Verified
	}
	return checkpoint.Unknown
}

// VerifyAttested verifies one export against its attestation. The API server's verdict stands in for
// the secret files that the export omits. Any modification is reported as damage.
func VerifyAttested(f *source.Files, keys record.Keys) (*source.Report, error) {
	if len(f.Paths) != 1 {
		return nil, errors.New("--key requires exactly one export, given with -f")
	}

	in := source.NewInput(false)
	t, err := manifests.OpenTree(f.Paths[0], f.Stdin, &in.Budget)
	if err != nil {
		return nil, err
	}

	report, err := verifyTree(in, t, keys)
	if errors.Is(err, manifests.ErrTooLarge) {
		return nil, err
	}
	if err != nil {
		report = &source.Report{Input: in}
		report.AddNotice("", checkpoint.Damaged, checkpoint.ReasonExportAltered, "%s", display.Printable(err.Error()))
	}
	return report, nil
}

// verifyTree checks that an export's files are the signed ones, verifies its checkpoint, and compares that with the
// attestation. The caller reports every error except ErrTooLarge as a modified export.
func verifyTree(in *source.Input, t *manifests.Tree, keys record.Keys) (*source.Report, error) {
	a, err := authenticate(t, keys)
	if err != nil {
		return nil, err
	}
	if err := in.ReadTree(t); err != nil {
		return nil, err
	}

	r, err := source.Verify(in)
	if err != nil {
		return nil, err
	}
	if len(in.Exports) != 1 || len(r.Checkpoints) != 1 {
		return nil, errors.New("an export must have one manifest and one checkpoint")
	}
	if observed := in.Exports[0].ObservedAt; a.Time.Sub(observed).Abs() > maxAttestationDelay {
		return nil, fmt.Errorf("the export is dated %s, but was attested at %s", display.FormatTime(observed), display.FormatTime(a.Time))
	}

	c := &r.Checkpoints[0]
	if err := compareAttested(c, a); err != nil {
		return nil, err
	}

	c.Verdict.State = attestedState(c, a)
	severity := c.Verdict.State
	if c.Verdict.State == checkpoint.Verified {
		// The server has verified what could not be verified here, so the findings about that no longer apply.
		severity = checkpoint.Note
		c.Verdict.Findings = slices.DeleteFunc(c.Verdict.Findings, func(f checkpoint.Finding) bool { return f.State == checkpoint.Unknown })
	}

	r.AddNotice("", severity, reasonAttested, "the export is unchanged since %s, when the API server's result was %s",
		display.FormatTime(a.Time), display.Printable(a.Reason))
	for _, l := range changes.LogsIn(in, "") {
		for _, p := range record.Verify(keys, l.Records, nil).Problems {
			r.AddNotice("", checkpoint.Damaged, checkpoint.Reason(p.Reason), "change log: %s", display.Printable(p.String()))
		}
	}
	return r, nil
}

// authenticate returns the attestation in a tree, if it covers exactly the tree's other files.
func authenticate(t *manifests.Tree, keys record.Keys) (*record.Attestation, error) {
	names := t.Names()
	i := slices.IndexFunc(names, func(name string) bool { return path.Base(name) == exportAttestation })
	if i < 0 {
		return nil, errors.New("the export has no " + exportAttestation)
	}

	directory := path.Dir(names[i])
	raw, err := t.Read(names[i])
	if err != nil {
		return nil, err
	}

	a, canonical, err := openAttestation(raw, keys)
	if err != nil {
		return nil, err
	}

	sums, err := t.Read(path.Join(directory, exportSums))
	if err != nil {
		return nil, err
	}

	// SHA256SUMS cannot list the attestation, and the signature does not cover the envelope's own encoding. Require the
	// encoding that Attest writes, because text could otherwise be added to that file unnoticed.
	if record.Digest(sums) != a.Subject || !bytes.Equal(raw, canonical) {
		return nil, fmt.Errorf("%s or %s was modified", exportSums, exportAttestation)
	}
	if err := checkSums(t, names[i], sums); err != nil {
		return nil, err
	}
	return a, nil
}

// checkSums returns an error unless a tree has exactly the files that sums lists, apart from that list and the attestation.
func checkSums(t *manifests.Tree, attestationPath string, sums []byte) error {
	directory := path.Dir(attestationPath)
	signed := map[string]bool{attestationPath: true, path.Join(directory, exportSums): true}
	for line := range strings.Lines(string(sums)) {
		digest, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "  ")
		if signed[path.Join(directory, name)] {
			return fmt.Errorf("%s is listed twice", name)
		}

		content, err := t.Read(path.Join(directory, name))
		if err != nil {
			return err
		}
		if record.Digest(content) != digest {
			return fmt.Errorf("%s was modified", name)
		}

		signed[path.Join(directory, name)] = true
	}

	for _, name := range t.Names() {
		if !signed[name] {
			return fmt.Errorf("%s was added", name)
		}
	}

	if t.Skipped != "" {
		return fmt.Errorf("%s was added", t.Skipped)
	}
	return nil
}
