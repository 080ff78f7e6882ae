// Package content reads the files of verified checkpoints, for the config, diff and verify commands.
package content

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/cert"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Restored is the content of a verified checkpoint.
type Restored struct {
	View   *views.RetainedCheckpoint
	Output *checkpoint.Output
	// unread holds the paths of the secret files that could not be read. In
	// Output, their content is a placeholder that is only useful for comparison.
	unread []string
	// Fingerprints has those of the certificates that could be read, by path.
	Fingerprints map[string]string
}

// Restore returns the content of the checkpoint that r.Find selects. It returns
// an error for a damaged checkpoint, whose content differs from what was published.
//
// What the result has for certificates and other secret files depends on the report's source:
//   - Stored objects with their Secrets: the real content.
//   - Stored objects without Secrets, or the aggregated API: a placeholder, such as a checksum or an object name. It
//     changes with the content, so two checkpoints can still be compared (see ProvesChange).
func Restore(ctx context.Context, r *source.Report, ref string) (*Restored, error) {
	c, err := findComplete(ctx, r, ref)
	if err != nil {
		return nil, err
	}

	restored := &Restored{View: c.View}
	switch {
	case r.ViewSource != nil:
		restored.Output, err = fetchOutput(ctx, r.ViewSource, c.View)
	case lacksOnlySecrets(c.View):
		c = withServedCertificates(ctx, r.CertificateSource, c)
		restored.Output, restored.unread, err = outputWithoutSecrets(r.Input, c)
	default:
		restored.Output, err = storedOutput(r.Input, c.View)
	}

	restored.Fingerprints = map[string]string{}
	for _, certificate := range inventory.CertificatesOf(c.View) {
		restored.Fingerprints[certificate.Path] = certificate.Fingerprint
	}
	return restored, err
}

// findComplete is like r.Find, but the result lists all files.
func findComplete(ctx context.Context, r *source.Report, ref string) (*source.Checkpoint, error) {
	c, err := r.Find(ref)
	if err != nil || r.ViewSource == nil {
		return c, err
	}
	return c, r.ViewSource.Complete(ctx, c)
}

// withServedCertificates returns a copy of c with the certificates that the aggregated API has read. It returns c if
// source is nil or the request fails, which only makes comparisons less precise.
func withServedCertificates(ctx context.Context, cluster *source.Cluster, c *source.Checkpoint) *source.Checkpoint {
	if cluster == nil {
		return c
	}

	ctx, cancel := context.WithTimeout(ctx, source.ProbeTimeout)
	defer cancel()
	served, err := cluster.FetchComplete(ctx, c.View)
	if err != nil {
		return c
	}

	copied := *c
	copied.View = new(*c.View)
	copied.View.Status.Certificates = served.Status.Certificates
	return &copied
}

// storedOutput verifies a checkpoint and assembles its content from the stored objects.
func storedOutput(in *source.Input, v *views.RetainedCheckpoint) (*checkpoint.Output, error) {
	cfg := in.CheckpointIn(v.Namespace, v.Status.StoredName)
	name, uid := convert.TemplateOf(cfg)
	bundle := checkpoint.Bundle{
		Template:   checkpoint.TemplateRef{Namespace: cfg.Namespace, Name: name, UID: uid},
		Checkpoint: convert.Checkpoint(cfg),
	}
	for _, object := range source.ObjectsOf[metav1.Object](in, cfg.Namespace) {
		if _, stored := inventory.Child(object); stored != nil {
			bundle.Children = append(bundle.Children, stored)
		}
	}

	verdict, output := pack.Restore(bundle)
	if output == nil {
		return nil, fmt.Errorf("checkpoint %s cannot be restored: %s; run the verify command for details", source.DisplayName(v), verdict.Reason)
	}
	return output, nil
}

