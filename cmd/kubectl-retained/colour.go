package main

import (
	"io"
	"os"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// colourChoices are those of git and ls.
var colourChoices = []string{"auto", "always", "never"}

// colour is whether output is coloured: one of colourChoices.
type colour string

func (c *colour) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar((*string)(c), "color", "auto", "Colours: auto (on a terminal, unless NO_COLOR is set), always or never.")
	complete(cmd, "color", cobra.FixedCompletions(colourChoices, cobra.ShellCompDirectiveNoFileComp))
}

func isTerminal(out io.Writer) bool {
	file, ok := out.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// wanted tells whether what goes there is coloured.
func (c colour) wanted(out io.Writer) bool {
	plain := os.Getenv("NO_COLOR") != "" || os.Getenv("TERM") == "dumb"
	return c == "always" || c == "auto" && isTerminal(out) && !plain
}

// apply follows no-color.org: any value of NO_COLOR that is not empty turns colours
// off, but a flag is more explicit. What goes elsewhere than to a terminal stays a
// patch, byte by byte.
func (c colour) apply(diff string, out io.Writer) string {
	switch {
	case c.wanted(out):
		return marked(diff, map[string]string{"@@": "\x1b[36m", "-": "\x1b[31m", "+": "\x1b[32m"})
	case isTerminal(out):
		return marked(diff, nil)
	}
	return diff
}

// marked marks lines by how they begin, and keeps what was stored from giving the
// terminal orders.
func marked(diff string, colours map[string]string) string {
	var out strings.Builder
	for line := range strings.Lines(diff) {
		text := strings.Map(harmless, strings.TrimSuffix(line, "\n"))
		start, end := "", ""
		for prefix, colour := range colours {
			if strings.HasPrefix(line, prefix) {
				start, end = colour, "\x1b[0m"
			}
		}
		out.WriteString(start + text + end + "\n")
	}
	return out.String()
}

func harmless(r rune) rune {
	if r != '\t' && unicode.IsControl(r) {
		return '?'
	}
	return r
}
