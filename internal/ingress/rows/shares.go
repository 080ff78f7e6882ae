package rows

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
)

// addShares writes one row for each share, so that a step of a rollout is atomic. The row starts like that of a route.
// For a canary, it continues with weight|total|sticky|header|cookie|digest of the header's value|ID of its pattern.
func (s *settings) addShares(a *model.Action) {
	// The backend of a share always has a profile, which names the share in logs and metrics. The route needs none, so
	// it keeps its backend and its connections.
	s.flagIf(a.IsShare, "share")
	if len(a.Shares) > 0 {
		s.flags = append(s.flags, "share")
	}
	for _, share := range a.Shares {
		value := strings.Join([]string{share.Backend.Name, share.From.Namespace, share.From.Name, share.Backend.Service.Name}, "|")
		split := share.Split
		if split == nil {
			s.setForPath("standby", value)
			continue
		}
		digest := ""
		if split.HeaderValue != "" {
			digest = fmt.Sprintf("%X", sha256.Sum256([]byte(split.HeaderValue)))
		}
		s.setForPath("canary", fmt.Sprintf("%s|%d|%d|%t|%s|%s|%s|%s", value, split.Weight, split.Total, split.Sticky, split.Header, split.Cookie, digest, patternID(share)))
	}
}

// patternID is as long as a policyID, but never equals one. It is empty if the share has no pattern.
func patternID(s model.Share) string {
	if s.Split == nil || s.Split.HeaderPattern == "" {
		return ""
	}
	return "~" + model.Digest(s.From.Namespace, s.Split.HeaderPattern)[1:]
}

func (w *writer) addPatterns(shares []model.Share) {
	for _, share := range shares {
		if id := patternID(share); id != "" && !w.written[id] {
			w.written[id] = true
			w.add("subjects", "^"+id+share.Split.HeaderPattern, "always")
		}
	}
}

// Share is a canary or a standby. Its PathID is that of its route, and its ID is empty.
type Share struct {
	Route
	// Weight and Total are decimal numbers. All four fields are empty for a standby.
	Weight, Total, Header, Cookie string
}

// ReadShare reads a row of SettingsMap. ok is false if that is not a share.
func ReadShare(key, value string) (s Share, ok bool) {
	id, name, _ := strings.Cut(key, "|")
	if name != "canary" && name != "standby" {
		return s, false
	}
	var f [9]string
	copy(f[:], strings.SplitN(value, "|", len(f)+1))
	return Share{Route{Backend: f[0], Namespace: f[1], Ingress: f[2], Service: f[3], PathID: id}, f[4], f[5], f[7], f[8]}, true
}

// IsCanary is false for a standby.
func (s Share) IsCanary() bool { return s.Total != "" }

// Shares returns the shares by the PathID of their route. Each has at most two, even if the maps are hostile.
func (m Maps) Shares() map[string][]Share {
	shares := map[string][]Share{}
	for _, row := range m[SettingsMap].Entries {
		if share, ok := ReadShare(row.Key, row.Value); ok && len(shares[share.PathID]) < 2 {
			shares[share.PathID] = append(shares[share.PathID], share)
		}
	}
	return shares
}
