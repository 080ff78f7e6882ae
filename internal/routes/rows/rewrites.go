package rows

import (
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// markLiterals puts a newline before each &, + and ? that the rewrite's query itself contains. HAProxy keeps the marked
// characters, and escapes those that a group has captured. See library/ingress/features/rewrite.tmpl.
var markLiterals = strings.NewReplacer("&", `\x0a&`, "+", `\x0a+`, "?", `\x0a?`)

// encodeRewrite returns the rewrite that follows the route in a row's value. $1 becomes \1, which HAProxy expands, and
// references to groups that e lacks are dropped. Newlines separate the parts, because no group can capture one.
func encodeRewrite(r *model.Rewrite, e *urlpath.Expression) string {
	if r == nil {
		return ""
	}

	lines := []string{r.Path, r.Query, r.ForwardedPrefix, strconv.Itoa(r.FixedBytes)}
	if model.GroupReference.MatchString(r.Query) {
		lines = append(lines, markLiterals.Replace(r.Query+"?"))
	}
	return rewriteMark + model.GroupReference.ReplaceAllStringFunc(strings.Join(lines, `\x0a`), func(group string) string {
		if int(group[1]-'0') > e.Groups() {
			return ""
		}
		return `\` + group[1:]
	})
}
