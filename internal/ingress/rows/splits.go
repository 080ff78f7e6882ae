package rows

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
)

// addSplits writes one row for each Split of a route, so that a step of a rollout is atomic. The row starts with
// backend|namespace|Ingress|Service, like that of a route.
// For a canary, it continues with weight|total|sticky|header|cookie|digest of the header's value|ID of its pattern.
func (s *settings) addSplits(a *model.Action) {
	// The flag for splits is called "share" in stored outputs and installed templates. Both sides get it:
	//   - The second backend (a.IsSplit) gets it through flagIf, which also selects a profile. That profile's rules name
	//     the split in logs and metrics.
	//   - The route that is split (a.Splits) gets only the flag, because a profile would replace its backend and lose
	//     that backend's connections.
	s.flagIf(a.IsSplit, "share")
	if len(a.Splits) > 0 {
		s.flags = append(s.flags, "share")
	}
	for _, split := range a.Splits {
		value := strings.Join([]string{split.Backend.Name, split.From.Namespace, split.From.Name, split.Backend.Service.Name}, "|")
		selector := split.Selector
		if selector == nil {
			s.setForPath("standby", value)
			continue
		}
		digest := ""
		if selector.HeaderValue != "" {
			digest = fmt.Sprintf("%X", sha256.Sum256([]byte(selector.HeaderValue)))
		}
		s.setForPath("canary", fmt.Sprintf("%s|%d|%d|%t|%s|%s|%s|%s", value, selector.Weight, selector.Total, selector.Sticky, selector.Header, selector.Cookie, digest, patternID(split)))
	}
}

// patternID returns the key prefix of a canary's header pattern in subjects.map, or "" if the split has no pattern.
// Client certificate policies use the same map, so the ID is as long as a policyID, and "~" keeps the two apart.
func patternID(s model.Split) string {
	if s.Selector == nil || s.Selector.HeaderPattern == "" {
		return ""
	}
	return "~" + model.Digest(s.From.Namespace, s.Selector.HeaderPattern)[1:]
}

func (w *writer) addPatterns(splits []model.Split) {
	for _, split := range splits {
		if id := patternID(split); id != "" && !w.written[id] {
			w.written[id] = true
			w.add("subjects", "^"+id+split.Selector.HeaderPattern, "always")
		}
	}
}

// Split is a second backend of a route: either that of a canary Ingress, which gets some of the requests, or a standby,
// which gets them while the route's own backend has no servers.
type Split struct {
	// Route describes the second backend. PathID identifies the route that is split, and ID is empty.
	Route
	// Weight and Total are decimal numbers. All four fields are empty for a standby.
	Weight, Total, Header, Cookie string
}

// ReadSplit reads a row of SettingsMap. ok is false if that is not a split.
func ReadSplit(key, value string) (s Split, ok bool) {
	id, name, _ := strings.Cut(key, "|")
	if name != "canary" && name != "standby" {
		return s, false
	}
	// See addSplits for the fields. f[6], sticky, is not needed.
	var f [9]string
	copy(f[:], strings.SplitN(value, "|", len(f)+1))
	return Split{Route: Route{Backend: f[0], Namespace: f[1], Ingress: f[2], Service: f[3], PathID: id}, Weight: f[4], Total: f[5], Header: f[7], Cookie: f[8]}, true
}

// IsCanary is false for a standby.
func (s Split) IsCanary() bool { return s.Total != "" }

// Splits returns the splits by the PathID of their route. Each has at most two, even if the maps are hostile.
func (m Maps) Splits() map[string][]Split {
	splits := map[string][]Split{}
	for _, row := range m[SettingsMap].Entries {
		if split, ok := ReadSplit(row.Key, row.Value); ok && len(splits[split.PathID]) < 2 {
			splits[split.PathID] = append(splits[split.PathID], split)
		}
	}
	return splits
}
