package rows

import (
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

const (
	responsesSetting = "responses"
	// unloggedFlag is the only flag that a closed route can have beside its status, which comes first.
	unloggedFlag = "no-log"
)

// addResponses writes one row, with a field for redirects and one for cookies. Each rule has the form <KIND MATCH>TEXT,
// without the space:
//
//	<rhttp://web/>/|<dweb>shop.example<p/>/shop/<fid>;Secure;-HttpOnly
func (s *settings) addResponses(r *model.ResponseRewrites) {
	encode := func(kind string, list []model.Replacement) (text string) {
		for _, each := range list {
			text += "<" + kind + each.From + ">" + each.To
		}
		return text
	}

	cookies := encode("d", r.CookieDomains) + encode("p", r.CookiePaths)
	for _, each := range r.CookieFlags {
		cookies += "<f" + each.Name + ">"
		for _, attribute := range each.Set {
			cookies += ";" + attribute
		}
		for _, attribute := range each.Remove {
			cookies += ";-" + attribute
		}
	}

	// The last separator keeps a final space in the row.
	s.enable(responsesSetting, encode("r", r.Redirects)+"|"+cookies+"|")
}

var (
	responseRule      = regexp.MustCompile(`<([rdpf])([^>]*)>([^<|]*)`)
	responseRuleNames = map[string]string{"r": "proxy-redirect-from and -to", "d": "proxy-cookie-domain", "p": "proxy-cookie-path", "f": "proxy_cookie_flags"}
)

// addResponses adds a setting for each kind of rule in a row of settings.addResponses. It returns false if the row is malformed.
func (r *DescribedRoute) addResponses(stored string) bool {
	rules := responseRule.FindAllStringSubmatch(stored, -1)
	for _, rule := range rules {
		kind, match, text := rule[1], rule[2], rule[3]
		shown := withoutCredentials(match) + " " + withoutCredentials(text)
		if kind == "f" {
			name := match
			if name == "" {
				name = "~"
			}
			shown = name + strings.ToLower(strings.NewReplacer(";-", " no", ";", " ").Replace(text))
		}

		r.Settings.Add(responseRuleNames[kind], shown, rule[0])
	}
	return len(rules) > 0
}

// withoutCredentials omits the query of a URL, and hides a URL that has a user.
func withoutCredentials(url string) string {
	if strings.Contains(url, "@") {
		return Hidden
	}
	shown, _, _ := strings.Cut(url, "?")
	return shown
}

// hasStatus reports whether the row of a closed route has a status.
func (r Route) hasStatus() bool {
	flags := strings.TrimSuffix(r.flags, conditionalFlag+",") // it comes last
	return !slices.Contains([]string{"", ",", "," + unloggedFlag + ","}, flags)
}
