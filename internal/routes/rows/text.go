package rows

import (
	"encoding/base64"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// encodeText encodes a response body. A setting cannot be empty, so a plus sign precedes it.
func encodeText(text string) string { return "+" + base64.StdEncoding.EncodeToString([]byte(text)) }

func (s *settings) addText(text *string) {
	if text != nil {
		s.flag("text")
		s.setForPath("text", encodeText(*text))
	}
}

// hasRefusalText is false for a "return 200" that was closed later, whose text only some clients may read.
func hasRefusalText(r *model.Route) bool {
	return r.Action.Text != nil && r.Path.Snippet != nil && r.Path.Snippet.Refuses
}

// refusalTextID returns the ID of a refusal's text. All paths of an Ingress share its row.
func refusalTextID(r *model.Route) string {
	return sourceID(r.From.Object) + "/=" + model.Digest(*r.Action.Text)
}

// addRefusalText adds the only setting that a closed route reads.
func (w *writer) addRefusalText(r *model.Route) {
	if hasRefusalText(r) {
		var s settings
		s.addRow(refusalTextID(r), "text", encodeText(*r.Action.Text))
		w.addSettings(&s)
	}
}
