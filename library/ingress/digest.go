package library

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Digest identifies the fields that Expand has filled in. Two releases give a spec the same digest if they expand it
// in the same way. It returns "" for a custom template.
func Digest(expanded *v1alpha1.HAProxyTemplateConfigSpec) string {
	if expanded.Ingress == nil {
		return ""
	}
	hash := sha256.New()
	_ = json.NewEncoder(hash).Encode([]any{ // Expand has encoded the only raw JSON among these
		expanded.HAProxyConfig, expanded.TemplateSnippets, expanded.Maps, expanded.Files,
		expanded.TemplatingSettings, expanded.WatchedResources, expanded.Rollout.Probes,
	})
	return hex.EncodeToString(hash.Sum(nil))
}
