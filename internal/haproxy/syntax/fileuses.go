package syntax

import (
	"path"
	"slices"
	"strings"
)

// MayNameFile reports whether one of the FileArguments of a line contains a file's name.
func MayNameFile(words []string, name string) bool {
	return len(words) > 0 && slices.ContainsFunc(FileArguments(words), func(word string) bool { return strings.Contains(word, name) })
}

// FileArguments returns the words of a configuration line that may refer to a file. It omits the
// keyword, and the names, cookie attributes and SNI values that tenants choose. Those can look like any path.
// words must not be empty.
func FileArguments(words []string) []string {
	arguments := words[1:]
	switch words[0] {
	case "backend", "cookie", "description", "dynamic-cookie-key":
		return nil
	case "server": // server NAME ADDRESS OPTIONS
		arguments = words[min(3, len(words)):]
	}

	if !slices.ContainsFunc(arguments, isConstantString) {
		return arguments // Most lines need no copy.
	}
	return slices.DeleteFunc(slices.Clone(arguments), isConstantString)
}

// isConstantString reports whether a word is an expression such as str(example.org), without a converter.
func isConstantString(word string) bool {
	argument, found := strings.CutPrefix(word, "str(")
	return found && strings.Count(argument, ")") == 1 && strings.HasSuffix(argument, ")")
}

// UsesMapOnlyWith reports whether a configuration uses a map file, and only as the argument of one of some converters,
// as in "path,map_beg(maps/a.map)". Any other mention in FileArguments, for example in an ACL, makes it return false.
func UsesMapOnlyWith(text, file string, converters []string) bool {
	dir, base := path.Split(file)
	used := false
	for from := 0; ; {
		at := strings.Index(text[from:], base)
		if at < 0 {
			return used
		}

		at += from
		from = at + len(base)
		lineStart := strings.LastIndexByte(text[:at], '\n') + 1
		line, _, _ := strings.Cut(text[lineStart:], "\n")
		if strings.HasPrefix(strings.TrimLeft(line, " \t"), "#") || !MayNameFile(strings.Fields(line), base) {
			continue
		}

		before, ok := strings.CutSuffix(text[lineStart:at], "("+dir)
		converter := before[strings.LastIndexFunc(before, func(r rune) bool { return !IsNameRune(r) })+1:]
		endsArgument := from < len(text) && (text[from] == ')' || text[from] == ',')
		if !ok || !endsArgument || !slices.Contains(converters, converter) {
			return false
		}

		used = true
	}
}

// IsNameRune reports whether r is valid in a backend or server name.
func IsNameRune(r rune) bool {
	switch {
	case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9':
		return true
	case r == '_', r == '-', r == '.', r == ':':
		return true
	}
	return false
}
