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
var snippetWord = regexp.MustCompile(`^(?s:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|(?:\$\{\w+\}|[^\s;{}"'\\#])+)`)

var snippetEscapes = strings.NewReplacer(`\"`, `"`, `\'`, `'`, `\\`, `\`, `\t`, "\t", `\r`, "\r", `\n`, "\n")

// parseDirectives splits an nginx snippet into directives, and each directive into its unquoted words. It rejects
// blocks. Its errors quote only the names of directives.
func parseDirectives(text string) (directives [][]string, err error) {
	const space = " \t\r\n"
	if len(text) > maxSnippetBytes {
		return nil, fmt.Errorf("the snippet exceeds %d bytes", maxSnippetBytes)
	}
	var words []string
	for {
		text = strings.TrimLeft(text, space)
		switch {
		case text == "" && words == nil:
			return directives, nil
		case text == "":
			return nil, errors.New("the last directive does not end with a semicolon")
		case text[0] == '#':
			_, text, _ = strings.Cut(text, "\n")
		case text[0] == ';' && words != nil:
			directives = append(directives, words)
			words = nil
			text = text[1:]
		default:
			word := snippetWord.FindString(text)
			text = text[len(word):]
			if word == "" || text != "" && !strings.Contains(space+";", text[:1]) {
				words = append(words, word)
				return nil, fmt.Errorf("directive %d%s is malformed, or is a block such as if or location", len(directives)+1, directiveLabel(words[0]))
			}
			if word[0] == '"' || word[0] == '\'' {
				word = snippetEscapes.Replace(word[1 : len(word)-1])
			}
			words = append(words, word)
		}
	}
}
