package rows

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

const (
	// splitFlag marks both a route that is split and its second backend. Stored outputs and templates depend on its value.
	splitFlag         = "share"
	canarySetting     = "canary"
	standbySetting    = "standby"
	maxSplitsPerRoute = 2
)

// addSplits writes one row for each Split of a route, so that a step of a rollout is atomic. The row starts with
// backend|namespace|row name|Service, like that of a route.
// For a canary, it continues with weight|total|sticky|header|cookie|digest of the header's value|ID of its pattern.
func (s *settings) addSplits(a *model.Action) {
	s.flagIf(a.IsSplit, splitFlag) // also selects the profile that names the split in logs and metrics
	if len(a.Splits) > 0 {
		// A profile would replace the backend of the route that is split, and lose its connections.
		s.flags = append(s.flags, splitFlag)
	}

	for _, split := range a.Splits {
		if split.Selector == nil {
			s.setForPath(standbySetting, encodeSplitTarget(split))
		} else {
			s.setForPath(canarySetting, encodeCanary(split))
		}
	}
}

func encodeSplitTarget(split model.Split) string {
	return strings.Join([]string{split.Backend.Name, split.From.Namespace, split.From.Name, split.Backend.Service.Name}, "|")
}

func encodeCanary(split model.Split) string {
	selector := split.Selector
	headerValueDigest := ""
	if selector.HeaderValue != "" {
		headerValueDigest = fmt.Sprintf("%X", sha256.Sum256([]byte(selector.HeaderValue)))
	}
	return fmt.Sprintf("%s|%d|%d|%t|%s|%s|%s|%s", encodeSplitTarget(split),
		selector.Weight, selector.Total, selector.Sticky, selector.Header, selector.Cookie, headerValueDigest, headerPatternID(split))
}

// headerPatternID returns the key prefix of a canary's header pattern in subjects.map, or "" if the split has no pattern.
// Client certificate policies use the same map, so the ID is as long as a clientPolicyID, and "~" keeps the two apart.
func headerPatternID(s model.Split) string {
	if s.Selector == nil || s.Selector.HeaderPattern == "" {
		return ""
	}
	return "~" + model.Digest(s.From.Namespace, s.Selector.HeaderPattern)[1:]
}

func (w *writer) addHeaderPatterns(splits []model.Split) {
	for _, split := range splits {
		if id := headerPatternID(split); id != "" && !w.written[id] {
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
	if name != canarySetting && name != standbySetting {
		return s, false
	}

	nextField := func() (field string) {
		field, value, _ = strings.Cut(value, "|")
		return field
	}
	s.PathID = id
	s.Backend = nextField()
	s.Namespace = nextField()
	s.RowName = nextField()
	s.Service = nextField()
	s.Weight = nextField()
	s.Total = nextField()
	nextField() // sticky
	s.Header = nextField()
	s.Cookie = nextField()
	return s, true
}

// IsCanary is false for a standby.
func (s Split) IsCanary() bool { return s.Total != "" }

// IsIdle reports whether a split is a canary that no request can choose. It gets none even if the main Service is down.
func (s Split) IsIdle() bool { return s.Weight == "0" && !s.letsClientsChoose() }

// TakesAllOf reports whether a split is a canary that gets all requests of its route while it has endpoints. With
// session affinity, the clients of the main Service stay there.
func (s Split) TakesAllOf(route Route) bool {
	return s.IsCanary() && s.Weight == s.Total && !s.letsClientsChoose() && !route.hasFlag("affinity")
}

func (s Split) letsClientsChoose() bool { return s.Header != "" || s.Cookie != "" }

// Splits returns the splits by the PathID of their route. Each has at most two, even if the maps are hostile.
func (m Maps) Splits() map[string][]Split {
	splits := map[string][]Split{}
	for _, row := range m[SettingsMap].Entries {
		if split, ok := ReadSplit(row.Key, row.Value); ok && len(splits[split.PathID]) < maxSplitsPerRoute {
			splits[split.PathID] = append(splits[split.PathID], split)
		}
	}
	return splits
}
