package parse

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// maxSnippetBytes bounds the work for one snippet, including its comments.
const maxSnippetBytes = 16 << 10

const snippetSpace = " \t\r\n"

// snippetWord matches a word in double quotes, in single quotes or without quotes. A word without quotes must not
// contain a character that nginx could read as syntax. As in nginx, # starts a comment only between words.
var snippetWord = regexp.MustCompile(`^(?s:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|(?:\$\{\w+\}|\\\S|[^\s;{}"'\\])+)`)

var snippetEscapes = strings.NewReplacer(`\"`, `"`, `\'`, `'`, `\\`, `\`, `\t`, "\t", `\r`, "\r", `\n`, "\n")

// maxArgumentsOf returns the number of arguments that nginx allows for a directive, or zero if no limit is known.
func maxArgumentsOf(name string) int {
	if group := directivesByName[name]; group != nil {
		return group.maxArguments
	}
	return 0
}

var errNoSemicolon = errors.New("does not end with a semicolon; add one, and quote any value that has spaces")

func hasTooManyArguments(words []string) bool {
	if len(words) == 0 {
		return false
	}
	limit := maxArgumentsOf(words[0])
	return limit > 0 && len(words)-1 > limit
}

// directive is one nginx statement. words has its name and arguments, without quotes. Only blockDirectives have a block.
type directive struct {
	words []string
	block []directive
	// err is set if the words are incomplete.
	err error
}

// blockDirectives are read by block.add, so they have no row in directiveTable.
var blockDirectives = []string{"location", "if", "limit_except"}

var (
	errMalformed   = errors.New("is malformed")
	errUnsupported = errors.New("is not supported")
)

// syntaxError says why a directive cannot be read. rest is the text at which reading stopped.
func syntaxError(name, rest string) error {
	takesNoBlock := maxArgumentsOf(name) > 0
	opensBlock := name != "" && !takesNoBlock && strings.HasPrefix(rest, "{")
	switch {
	case strings.HasPrefix(name, "if("):
		return fmt.Errorf("%w, and needs a space after if", errMalformed)
	case opensBlock && slices.Contains(blockDirectives, name):
		return fmt.Errorf("%w inside another block", errUnsupported)
	case opensBlock:
		return errUnsupported
	}
	return errMalformed
}

// parseDirectives splits an nginx snippet into directives. It rejects all blocks except for one level of blockDirectives.
// Its errors quote only the names of directives. It continues after a malformed directive, and then returns the
// directives together with the error, so that the caller can name all that are unusable.
func parseDirectives(text string) (directives []directive, err error) {
	if len(text) > maxSnippetBytes {
		return nil, fmt.Errorf("the snippet exceeds %d bytes", maxSnippetBytes)
	}

	// words has the unfinished directive. list is where it will be appended: the top level, or the open block.
	var words []string
	list := &directives
	for {
		text = strings.TrimLeft(text, snippetSpace)
		inBlock := list != &directives
		mayOpenBlock := words != nil && slices.Contains(blockDirectives, words[0]) && !inBlock
		atEnd := text == "" || text[0] == '}'
		if hasTooManyArguments(words) || (atEnd && words != nil) {
			return nil, cmp.Or(err, fmt.Errorf("directive %d%s %w", len(*list)+1, directiveLabel(words[0]), errNoSemicolon))
		}

		switch {
		case text == "" && !inBlock:
			return directives, err
		case text == "":
			return nil, cmp.Or(err, errors.New("the last block does not end with a brace"))
		case text[0] == '#':
			_, text, _ = strings.Cut(text, "\n")
		case text[0] == ';' && words != nil:
			*list = append(*list, directive{words: words})
			words = nil
			text = text[1:]
		case text[0] == '{' && mayOpenBlock:
			directives = append(directives, directive{words: words})
			list = &directives[len(directives)-1].block
			words = nil
			text = text[1:]
		case text[0] == '}' && inBlock:
			list = &directives
			text = text[1:]
		default:
			word, rest, ok := cutWord(text, words != nil && words[0] == "if")
			text = rest
			words = append(words, word)
			if !ok {
				cause := syntaxError(words[0], text)
				*list = append(*list, directive{words: words, err: cause})
				err = cmp.Or(err, fmt.Errorf("directive %d%s %w", len(*list), directiveLabel(words[0]), cause))
				words = nil
				text = skipDirective(text)
			}
		}
	}
}

// cutWord returns the first word of text without its quotes and escapes, and the text after it. If the word is missing or
// runs into other text, as in "a"b, ok is false and the word is returned as it was written. In a condition, a
// closing parenthesis may follow a quoted word.
func cutWord(text string, inCondition bool) (word, rest string, ok bool) {
	word = snippetWord.FindString(text)
	rest = text[len(word):]
	isDelimited := rest == "" || strings.Contains(snippetSpace+";{", rest[:1]) || inCondition && rest[0] == ')'
	if word == "" || !isDelimited {
		return word, rest, false
	}
	if word[0] == '"' || word[0] == '\'' {
		word = word[1 : len(word)-1]
	}
	return snippetEscapes.Replace(word), rest, true
}

// skipDirective returns the text after the semicolon or the block that ends the current directive. It may guess wrong,
// which affects only the error message.
func skipDirective(text string) string {
	depth := 0
	var closer byte // ends the current quotation or comment
	for at := 0; at < len(text); at++ {
		switch c := text[at]; {
		case c == '\\':
			at++
		case closer != 0:
			if c == closer {
				closer = 0
			}
		case c == '"', c == '\'':
			closer = c
		case c == '#':
			closer = '\n'
		case c == '{':
			depth++
		case c == '}' && depth > 1:
			depth--
		case c == '}', c == ';' && depth == 0:
			return text[at+1:]
		}
	}
	return ""
}
