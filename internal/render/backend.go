package render

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// backendSection is a rendered backend: its configuration text, its record in the plan, and the
// option and comment lines, which the record holds only as digests.
type backendSection struct {
	record plan.Backend
	lines  checkpoint.BackendText
	text   string
	// from is the defaults section that the first line names, if any.
	from string
	// service says where the servers come from, unless the template lists them.
	service model.Reference
}

var hostNamePattern = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9_.-]{0,252})$`)

// newBackend builds a backend section from the dict that a template passed to the "backend"
// function. Both the text and the plan record are generated from the same data, so they cannot
// disagree.
//
// For example, {"name": "web", "servers": [{"name": "a", "address": "192.0.2.1", "port": 80}]} becomes:
//
//	backend web
//	    server a 192.0.2.1:80
func newBackend(data map[string]any) (*backendSection, error) {
	dict := newDictReader(data, "name", "profile", "mode", "balance", "hashType", "defaultServer", "options", "comments", "servers", "service")
	section := &backendSection{
		record: plan.Backend{
			Name:          dict.name("name"),
			Mode:          dict.text("mode"),
			Balance:       dict.text("balance"),
			HashType:      dict.text("hashType"),
			DefaultServer: parseKeywords(dict.lines("defaultServer")),
		},
		lines: checkpoint.BackendText{Body: dict.lines("options"), Comments: dict.lines("comments")},
	}
	if dict.text("profile") != "" {
		section.from = dict.name("profile")
	}
	servers := dict.list("servers")
	if dict.err != nil {
		return nil, dict.err
	}
	if mode := section.record.Mode; !slices.Contains([]string{"", "http", "tcp"}, mode) {
		return nil, fmt.Errorf("backend %q: mode must be http or tcp, not %q", section.record.Name, mode)
	}
	if service, named := data["service"]; named {
		if len(servers) > 0 {
			return nil, fmt.Errorf("backend %q: service and servers exclude each other; remove one of them", section.record.Name)
		}
		reference, err := parseService(service)
		if err != nil {
			return nil, fmt.Errorf("backend %q: service: %w", section.record.Name, err)
		}
		section.service = reference
		section.record.Servers = reference.External
	}
	for i, data := range servers {
		server, err := newServer(data)
		if err != nil {
			return nil, fmt.Errorf("backend %q: servers[%d]: %w", section.record.Name, i, err)
		}
		if slices.ContainsFunc(section.record.Servers, func(s plan.Server) bool { return s.Name == server.Name }) {
			return nil, fmt.Errorf("backend %q: duplicate server name %q", section.record.Name, server.Name)
		}
		section.record.Servers = append(section.record.Servers, server)
	}
	if err := validateOptions(section.lines); err != nil {
		return nil, fmt.Errorf("backend %q: %w", section.record.Name, err)
	}
	section.generateText()
	if strings.Contains(section.text, endpoints.Marker) {
		return nil, fmt.Errorf("backend %q: %w", section.record.Name, errReservedComment)
	}
	return section, nil
}

// ingressBackend builds the section for a backend from package routes, which has already validated it.
func (r *Renderer) ingressBackend(b *model.Backend) *backendSection {
	section := &backendSection{
		service: b.Reference,
		record:  plan.Backend{Name: b.Name, Servers: b.Reference.External, DefaultServer: parseKeywords(b.ServerOptions)},
	}
	if r.hasRouteSettings() {
		section.from = b.Profile
	} else {
		section.lines.Body = b.Options
	}
	if b.Service.Name != "" {
		section.lines.Comments = []string{b.Service.String()}
	}
	return section
}

// complete generates the final text, and adds the digests and the profile (the defaults section that the backend
// inherits from) to the plan record.
func (section *backendSection) complete(profile string) (err error) {
	section.generateText()
	r := &section.record
	r.Profile = profile
	r.BodyDigest = plan.LinesDigest(section.lines.Body)
	r.CommentsDigest = plan.LinesDigest(section.lines.Comments)
	r.TextDigest = plan.DigestString(section.text)
	r.RecordDigest, err = r.ComputeRecordDigest()
	return err
}

// generateText generates the section's text and sets the record's shape.
func (section *backendSection) generateText() {
	record := &section.record
	record.Shape, record.ShapeReason = record.ComputeShape()
	var text strings.Builder
	text.WriteString("backend " + record.Name)
	if section.from != "" {
		text.WriteString(" from " + section.from)
	}
	text.WriteString("\n")
	for _, line := range section.lines.Comments {
		text.WriteString("    # " + line + "\n")
	}
	for _, setting := range [][2]string{{"mode", record.Mode}, {"balance", record.Balance}, {"hash-type", record.HashType}} {
		if setting[1] != "" {
			text.WriteString("    " + setting[0] + " " + setting[1] + "\n")
		}
	}
	for _, line := range section.lines.Body {
		text.WriteString("    " + line + "\n")
	}
	if len(record.DefaultServer) > 0 {
		text.WriteString("    default-server" + plan.FormatKeywords(record.DefaultServer) + "\n")
	}
	for _, s := range record.Servers {
		text.WriteString(s.Line())
	}
	section.text = text.String()
}

func newServer(data any) (plan.Server, error) {
	d := newDictReader(data, "name", "address", "port", "weight", "disabled", "extra")
	s := plan.Server{
		Name: d.name("name"), Address: d.text("address"), Port: d.number("port", 1, 65535),
		Disabled: d.flag("disabled"), Extra: parseKeywords(d.lines("extra")),
	}
	if _, ok := d.data["weight"]; ok {
		weight := d.number("weight", 0, plan.MaxWeight)
		s.Weight = &weight
	}
	if _, err := netip.ParseAddr(s.Address); err != nil && !hostNamePattern.MatchString(s.Address) {
		d.fail("address %q is neither an IP address nor a host name", s.Address)
	}
	return s, d.err
}

func parseKeywords(lines []string) (out []plan.Keyword) {
	for _, line := range lines {
		words := strings.Fields(line)
		out = append(out, plan.Keyword{Name: words[0], Args: words[1:]})
	}
	return out
}

// validateOptions rejects option lines that would start another section, or that declare servers
// or settings which the plan record would then lack.
func validateOptions(lines checkpoint.BackendText) error {
	for _, line := range lines.Body {
		switch word := syntax.Keyword(line); {
		case syntax.StartsSection(word):
			return fmt.Errorf("option %q would start another section", line)
		case slices.Contains([]string{"server", "server-template", "default-server", "mode", "balance", "hash-type"}, word):
			return fmt.Errorf("option %q must be set through its own dict key, not in options", line)
		}
	}
	return nil
}

// dictReader reads typed values from a dict built by a template. It keeps the first error, so that
// a caller can read all keys and check err once.
type dictReader struct {
	data map[string]any
	err  error
}

// newDictReader rejects unknown keys, because a misspelled key would otherwise be ignored
// silently.
func newDictReader(data any, known ...string) *dictReader {
	dict, ok := data.(map[string]any)
	d := &dictReader{data: dict}
	if !ok {
		d.fail("must be a dict, got %T", data)
	}
	for _, key := range keys(dict) {
		if !slices.Contains(known, key) {
			d.fail("unknown key %q; valid keys are %s", key, strings.Join(known, ", "))
		}
	}
	return d
}

func (d *dictReader) fail(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf(format, args...)
	}
}

// name reads a required HAProxy identifier.
func (d *dictReader) name(key string) string {
	text := d.text(key)
	if !plan.NamePattern.MatchString(text) {
		d.fail("%s %q must be 1 to 128 characters from A-Z a-z 0-9 _ . : -", key, text)
	}
	return text
}

// text reads a single-line string. It returns "" if the key is absent.
func (d *dictReader) text(key string) string { return d.line(key, d.data[key]) }

func (d *dictReader) line(key string, value any) string {
	text, ok := value.(string)
	if !ok && value != nil {
		d.fail("%s must be a string, got %T", key, value)
	}
	text = strings.TrimSpace(text)
	if hasControl(text) {
		d.fail("%s must be one line without control characters", key)
	}
	return text
}

// hasControl reports whether text has an ASCII control character other than a tab.
func hasControl(text string) bool {
	for i := range len(text) {
		if c := text[i]; (c < ' ' && c != '\t') || c == 0x7f {
			return true
		}
	}
	return false
}

func (d *dictReader) flag(key string) bool {
	flag, ok := d.data[key].(bool)
	if !ok && d.data[key] != nil {
		d.fail("%s must be true or false, got %T", key, d.data[key])
	}
	return flag
}

// number reads a required integer between low and high, inclusive. The value can have any type
// that JSON, YAML or a template produces for a number.
func (d *dictReader) number(key string, low, high int64) int64 {
	n, err := strconv.ParseInt(fmt.Sprint(d.data[key]), 10, 64)
	if err != nil || n < low || n > high {
		d.fail("%s %v must be an integer between %d and %d", key, d.data[key], low, high)
	}
	return n
}

// list reads a list. A string is treated as the list of its lines.
func (d *dictReader) list(key string) []any {
	var texts []string
	switch value := d.data[key].(type) {
	case nil:
	case []any:
		return value
	case []string:
		texts = value
	case string:
		texts = strings.Split(value, "\n")
	default:
		d.fail("%s must be a list, got %T", key, value)
	}
	out := make([]any, 0, len(texts))
	for _, text := range texts {
		out = append(out, text)
	}
	return out
}

// lines reads a list of single-line strings and drops the blank ones.
func (d *dictReader) lines(key string) []string {
	var out []string
	for i, value := range d.list(key) {
		if line := d.line(fmt.Sprintf("%s[%d]", key, i), value); line != "" {
			out = append(out, line)
		}
	}
	return out
}
