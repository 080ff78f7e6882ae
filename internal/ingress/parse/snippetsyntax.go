package parse

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// maxSnippetBytes bounds the work for one snippet, including its comments.
const maxSnippetBytes = 16 << 10

// snippetWord matches a word in double quotes, in single quotes or without quotes. A word without quotes must not
// contain a character that nginx could read as syntax.
var snippetWord = regexp.MustCompile(`^(?s:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|(?:\$\{\w+\}|\\\S|[^\s;{}"'\\#])+)`)

var snippetEscapes = strings.NewReplacer(`\"`, `"`, `\'`, `'`, `\\`, `\`, `\t`, "\t", `\r`, "\r", `\n`, "\n")

// maxArguments has the limits of nginx. A directive that exceeds its limit has run into the next one.
var maxArguments = map[string]int{
	"allow": 1, "deny": 1, "return": 2, "rewrite": 3, "add_header": 3,
	"proxy_set_header": 2, "grpc_set_header": 2, "proxy_hide_header": 1, "grpc_hide_header": 1,
}

var errNoSemicolon = errors.New("does not end with a semicolon; add one, and quote any value that has spaces")

func hasTooManyArguments(words []string) bool {
	if len(words) == 0 {
		return false
	}
	limit, known := maxArguments[words[0]]
	return known && len(words)-1 > limit
}

// directive has unquoted words. Only a location has a block.
type directive struct {
	words []string
	block []directive
}

// parseDirectives splits an nginx snippet into directives. It rejects all blocks except for one level of locations.
// Its errors quote only the names of directives.
func parseDirectives(text string) (directives []directive, err error) {
	const space = " \t\r\n"
	if len(text) > maxSnippetBytes {
		return nil, fmt.Errorf("the snippet exceeds %d bytes", maxSnippetBytes)
	}
	var words []string
	list := &directives
	for {
		text = strings.TrimLeft(text, space)
		inLocation := list != &directives
		mayOpenBlock := words != nil && words[0] == "location" && !inLocation
		atEnd := text == "" || text[0] == '}'
		switch {
		case hasTooManyArguments(words), atEnd && words != nil:
			return nil, fmt.Errorf("directive %d%s %w", len(*list)+1, directiveLabel(words[0]), errNoSemicolon)
		case text == "" && words == nil && !inLocation:
			return directives, nil
		case text == "":
			return nil, errors.New("the last location does not end with a brace")
		case text[0] == '#':
			_, text, _ = strings.Cut(text, "\n")
		case text[0] == ';' && words != nil, text[0] == '{' && mayOpenBlock:
			*list = append(*list, directive{words: words})
			if text[0] == '{' {
				list = &directives[len(directives)-1].block
			}
			words = nil
			text = text[1:]
		case text[0] == '}' && words == nil && inLocation:
			list = &directives
			text = text[1:]
		default:
			word := snippetWord.FindString(text)
			text = text[len(word):]
			isDelimited := text == "" || strings.Contains(space+";{", text[:1])
			if word == "" || !isDelimited {
				words = append(words, word)
				return nil, fmt.Errorf("directive %d%s is malformed, or is an unsupported block", len(*list)+1, directiveLabel(words[0]))
			}
			if word[0] == '"' || word[0] == '\'' {
				word = word[1 : len(word)-1]
			}
			words = append(words, snippetEscapes.Replace(word))
		}
	}
}
