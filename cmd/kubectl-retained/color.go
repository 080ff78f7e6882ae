package main

import (
	"io"
	"os"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// colorModes are the values of --color, the same as in git and ls.
var colorModes = []string{"auto", "always", "never"}

// colorMode is one of colorModes.
type colorMode string

func (c *colorMode) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar((*string)(c), "color", "auto", "When to use colors: auto (on a terminal, unless NO_COLOR is set), always or never.")
	registerCompletion(cmd, "color", cobra.FixedCompletions(colorModes, cobra.ShellCompDirectiveNoFileComp))
}

func isTerminal(stream any) bool {
	if w, ok := stream.(erasingWriter); ok {
		stream = w.Writer
	}

	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// enabled reports whether output to out is colored. As no-color.org specifies, a non-empty
// NO_COLOR disables colors unless the flag overrides it.
func (c colorMode) enabled(out io.Writer) bool {
	if c != "auto" {
		return c == "always"
	}
	plain := os.Getenv("NO_COLOR") != "" || os.Getenv("TERM") == "dumb"
	return isTerminal(out) && !plain
}

// formatDiff prepares a diff for out. Uncolored output that does not go to a terminal is left
// unchanged, so that it remains a valid patch.
func (c colorMode) formatDiff(diff string, out io.Writer) string {
	switch {
	case c.enabled(out):
		return colorizeLines(diff, map[string]string{"@@": "\x1b[36m", "-": "\x1b[31m", "+": "\x1b[32m"})
	case isTerminal(out):
		return colorizeLines(diff, nil)
	}
	return diff
}

// colorizeLines colors each line by its prefix. It also replaces control characters, so that
// stored content cannot inject terminal escape sequences.
func colorizeLines(diff string, colors map[string]string) string {
	var out strings.Builder
	for line := range strings.Lines(diff) {
		text := strings.Map(replaceControl, strings.TrimSuffix(line, "\n"))
		start := ""
		end := ""
		for prefix, color := range colors {
			if strings.HasPrefix(line, prefix) {
				start = color
				end = "\x1b[0m"
			}
		}

		out.WriteString(start + text + end + "\n")
	}
	return out.String()
}

func replaceControl(r rune) rune {
	if r != '\t' && unicode.IsControl(r) {
		return '?'
	}
	return r
}