// lacksOnlySecrets reports whether a checkpoint has no damage, and the only files that were not
// verified are secret ones that the user may not read, or that a backup or an export omits.
func lacksOnlySecrets(v *views.RetainedCheckpoint) bool {
	if inventory.StateOf(v) != checkpoint.Unknown || v.Status.Configuration == nil {
		return false
	}

	reason := checkpoint.Reason(source.ConditionOf(v, views.ConditionVerified).Reason)
	isUnread := reason == checkpoint.ReasonNotPermitted || reason == checkpoint.ReasonNotGiven
	isRequiredButUnverified := func(a views.ArtifactStatus) bool {
		family := checkpoint.ParseFamily(string(a.Family))
		mayBeOmitted := family.IsSecret() || family.IsCA() // an export omits CA bundles, even those that are not in Secrets
		return a.Verdict != views.FileVerified && !mayBeOmitted
	}
	return isUnread && !slices.ContainsFunc(v.Status.StoredFiles, isRequiredButUnverified)
}

// outputWithoutSecrets assembles the content of a checkpoint for which lacksOnlySecrets is true.
// It also returns the paths of the files that got a placeholder.
func outputWithoutSecrets(in *source.Input, c *source.Checkpoint) (output *checkpoint.Output, unread []string, err error) {
	cfg := in.CheckpointIn(c.View.Namespace, c.View.Status.StoredName)
	budget := checkpoint.NewLargeBudget()
	output = &checkpoint.Output{ConfigurationPath: c.Verdict.ConfigurationPath}
	output.Configuration, err = checkpoint.DecodeContent(cfg.Spec.Content, cfg.Spec.Compressed, budget)
	if err != nil {
		return nil, nil, fmt.Errorf("decoding the configuration of checkpoint %s: %w", source.DisplayName(c.View), err)
	}

	var packed []plan.File
	output.Plan, packed, err = unpackedPlan(in, c.View)
	if err != nil {
		return nil, nil, fmt.Errorf("decoding the plan of checkpoint %s: %w", source.DisplayName(c.View), err)
	}

	checksums := certificateChecksums(c.View)
	for _, a := range c.Verdict.Artifacts {
		if pack.IsInternal(a.Path) {
			continue
		}

		content := []byte(cmp.Or(checksums[a.Path], a.Object)) // the object name changes whenever the content does
		if a.State != checkpoint.Verified {
			unread = append(unread, a.Path)
		} else {
			content, err = in.ReadFile(source.ObjectKey{Kind: a.Kind, Namespace: cfg.Namespace, Name: a.Object}, budget)
			if err != nil {
				return nil, nil, fmt.Errorf("decoding file %s of checkpoint %s: %w", a.Path, source.DisplayName(c.View), err)
			}
		}

		output.Artifacts = append(output.Artifacts, checkpoint.Artifact{Descriptor: a.Descriptor, Content: content})
	}

	output.Artifacts = pack.JoinChunks(output.Artifacts)
	for _, f := range packed {
		unread = append(unread, f.Path)
		output.Artifacts = append(output.Artifacts, placeholderFor(f))
	}

	output.SortArtifacts()
	return output, unread, nil
}

// File returns the file at path in a checkpoint, or its configuration if path is empty. It
// returns an error for certificates and CA bundles.
func File(ctx context.Context, r *source.Report, ref, path string) ([]byte, error) {
	if r.ViewSource != nil {
		c, err := findComplete(ctx, r, ref)
		if err != nil {
			return nil, err
		}
		return fetchFile(ctx, r.ViewSource, c.View, path)
	}

	restored, err := Restore(ctx, r, ref)
	if err != nil {
		return nil, err
	}
	if path == "" || path == restored.Output.ConfigurationPath {
		return restored.Output.Configuration, nil
	}

	for i := range restored.Output.Artifacts {
		a := &restored.Output.Artifacts[i]
		if a.Path != path && a.RuntimePath != path {
			continue
		}
		if IsSensitive(a) {
			return nil, sensitiveFileError(path, restored.View.Name, a.Family.String())
		}
		return a.Content, nil
	}
	return nil, fmt.Errorf("checkpoint %s has no file %s", restored.View.Name, path)
}

