package recorder

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// maxContentBytes bounds the files of one record, before compression. With Config.LargeFleets, maxLargeContentBytes does.
const (
	maxContentBytes      = 12 << 20
	maxLargeContentBytes = maxContentBytes * 5 / 2
)

func (c *Config) contentLimit() int64 {
	if c.LargeFleets {
		return maxLargeContentBytes
	}
	return maxContentBytes
}

// readContent reads the files of a checkpoint that the config subresource would serve, and checks them against the
// view. It takes unchanged files from the result of previous, which may be nil.
//
// The result has no Files if the output exceeds limit bytes, or if it has the shape r.knownShape.
func readContent(ctx context.Context, feed Feed, r *contentRequest, limit int64, previous func() *record.Content) (*record.Content, error) {
	status := &r.checkpoint.Status

	// 1. Compute the shape (see shapeOf). If it is already recorded, the files need not be read. The outcomes file only
	// describes Ingresses, so it is ignored unless the configuration refers to it.
	all := inventory.UnpackedFiles(r.checkpoint)
	files := slices.DeleteFunc(slices.Clone(all), func(f views.ArtifactStatus) bool { return pack.WholePath(f.Path) == plan.OutcomesPath })
	content := &record.Content{Checksum: status.Checksum}
	size := status.Configuration.Size
	if size > limit {
		content.Shape = shapeOf("", files)
		return content, nil
	}

	configuration, err := r.readVerified(ctx, feed, checkpoint.KindCfg, status.StoredName, size, status.Configuration.SHA256)
	if err != nil {
		return nil, err
	}
	if bytes.Contains(configuration, []byte(plan.OutcomesPath)) {
		files = all
	}

	content.Shape = shapeOf(string(configuration), files)

	// 2. Choose the files to record. Of the others, such as certificates, record only a digest.
	content.Versions = map[string]string{}
	var viewable []views.ArtifactStatus
	for _, f := range files {
		if checkpoint.IsContentViewable(string(f.Family)) && f.Object != nil {
			viewable = append(viewable, f)
			size += ptr.Deref(f.Size, 0)
		} else {
			content.Versions[f.Path] = record.Digest([]byte(inventory.VersionOf(&f)))[:16]
		}
	}

	if content.Shape == r.knownShape || size > limit {
		return content, nil
	}

	// 3. Read the files, and derive the routes from them.
	known := byChecksum(ptr.Deref(previous(), record.Content{}).Files)
	content.Files = map[string][]byte{}
	maps := map[string]plan.Map{}
	for _, f := range viewable {
		text, isKnown := known[f.Checksum]
		if !isKnown {
			if text, err = r.readVerified(ctx, feed, f.Object.Kind, f.Object.Name, ptr.Deref(f.Size, 0), f.Checksum); err != nil {
				return nil, err
			}
		}

		pack.AddContent(content.Files, f.Path, text)
		if f.Family == views.FamilyMap {
			maps[pack.WholePath(f.Path)] = plan.Map{}
		}
	}

	for path := range maps {
		maps[path] = plan.Map{Path: path, Entries: plan.MapEntries(content.Files[path])}
	}

	if content.Template, err = r.readTemplateKind(ctx, feed, all); err != nil {
		return nil, err
	}

	content.Files[plan.ConfigPath] = configuration
	content.Certificates = inventory.Fingerprints(r.checkpoint)
	content.Routes = contents.ListRoutes(maps, configuration)
	return content, nil
}

// byChecksum indexes files, and the chunks in which a large fleet would store them.
func byChecksum(files map[string][]byte) map[string][]byte {
	known := map[string][]byte{checkpoint.FileChecksum(nil): nil}
	for _, content := range files {
		known[checkpoint.FileChecksum(content)] = content
		if len(content) > pack.MaxChunkBytes {
			for _, chunk := range pack.Cut(content) {
				known[checkpoint.FileChecksum(chunk)] = chunk
			}
		}
	}
	return known
}

