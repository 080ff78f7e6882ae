package runtimeops

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// CRTListUse describes how the listeners of a configuration use a crt-list.
type CRTListUse struct {
	// StrictSNI is true if no listener serves the list's first certificate as its default.
	StrictSNI bool
}

// FindCRTLists returns, by path, the crt-lists whose lines alone decide which certificate a client gets. Only those can be
// updated at runtime. An example is files/sites in:
//
//	bind :443 ssl crt-list files/sites strict-sni
//
// It omits a list if one of its listeners has other certificates too, or if the configuration uses the file in another
// way. With crt-base or crt-store it returns nil, because the lines then need not name files relative to the configuration.
func FindCRTLists(config []byte) map[string]CRTListUse {
	config = plan.WithoutClientStore(config)
	for _, directive := range []string{"crt-base", "crt-store"} {
		for words := range linesContaining(config, directive) {
			if words[0] == directive {
				return nil
			}
		}
	}

	lists := map[string]CRTListUse{}
	for words := range linesContaining(config, "crt-list") {
		if name := onlyCRTList(words); name != "" {
			lists[name] = CRTListUse{}
		}
	}

	for name := range lists {
		if use, exclusive := crtListUse(config, name); exclusive {
			lists[name] = use
		} else {
			delete(lists, name)
		}
	}
	return lists
}

// crtListUse examines the lines that refer to a crt-list. exclusive is true if all are bind lines without other certificates.
func crtListUse(config []byte, name string) (use CRTListUse, exclusive bool) {
	use.StrictSNI = true
	for words := range linesContaining(config, name) {
		if !syntax.MayNameFile(words, name) {
			continue
		}
		if onlyCRTList(words) != name {
			return CRTListUse{}, false
		}
		if !slices.Contains(words, "strict-sni") || slices.Contains(words, "no-strict-sni") {
			use.StrictSNI = false
		}
	}
	return use, true
}

// onlyCRTList returns the crt-list of a bind line that has no other certificates, or "".
func onlyCRTList(words []string) string {
	at := slices.Index(words, "crt-list")
	if words[0] != "bind" || at < 0 || at+1 == len(words) {
		return ""
	}
	hasOthers := slices.Contains(words[at+1:], "crt-list") || slices.Contains(words, "crt") || slices.Contains(words, "default-crt")
	if hasOthers {
		return ""
	}
	return words[at+1]
}

// linesContaining yields the words of each line that contains text, up to the first word that
// starts a comment. It skips lines that are only a comment.
func linesContaining(config []byte, text string) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		for rest := config; ; {
			at := bytes.Index(rest, []byte(text))
			if at < 0 {
				return
			}

			var line []byte
			line, rest, _ = bytes.Cut(rest[bytes.LastIndexByte(rest[:at], '\n')+1:], []byte("\n"))
			words := strings.Fields(string(line))
			if end := slices.IndexFunc(words, func(word string) bool { return word[0] == '#' }); end >= 0 {
				words = words[:end]
			}
			if len(words) > 0 && !yield(words) {
				return
			}
		}
	}
}