// sensitiveFileError rejects a request for a certificate or CA bundle. No RBAC role grants access
// to them.
func sensitiveFileError(path, checkpointName, family string) error {
	return fmt.Errorf("file %s of checkpoint %s is of family %s: certificates, keys and CA bundles are never served", path, checkpointName, family)
}

// IsSensitive reports whether the content of a file must never be printed.
func IsSensitive(a *checkpoint.Artifact) bool {
	return !checkpoint.IsContentViewable(a.Family.String())
}

// fetchFile fetches a checkpoint's file from the config subresource of the aggregated API.
func fetchFile(ctx context.Context, c *source.Cluster, v *views.RetainedCheckpoint, path string) ([]byte, error) {
	for _, a := range inventory.UnpackedFiles(v) {
		if a.Path == path && !checkpoint.IsContentViewable(string(a.Family)) {
			return nil, sensitiveFileError(path, source.DisplayName(v), string(a.Family))
		}
	}
	return fetchViewable(ctx, c, v, path)
}

// fetchViewable is like fetchFile, for a file that is known not to be sensitive. An empty path selects the configuration.
func fetchViewable(ctx context.Context, c *source.Cluster, v *views.RetainedCheckpoint, path string) ([]byte, error) {
	request := c.Subresource(v.Namespace, source.CheckpointViews, v.Name, "config")
	if path != "" && (v.Status.Configuration == nil || path != v.Status.Configuration.Path) {
		request = request.Param("path", path)
	}
	text, err := source.BodyOf(request.Do(ctx))
	return text, c.WithContentAdvice(err, v.Namespace)
}

// fetchOutput fetches a checkpoint's content from the aggregated API. Certificates and CA bundles are
// not served, so they get a placeholder that is only useful for comparison.
func fetchOutput(ctx context.Context, c *source.Cluster, v *views.RetainedCheckpoint) (*checkpoint.Output, error) {
	text, err := fetchViewable(ctx, c, v, "")
	if err != nil {
		return nil, err
	}

	output := &checkpoint.Output{Configuration: text}
	if v.Status.Configuration != nil {
		output.ConfigurationPath = v.Status.Configuration.Path
	}

	for _, a := range inventory.UnpackedFiles(v) {
		artifact := checkpoint.Artifact{
			Descriptor: checkpoint.Descriptor{Family: checkpoint.ParseFamily(string(a.Family)), Name: a.Name, Path: a.Path},
		}
		if checkpoint.IsContentViewable(string(a.Family)) {
			artifact.Content, err = fetchViewable(ctx, c, v, a.Path)
		} else {
			artifact.Content = []byte(inventory.VersionOf(&a))
		}
		if err != nil {
			return nil, err
		}

		output.Artifacts = append(output.Artifacts, artifact)
	}

	output.Artifacts = pack.JoinChunks(output.Artifacts)
	return output, nil
}

// SubstituteCertificates replaces the certificates and CA bundles that could not be read
// with a new self-signed certificate, so that HAProxy can validate everything else. Secret files that
// HAProxy does not read become empty. It returns the number of replaced files, or an error if any other
// secret file is unreadable, because its format is unknown.
func (r *Restored) SubstituteCertificates() (int, error) {
	if len(r.unread) == 0 {
		return 0, nil
	}

	chain, key, err := cert.GenerateSelfSignedCertKey("stand-in.invalid", nil, nil)
	if err != nil {
		return 0, fmt.Errorf("generating a stand-in certificate: %w", err)
	}

	standIns := map[checkpoint.Family][]byte{checkpoint.Certificate: slices.Concat(chain, key), checkpoint.CA: chain}
	for i := range r.Output.Artifacts {
		if a := &r.Output.Artifacts[i]; slices.Contains(r.unread, a.Path) {
			a.Content = standIns[a.Family]
			if a.Family == checkpoint.SecretFile && !a.ReloadOnChange {
				a.Content = []byte{} // HAProxy does not read the file
			}
			if a.Content == nil {
				return 0, fmt.Errorf("checkpoint %s needs the secret file %s, which could not be read", r.View.Name, display.Printable(a.Path))
			}
		}
	}
	return len(r.unread), nil
}
