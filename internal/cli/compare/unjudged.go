package compare

import (
	"strings"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// SkipUnjudgedRules lists what can change access, but is invisible to package access, which reads only the built-in template's
// maps. For example, spec.ingress.requestRules can deny the addresses of another map.
func (c *Comparison) SkipUnjudgedRules() {
	if !c.to.maps.AreOfLibrary() {
		c.SkipAccess("access, because the checkpoint is not from the built-in template")
		return
	}
	if c.from.texts[plan.ConfigPath] == "" || c.to.texts[plan.ConfigPath] == "" {
		return // the caller reports the output that it could not read
	}

	fromRules, fromBackends := c.from.splitRules()
	toRules, toBackends := c.to.splitRules()
	if fromRules != toRules {
		c.SkipAccess("access rules in the global settings and frontends, which differ")
	}
	if (c.from.isCustom() || c.to.isCustom()) && (fromBackends != toBackends || c.changesBackend()) {
		c.SkipAccess("access rules in the backends of a custom template, which differ")
	}

	for _, name := range source.KeysOf(c.from.texts, c.to.texts) {
		if name != plan.ConfigPath && c.from.texts[name] != c.to.texts[name] {
			c.SkipAccess("access rules in %s, which differs", name)
		}
	}
}

// splitRules divides the lines of the configuration that belong to no route. It omits the built-in template's HTTPS bind line, which
// comes and goes with the tenants' certificates, and leads to the same rules.
func (x *index) splitRules() (rules, backends string) {
	var outside, inside strings.Builder
	isBackend := false
	for line := range strings.Lines(x.texts[plan.ConfigPath]) {
		if sectionStart.MatchString(" " + line) { // the lines are not indented any more
			isBackend = strings.HasPrefix(line, "backend ")
		}

		switch {
		case isBackend:
			inside.WriteString(line)
		case !isLibraryHTTPSBind(line):
			outside.WriteString(line)
		}
	}
	return outside.String(), inside.String()
}

func isLibraryHTTPSBind(line string) bool {
	const options = " ssl crt-list " + CRTListPath + " ca-ignore-err all crt-ignore-err all alpn h2,http/1.1"
	return strings.HasPrefix(line, "bind ") && strings.HasSuffix(strings.TrimSuffix(strings.TrimSpace(line), " strict-sni"), options)
}

// isCustom reports whether the output is not known to be from the built-in template.
func (x *index) isCustom() bool {
	header, _, _ := strings.Cut(string(x.Files[plan.OutcomesPath]), "\n")
	template, _, err := routes.DecodeOutcomes(header)
	return err != nil || template.Modified
}

// changesBackend reports whether a backend with routes in both outputs differs.
func (c *Comparison) changesBackend() bool {
	for name, text := range c.to.backends {
		if earlier, exists := c.from.backends[name]; exists && earlier != text {
			return true
		}
	}
	return false
}
