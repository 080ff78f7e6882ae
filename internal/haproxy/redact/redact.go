// Package redact removes quoted input from error messages of HAProxy and of templates.
//
// Such messages end up in conditions, events, Leases and logs, whose readers may not read Secrets.
// Searching a message for known secrets is not enough, because a template can split or decode a
// value before it causes an error. A quotation is therefore kept only if it is known to be public.
// The package is pure.
package redact

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

const (
	// Placeholder replaces the text that was removed.
	Placeholder = "[redacted]"
	// maxTextBytes limits the length of a message, and thereby the cost of redacting it.
	maxTextBytes = 4 << 10
	// minFragmentBytes is the length from which a word also matches inside a longer private word.
	// Shorter words occur in any large amount of base64.
	minFragmentBytes = 6
	ellipsis         = "…"
)

// vocabulary holds common words of error messages. They count as public, because they reveal
// nothing even if a private input contains them. The last line lists keywords that HAProxy has
// removed, which an old checkpoint may use.
const vocabulary = `a an and are as at be because but by can cannot could did does during for from got has have if in is it its may
maybe mean must no not of on one only or so t s than that the this to use was when while with would you
address after alert already allow allowed argument before calling certificate character code configuration directive directives entry
error errors exceeds expected expects fail failed file files found haproxy invalid key keyword limit line list load map missing more
name open outside output parsing position private read rejected reload required run section socket stage supports unable unexpected
unknown unsafe valid validation value warning family supported
acl backend bind ca-file check crt crt-list default-path config defaults errorfile frontend global http http-request http-response
listen lua-load option proxy server ssl tcp timeout use_backend --allow-unsafe-directives 192.0.2.0/24
nbproc reqadd reqallow reqdel reqdeny reqiallow reqidel reqideny reqirep reqrep rspadd rspdel rspidel rspirep rsprep program`

var (
	// quotation matches quoted text. An apostrophe inside a word does not start a quotation. Truncation
	// can remove the closing quotation mark.
	quotation = `\B'[^']*'|"(?:[^"\\]|\\.)*"?|` + "`[^`]*`?" + `|<[^<>]*>`
	// piece matches a quotation or a word. Addresses, paths and host names are single words.
	piece = regexp.MustCompile(quotation + "|[^\\s'\"`()\\[\\]{}<>,;=]+")
	// printedValue matches the text/template errors that end with a value in no quotation marks.
	printedValue = regexp.MustCompile(`error calling (?:fail|required): |can't iterate over |can't use `)
	// position matches a file name with a line number.
	position = regexp.MustCompile(`^(.+):\d+$`)
	number   = regexp.MustCompile(`^\d+$`)
	// keyword matches text that could be one of HAProxy's keywords.
	keyword = regexp.MustCompile(`^[a-z][a-z._ -]{3,}$`)
	// keywordList matches HAProxy's list of all keywords that a directive accepts, if it has more than twelve.
	keywordList = regexp.MustCompile(`\b(expects|supports) '[\w.()*<>-]+'(?:,? (?:and |or )?'[\w.()*<>-]+'){12,}`)
	// credential matches a credential that is written literally in a template.
	credential      = regexp.MustCompile(`(?i)\b(?:` + strings.Join(credentialWords, "|") + `)\\?[ \t]+[^\s{]+`)
	credentialWords = []string{"PASSWORD", "AUTH", "BEARER", "BASIC"}
	// unquote removes the characters that HAProxy removes when it parses a word.
	unquote = strings.NewReplacer(`"`, "", `'`, "", `\`, "")
)

// Filter redacts messages about one set of inputs. It ignores case.
type Filter struct {
	public, private string
	// complete is true if private holds everything that a message can quote.
	complete bool
}

// ForTemplate returns a Filter for the errors of a template. public holds the template's text and
// the names of objects, and private the content of Secrets and HTTP resources.
func ForTemplate(public, private []string) *Filter {
	return &Filter{
		public:  strings.ToLower(vocabulary + "\n" + withoutCredentials(strings.Join(public, "\n"))),
		private: strings.ToLower(strings.Join(private, "\n")),
	}
}

// withoutCredentials replaces each match of credential with a newline. It searches only the lines that have one of
// the expression's words, because a search of a whole template takes milliseconds.
func withoutCredentials(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		upper := strings.ToUpper(line)
		if slices.ContainsFunc(credentialWords, func(word string) bool { return strings.Contains(upper, word) }) {
			line = credential.ReplaceAllString(line, "\n")
		}

		out.WriteString(line)
	}
	return out.String()
}

// ForOutput returns a Filter for HAProxy's messages about an output. Everything in the output is
// private, except for the names of its files and backends and the text in public.
func ForOutput(output *checkpoint.Output, public ...string) *Filter {
	names := []string{plan.ConfigPath}
	private := []string{string(output.Configuration), unquote.Replace(string(output.Configuration))}
	for _, a := range output.Artifacts {
		names = append(names, a.RuntimePath)
		private = append(private, string(a.Content))
	}

	for name := range output.Backends {
		names = append(names, name)
	}

	f := ForTemplate(append(names, public...), private)
	f.complete = true
	return f
}

// Quote returns text if it is public as a whole, and Placeholder otherwise.
func (f *Filter) Quote(text string) string {
	if f.isPublic(text) {
		return text
	}
	return Placeholder
}

// OmitKeywordLists removes long lists of valid keywords from a message of HAProxy. They would be partly
// redacted, and would push the invalid word and HAProxy's suggestion past the limit of a message.
func OmitKeywordLists(text string) string {
	return keywordList.ReplaceAllString(text, "$1 a valid keyword")
}

// Message truncates text to 4 KiB and replaces every quotation that is not public, and every other
// word that occurs in private data, with Placeholder. Line numbers are kept.
//
//	before: parsing [haproxy.cfg:12] : unknown keyword 's3cret' in 'backend' section
//	after:  parsing [haproxy.cfg:12] : unknown keyword '[redacted]' in 'backend' section
//
// Two kinds of words are treated like quotations, and kept only if they are public, because a search of the private data
// could miss them: truncated words, and the words of a value that a template error prints (see printedValue).
func (f *Filter) Message(text string) string {
	text = OmitKeywordLists(text)
	if len(text) > maxTextBytes {
		text = strings.ToValidUTF8(text[:maxTextBytes], "") + " " + ellipsis
	}

	valueStart := len(text)
	if found := printedValue.FindStringIndex(text); found != nil {
		valueStart = found[1]
	}

	var out strings.Builder
	done := 0 // out covers text[:done]
	for _, at := range piece.FindAllStringIndex(text, -1) {
		start, end, keep := f.classify(text, at[0], at[1], valueStart)
		if !keep {
			out.WriteString(text[done:start] + Placeholder)
			done = end
		}
	}
	return out.String() + text[done:]
}

// classify decides whether the quotation or word text[start:end] may stay. It also returns the range to replace otherwise,
// which excludes quotation marks and trailing punctuation. text[valueStart:] is the value that a template error prints.
func (f *Filter) classify(text string, start, end, valueStart int) (from, to int, keep bool) {
	if strings.ContainsAny(text[start:start+1], "'\"`<") {
		start++
		// Truncation may have removed the closing quotation mark.
		if end > start && strings.ContainsAny(text[end-1:end], "'\"`>") {
			end--
		}
		return start, end, f.keepsQuotation(text[start:end])
	}

	// The rest of a truncated word may be too short to be recognized as private.
	cutOff := strings.Contains(text[start:end], "...") || strings.HasPrefix(text[end:], " "+ellipsis)
	end = start + len(strings.TrimRight(text[start:end], ".:?"))
	word := text[start:end]
	if word == ellipsis || f.isPublic(word) || f.isPosition(text[:start], word) {
		return start, end, true
	}

	searchable := start < valueStart && !cutOff
	return start, end, searchable && !f.hasPrivatePart(word)
}