// readTemplateKind takes the kind of the template from the first line of the outcomes file, which is not recorded.
func (r *contentRequest) readTemplateKind(ctx context.Context, feed Feed, files []views.ArtifactStatus) (record.TemplateKind, error) {
	var outcomes []byte
	for _, f := range files {
		isReadable := checkpoint.IsContentViewable(string(f.Family)) && f.Object != nil
		if pack.WholePath(f.Path) != plan.OutcomesPath || !isReadable || bytes.Contains(outcomes, []byte("\n")) {
			continue
		}
		if int64(len(outcomes))+ptr.Deref(f.Size, 0) > maxContentBytes {
			return record.TemplateCustom, nil
		}

		part, err := r.readVerified(ctx, feed, f.Object.Kind, f.Object.Name, ptr.Deref(f.Size, 0), f.Checksum)
		if err != nil {
			return "", err
		}

		outcomes = append(outcomes, part...)
	}

	if outcomes == nil {
		return record.TemplateCustom, nil
	}

	header, _, _ := bytes.Cut(outcomes, []byte("\n"))
	if template, _, err := routes.DecodeOutcomes(string(header)); err != nil || template.Modified {
		return record.TemplateCustom, nil
	}
	return record.TemplateBuiltIn, nil
}

// readVerified fetches the content of one object of the checkpoint, and checks it against the checksum from the view.
func (r *contentRequest) readVerified(ctx context.Context, feed Feed, kind, object string, size int64, checksum string) ([]byte, error) {
	text, err := feed.Content(ctx, r.checkpoint.Namespace, kind, object, size)
	if err == nil && checkpoint.FileChecksum(text) != checksum {
		err = fmt.Errorf("%s %s: %w", kind, object, inventory.ErrChanged)
	}
	return text, err
}

// shapeOf returns a digest that outputs share if they differ only in their servers. It reads the text and not the plan,
// because the change log must not depend on the controller describing its own output correctly.
func shapeOf(configuration string, files []views.ArtifactStatus) string {
	hash := sha256.New()
	text := bufio.NewWriter(hash)  // writing to a hash cannot fail
	settings := sets.New[string]() // the distinct settings of the current run of server lines

	// The added empty line ends a run of server lines at the end of the text.
	for line := range strings.Lines(configuration + "\n\n") {
		if rest, isServer := strings.CutPrefix(strings.TrimSpace(line), "server "); isServer {
			settings.Insert(fixedSettings(rest))
			continue
		}

		if len(settings) == 0 {
			_, _ = text.WriteString("[]") // most lines follow no server, and need no formatting
		} else {
			fmt.Fprintf(text, "%q", sets.List(settings.Delete("")))
			clear(settings)
		}

		_, _ = text.WriteString(line)
	}

	for i := range files {
		fmt.Fprintf(text, "%q %q\n", files[i].Path, inventory.VersionOf(&files[i]))
	}

	_ = text.Flush()
	return hex.EncodeToString(hash.Sum(nil))
}

// fixedSettings returns the arguments of a server line that an endpoint change does not affect.
// For example, "s1 10.0.0.7:80 check weight 5 ssl" yields "check ssl".
func fixedSettings(arguments string) string {
	var kept []string
	words := strings.Fields(arguments)
	quoted := strings.ContainsAny(arguments, "\"'\\") // then "#" may not start a comment

	// Word 0 is the server's name, and word 1 is its address.
	for i := 1; i < len(words) && (quoted || !strings.HasPrefix(words[i], "#")); i++ {
		switch word := words[i]; {
		case word == "weight" || word == "guid":
			i++ // skip the value too
		case word == "disabled" || word == "enabled":
			continue // the state follows the endpoint's readiness
		case i == 1: // keep a host name, but not an IP address
			host := word[:max(0, strings.LastIndexByte(word, ':'))]
			if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err != nil {
				kept = append(kept, word)
			}
		default:
			kept = append(kept, word)
		}
	}
	return strings.Join(kept, " ")
}
