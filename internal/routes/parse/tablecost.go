package parse

import (
	"encoding/json"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// storedDigestBytes is the space that a digest and its repetitions take in a checkpoint.
const storedDigestBytes = 24

// addTable charges for what the routes of a table need beyond those of an Ingress. See model.SiteName.
func (m *meter) addTable(rule Rule) {
	// The host's row can name the most tables for both schemes. Each name has a digest and up to two hostnames.
	m.StoredBytes += storedDigestBytes
	m.PlanBytes += 2 * model.MaxTables * (storedDigestBytes + 2*len(rule.Site.String()))

	// A path without an unconditional route repeats the routes of shorter paths, which any object can add.
	conditional := sets.New[string]()
	unconditional := sets.New[string]()
	for at := range rule.Drafts {
		c := &rule.Drafts[at]
		m.addFilters(c)
		sharesMatch := at > 0 && c.SharesMatchWith(&rule.Drafts[at-1].Route)
		if sharesMatch || c.Unmatchable { // an unsupported match need not get a row
			continue
		}

		m.addMatch(c)
		if c.Path.Conditions == nil {
			unconditional.Insert(c.Path.TableKey())
		} else {
			conditional.Insert(c.Path.TableKey())
		}
	}

	m.addRows(copiesOf(rule.Site)*len(conditional.Difference(unconditional)), model.MaxRowBytes)
}

// addMatch charges for the conditions of a match, and for its row in the map of expressions. Any object can add an
// expression to the table. That row repeats the table's name, the path and the conditions, both quoted and encoded.
func (m *meter) addMatch(c *Draft) {
	const (
		keyCopies       = 2 // in the key and in the value of the expression's row
		conditionCopies = 3 // in the same places, and in the table's own row
		compression     = 2 // a stored checkpoint is assumed to halve the conditions
		escaping        = 2 // the plan is JSON, whose escapes are assumed to double them
	)

	// A path's escapes in JSON vary too much for a factor, so they are measured.
	key, _ := json.Marshal(c.Site.String() + c.Path.TableKey()) // a string always encodes
	copies := copiesOf(c.Site)
	keyBytes := copies * keyCopies * (storedDigestBytes + len(key))
	conditionBytes := copies * conditionCopies * c.Path.Conditions.Bytes()

	m.StoredBytes += conditionBytes / compression
	m.PlanBytes += keyBytes + escaping*conditionBytes
}

// copiesOf returns how often a tenant's route is written. The table of a wildcard can be written once more for the
// tenant's own hosts, without the routes of other namespaces.
func copiesOf(table model.SiteName) int {
	if table.IsBroadTable() {
		return 2
	}
	return 1
}

// addFilters charges for the settings of one rule.
func (m *meter) addFilters(c *Draft) {
	const flagBytes, escapedBytes = 64, 6
	t := &c.Traffic
	if !c.hasFilters() && t.ReadTimeout == 0 && t.SendTimeout == 0 {
		return
	}

	var text string
	if c.hasFilters() {
		text = fmt.Sprint(t.Headers, t.CORS, t.NewPath, t.Host, c.Action.Location)
	}
	if t.NewPath != nil && t.NewPath.KeepsRest {
		text += c.Path.Value
	}

	// Drafts with equal settings share their rows.
	m.addRows(1, 2*flagBytes)
	identity, _ := json.Marshal([]any{text, t, c.Action.Location, m.defaults.ExemptionOf(&c.Route)}) // these types always encode
	if !m.filters.Has(string(identity)) {
		m.filters.Insert(string(identity))
		m.addPathSettingRow(flagBytes)
		m.StoredBytes += 3 * len(text) / 2
		m.PlanBytes += escapedBytes * len(text)
		if c.hasFilters() {
			m.PlanBytes += 4 * m.routeValueBytes
		}
		if t.Headers != nil {
			m.StoredBytes += len(strings.Join(t.Headers.RemoveRequest, "")) // a second setting finds their other spellings
		}
	}
}

func (c *Draft) hasFilters() bool {
	t := &c.Traffic
	return t.Headers != nil || t.CORS != nil || t.NewPath != nil || t.Host != "" || c.Action.Location != nil
}
