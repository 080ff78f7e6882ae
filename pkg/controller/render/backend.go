package render

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/ingress"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// emitted is one backend section: its text, its record, and the lines that the
// record leaves out.
type emitted struct {
	record plan.Backend
	lines  checkpoint.BackendText
	text   string
	// service is what package ingress made it for, with these options for servers.
	service       ingress.Object
	serverOptions []string
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9_.-]{0,252})$`)

// newBackend turns data into a section. The text is made here and nowhere else,
// so that the record in the plan and the configuration cannot disagree.
func newBackend(data map[string]any) (*emitted, error) {
	f := fieldsOf(data, "name", "mode", "balance", "hashType", "defaultServer", "options", "comments", "servers")
	e := &emitted{
		record: plan.Backend{
			Name:          f.name("name"),
			Mode:          f.text("mode"),
			Balance:       f.text("balance"),
			HashType:      f.text("hashType"),
			DefaultServer: keywords(f.lines("defaultServer")),
		},
		lines: checkpoint.BackendText{Body: f.lines("options"), Comments: f.lines("comments")},
	}
	var servers []any
	if made, ok := data["servers"].([]plan.Server); ok {
		e.record.Servers = made
	} else {
		servers = f.list("servers")
	}
	if f.err != nil {
		return nil, f.err
	}
	if mode := e.record.Mode; !slices.Contains([]string{"", "http", "tcp"}, mode) {
		return nil, fmt.Errorf("backend %q: mode must be http or tcp, not %q", e.record.Name, mode)
	}
	for i, data := range servers {
		server, err := newServer(data)
		if err != nil {
			return nil, fmt.Errorf("backend %q: servers[%d]: %w", e.record.Name, i, err)
		}
		if slices.ContainsFunc(e.record.Servers, func(s plan.Server) bool { return s.Name == server.Name }) {
			return nil, fmt.Errorf("backend %q: server name %q is used twice", e.record.Name, server.Name)
		}
		e.record.Servers = append(e.record.Servers, server)
	}
	if err := checkLines(e.lines); err != nil {
		return nil, fmt.Errorf("backend %q: %w", e.record.Name, err)
	}
	e.print()
	return e, nil
}

// ingressBackend is newBackend for what package ingress made, which needs no check, and
// is mostly the same as in the last output. The name of a server tells its address.
func (r *Renderer) ingressBackend(b *ingress.Backend) *emitted {
	if e := r.last[b.Name]; e != nil && e.service == b.Service && slices.Equal(e.serverOptions, b.ServerOptions) &&
		slices.EqualFunc(e.record.Servers, b.Servers, func(a, b plan.Server) bool { return a.Name == b.Name }) {
		same := *e // which the last output keeps as it is
		return &same
	}
	e := &emitted{
		service: b.Service, serverOptions: b.ServerOptions,
		record: plan.Backend{Name: b.Name, Servers: b.Servers, DefaultServer: keywords(b.ServerOptions)},
		lines:  checkpoint.BackendText{Comments: []string{b.Service.String()}},
	}
	if slices.Contains(b.ServerOptions, "ssl") {
		// It includes the handshake, for which an application may need a while.
		e.lines.Body = []string{"timeout connect 5s"}
	}
	e.print()
	return e
}

// seal completes the record with the profile above the section, and with digests.
func (e *emitted) seal(profile string) error {
	r := &e.record
	if r.RecordDigest != "" && r.Profile == profile {
		return nil // it is the last output's
	}
	r.Profile, r.BodyDigest, r.CommentsDigest = profile, plan.LinesDigest(e.lines.Body), plan.LinesDigest(e.lines.Comments)
	r.TextDigest = plan.DigestString(e.text)
	var err error
	r.RecordDigest, err = r.ComputeRecordDigest()
	return err
}

// print writes the section, and its shape into the record.
func (e *emitted) print() {
	r := &e.record
	r.Shape, r.ShapeReason = shape(r)
	var b strings.Builder
	b.WriteString("backend " + r.Name + "\n")
	for _, line := range e.lines.Comments {
		b.WriteString("    # " + line + "\n")
	}
	for _, setting := range [][2]string{{"mode", r.Mode}, {"balance", r.Balance}, {"hash-type", r.HashType}} {
		if setting[1] != "" {
			b.WriteString("    " + setting[0] + " " + setting[1] + "\n")
		}
	}
	for _, line := range e.lines.Body {
		b.WriteString("    " + line + "\n")
	}
	if len(r.DefaultServer) > 0 {
		b.WriteString("    default-server" + words(r.DefaultServer) + "\n")
	}
	for _, s := range r.Servers {
		b.WriteString(serverLine(s))
	}
	e.text = b.String()
}

func serverLine(s plan.Server) string {
	line := "    server " + s.Name + " " + net.JoinHostPort(s.Address, strconv.FormatInt(s.Port, 10))
	if s.Weight != nil {
		line += " weight " + strconv.FormatInt(*s.Weight, 10)
	}
	line += words(s.Extra)
	if s.Disabled {
		line += " disabled"
	}
	return line + "\n"
}

func newServer(data any) (plan.Server, error) {
	f := fieldsOf(data, "name", "address", "port", "weight", "disabled", "extra")
	s := plan.Server{
		Name: f.name("name"), Address: f.text("address"), Port: f.number("port", 1, 65535),
		Disabled: f.flag("disabled"), Extra: keywords(f.lines("extra")),
	}
	if _, ok := f.data["weight"]; ok {
		weight := f.number("weight", 0, api.MaxWeight)
		s.Weight = &weight
	}
	if _, err := netip.ParseAddr(s.Address); err != nil && !hostName.MatchString(s.Address) {
		f.fail("address %q is neither an IP address nor a host name", s.Address)
	}
	return s, f.err
}

// shape says whether the runtime API could create and fill the backend. Dynamic
// servers need a dynamic balance algorithm and known addresses, and take only
// some keywords.
func shape(r *plan.Backend) (shape, reason string) {
	algorithm, _, _ := strings.Cut(r.Balance, " ")
	switch {
	case len(r.DefaultServer) > 0:
		return plan.ShapeStructural, "default-server is set"
	case !slices.Contains([]string{"", "roundrobin", "leastconn", "random"}, algorithm) && !strings.HasPrefix(algorithm, "random("):
		return plan.ShapeStructural, "balance " + algorithm + " is not dynamic"
	}
	for _, s := range r.Servers {
		if len(s.Extra) > 0 {
			return plan.ShapeStructural, "server " + s.Name + " has extra keywords"
		}
		if _, err := netip.ParseAddr(s.Address); err != nil {
			return plan.ShapeStructural, "server " + s.Name + " has a host name"
		}
	}
	return plan.ShapeDynamic, ""
}

func keywords(lines []string) (out []plan.Keyword) {
	for _, line := range lines {
		words := strings.Fields(line)
		out = append(out, plan.Keyword{Name: words[0], Args: words[1:]})
	}
	return out
}

// words are keywords as a line has them, each after a blank.
func words(keywords []plan.Keyword) (out string) {
	for _, k := range keywords {
		out += " " + strings.Join(append([]string{k.Name}, k.Args...), " ")
	}
	return out
}

// checkLines keeps a body from ending its own section or smuggling in servers
// that the record would not know.
func checkLines(lines checkpoint.BackendText) error {
	for _, line := range lines.Body {
		switch word := strings.Fields(line)[0]; {
		case slices.Contains(sectionKeywords, word):
			return fmt.Errorf("option %q would start another section", line)
		case slices.Contains([]string{"server", "server-template", "default-server", "mode", "balance", "hash-type"}, word):
			return fmt.Errorf("option %q has a key of its own", line)
		}
	}
	return nil
}

// fields reads the members of a dict that a template made. The first problem is
// kept, so that a reader can ask for everything and check once.
type fields struct {
	data map[string]any
	err  error
}

// fieldsOf refuses keys that are not known: a misspelt one would silently serve
// something else.
func fieldsOf(data any, known ...string) *fields {
	dict, ok := data.(map[string]any)
	f := &fields{data: dict}
	if !ok {
		f.fail("must be a dict, is %T", data)
	}
	for _, key := range keys(dict) {
		if !slices.Contains(known, key) {
			f.fail("unknown key %q, known are %s", key, strings.Join(known, ", "))
		}
	}
	return f
}

func (f *fields) fail(format string, args ...any) {
	if f.err == nil {
		f.err = fmt.Errorf(format, args...)
	}
}

// name is a required identifier of HAProxy.
func (f *fields) name(key string) string {
	text := f.text(key)
	if !api.ProperName.MatchString(text) {
		f.fail("%s %q must be 1 to 128 of A-Z a-z 0-9 _ . : -", key, text)
	}
	return text
}

// text is one line, or empty when the key is absent.
func (f *fields) text(key string) string { return f.line(key, f.data[key]) }

func (f *fields) line(key string, value any) string {
	text, ok := value.(string)
	if !ok && value != nil {
		f.fail("%s must be a text, is %T", key, value)
	}
	text = strings.TrimSpace(text)
	if strings.ContainsFunc(text, isControl) {
		f.fail("%s must be one line without control characters", key)
	}
	return text
}

func isControl(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }

func (f *fields) flag(key string) bool {
	flag, ok := f.data[key].(bool)
	if !ok && f.data[key] != nil {
		f.fail("%s must be true or false, is %T", key, f.data[key])
	}
	return flag
}

// number is required. Numbers come as whatever JSON, YAML or a template made.
func (f *fields) number(key string, low, high int64) int64 {
	n, err := strconv.ParseInt(fmt.Sprint(f.data[key]), 10, 64)
	if err != nil || n < low || n > high {
		f.fail("%s %v must be a whole number between %d and %d", key, f.data[key], low, high)
	}
	return n
}

// list takes a text for a list of its lines.
func (f *fields) list(key string) []any {
	var texts []string
	switch value := f.data[key].(type) {
	case nil:
	case []any:
		return value
	case []string:
		texts = value
	case string:
		texts = strings.Split(value, "\n")
	default:
		f.fail("%s must be a list, is %T", key, value)
	}
	out := make([]any, 0, len(texts))
	for _, text := range texts {
		out = append(out, text)
	}
	return out
}

// lines are a list of single lines. Blank ones are dropped.
func (f *fields) lines(key string) []string {
	var out []string
	for i, value := range f.list(key) {
		if line := f.line(fmt.Sprintf("%s[%d]", key, i), value); line != "" {
			out = append(out, line)
		}
	}
	return out
}