// keepsQuotation reports whether quoted text may stay in a message. It keeps public text. It also
// keeps keywords that occur in no private data, such as those that HAProxy suggests for a typo.
func (f *Filter) keepsQuotation(text string) bool {
	if f.isPublic(text) {
		return true
	}
	return f.complete && keyword.MatchString(text) && !strings.Contains(f.private, text)
}

func (f *Filter) isPublic(text string) bool {
	return text == "" || containsWord(f.public, strings.ToLower(text))
}

// isPosition reports whether word, which follows the text before, is a line number.
func (f *Filter) isPosition(before, word string) bool {
	if found := position.FindStringSubmatch(word); found != nil {
		return strings.HasSuffix(before, "[") && f.isPublic(found[1])
	}
	return strings.HasSuffix(before, "line ") && number.MatchString(word)
}

// hasPrivatePart reports whether a word, or a part of it between punctuation, is private.
func (f *Filter) hasPrivatePart(word string) bool {
	word = strings.ToLower(word)
	for _, part := range append(strings.FieldsFunc(word, isBoundary), word) {
		found := containsWord(f.private, part) || f.isPrivateFragment(part)
		if found && !f.isPublic(part) {
			return true
		}
	}
	return false
}

// isPrivateFragment reports whether text occurs only in private data, possibly inside a longer word.
func (f *Filter) isPrivateFragment(text string) bool {
	return len(text) >= minFragmentBytes && strings.Contains(f.private, text) && !strings.Contains(f.public, text)
}

// containsWord reports whether word occurs in text with no letter or digit next to it.
func containsWord(text, word string) bool {
	for from := 0; ; {
		at := strings.Index(text[from:], word)
		if at < 0 {
			return false
		}

		at += from
		before, _ := utf8.DecodeLastRuneInString(text[:at])
		after, _ := utf8.DecodeRuneInString(text[at+len(word):])
		if isBoundary(before) && isBoundary(after) {
			return true
		}

		// Skip the rest of this word, so that repetitive text does not take quadratic time.
		rest := strings.IndexFunc(text[at:], isBoundary)
		if rest < 0 {
			return false
		}

		from = at + max(rest, 1)
	}
}

func isBoundary(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
