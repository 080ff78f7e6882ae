package syntax

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// MaxKeyBytes is the longest pattern that HAProxy can keep in a tree. A node stores twice the position of a bit in a
// signed 16-bit field, and HAProxy checks no length (struct eb_node). From 2,048 bytes on, a lookup can miss its key.
// A prefix of 8,192 bytes matches everything.
const MaxKeyBytes = 2047

// Patterns is a file of a map or an ACL, or one pattern that is written in an ACL.
type Patterns struct {
	// Only one of File and Inline is set.
	File, Inline string
	// HasValues means that the pattern is only the first word of each line of the file.
	HasValues bool
	// InTree is true for the methods str and beg, unless they ignore case. The other methods for text use a list.
	InTree bool
}

var (
	// mapConverter captures the method and the file of a converter such as map_beg_int(FILE,0).
	mapConverter = regexp.MustCompile(`,\s*map(?:_([a-z]+)\w*)?\(\s*["']?([^,)"']+)`)
	// listKeyword matches an ACL keyword such as path_reg or hdr_sub(host), whose name selects a method without a tree.
	listKeyword = regexp.MustCompile(`^[\w.]+_(dir|dom|end|reg|sub)\b`)
)

// Loads reports whether the patterns come from a file of an output. The configuration may spell its path in another way,
// such as opt@./maps//hosts.map.
func (p Patterns) Loads(file string) bool { return strings.HasSuffix(path.Clean(p.File), file) }

// PatternsOf returns the patterns that a line of a configuration or of an SPOE file loads.
func PatternsOf(line string) (all []Patterns) {
	words := Words(line)
	for at, word := range words {
		all = append(all, MapsOf(word)...)

		// HAProxy reads any number of negations as part of the next word, as in "!{".
		startsACL := strings.TrimLeft(word, "!") == "{" || at == 1 && words[0] == "acl"
		if startsACL && at+1 < len(words) {
			all = append(all, patternsOfACL(words[at+1], words[at+2:])...)
		}
	}
	return all
}

// MapsOf returns the maps that the converters in a sample expression or in a log format load.
func MapsOf(text string) (all []Patterns) {
	for _, found := range mapConverter.FindAllStringSubmatch(text, -1) {
		all = append(all, Patterns{File: found[2], HasValues: true, InTree: found[1] == "" || usesTree(found[1])})
	}
	return all
}

func usesTree(method string) bool { return method == "str" || method == "beg" }

// patternsOfACL reads the flags and patterns that follow the expression of an ACL. A flag applies only to later patterns.
func patternsOfACL(expression string, words []string) (all []Patterns) {
	if end := slices.Index(words, "}"); end >= 0 {
		words = words[:end]
	}

	hasTreeMethod := !listKeyword.MatchString(expression)
	var ignoresCase, hasValues, areFlagsEnded bool
	for at := 0; at < len(words); at++ {
		inTree := hasTreeMethod && !ignoresCase
		switch word := words[at]; {
		case areFlagsEnded || !strings.HasPrefix(word, "-"):
			areFlagsEnded = true
			all = append(all, Patterns{Inline: word, InTree: inTree})
		case word == "--":
			areFlagsEnded = true
		case word == "-i":
			ignoresCase = true
		case word == "-M":
			hasValues = true
		case at+1 == len(words): // the remaining flags need an argument
		case word == "-f":
			at++
			all = append(all, Patterns{File: words[at], HasValues: hasValues, InTree: inTree})
		case word == "-m":
			at++
			hasTreeMethod = usesTree(words[at])
		case word == "-u":
			at++
		}
	}
	return all
}
