package reference

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Command describes a command under a heading of the given level: its help text, usage, examples
// and flags. It omits the flags in shared, which may be nil, so that a page can list them once.
//
// The Markdown generator of cobra is not used, because it treats help texts as Markdown, which
// runs their lists of exit codes together, and does not wrap the descriptions of flags.
func Command(level int, cmd *cobra.Command, shared *pflag.FlagSet) string {
	text := fmt.Sprintf("%s %s\n\n", strings.Repeat("#", level), cmd.CommandPath())
	if cmd.Long == "" {
		text += Sentence(cmd.Short) + "\n\n"
	} else {
		text += helpText(cmd.Long)
	}
	text += "Usage: " + Code(cmd.UseLine()) + "\n\n"
	if cmd.Example != "" {
		text += codeBlock("shell", cmd.Example)
	}
	own := pflag.NewFlagSet("own", pflag.ContinueOnError)
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if shared == nil || shared.Lookup(f.Name) == nil {
			own.AddFlag(f)
		}
	})
	return text + Flags(own)
}

// Flags returns a table of the visible flags, with the first line of each description.
func Flags(flags *pflag.FlagSet) string {
	var rows [][]string
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		argument, usage := pflag.UnquoteUsage(f)
		usage, _, _ = strings.Cut(usage, "\n")
		name := Code(strings.TrimSpace("--" + f.Name + " " + argument))
		if f.Shorthand != "" {
			name = Code("-"+f.Shorthand) + ", " + name
		}
		value := f.DefValue
		if slices.Contains([]string{"[]", "false"}, value) {
			value = ""
		}
		rows = append(rows, []string{name, Code(value), Sentence(usage)})
	})
	return Table([]string{"Flag", "Default", "Description"}, rows)
}

// listItem matches the first line of an entry in a two-column list, such as that of exit codes.
var listItem = regexp.MustCompile(`^  (\S+)  +(.*)`)

// helpText converts help text to Markdown. A paragraph is either indented, which makes it code, or
// a title with a two-column list, or prose.
func helpText(help string) string {
	var text string
	for paragraph := range strings.SplitSeq(help, "\n\n") {
		lines := strings.Split(paragraph, "\n")
		switch {
		case strings.HasPrefix(paragraph, "  "):
			text += codeBlock("text", paragraph)
		case len(lines) > 1 && listItem.MatchString(lines[1]):
			var rows [][]string
			for _, line := range lines[1:] {
				if item := listItem.FindStringSubmatch(line); item != nil {
					rows = append(rows, []string{Code(item[1]), item[2]})
				} else {
					rows[len(rows)-1][1] += line
				}
			}
			for _, row := range rows {
				row[1] = Sentence(row[1])
			}
			text += Table([]string{strings.TrimSuffix(lines[0], "s:"), "Meaning"}, rows)
		default:
			text += markUp(paragraph) + "\n\n"
		}
	}
	return text
}

// codeBlock returns a fenced block without the indentation of help texts.
func codeBlock(language, text string) string {
	return "```" + language + strings.ReplaceAll("\n"+text, "\n  ", "\n") + "\n```\n\n"
}

var (
	// literal matches inline code, and the words that should be: flags, environment variables,
	// absolute paths, field paths and lowerCamelCase names.
	literal = regexp.MustCompile("`[^`]*`" + `|haproxy -c|\B--?[a-zA-Z][\w=-]*\b|\$\w+|\B/[a-z][\w/]*|\b[a-z]+(?:[A-Z]\w+|\.[a-z]\w+)+\b`)
	// plainWord matches a first word that can be capitalized, unlike the name of a field.
	plainWord = regexp.MustCompile(`^[a-z][a-z-]*[ ,:;]`)
)

// markUp converts plain text to Markdown.
func markUp(text string) string {
	var out strings.Builder
	escape := strings.NewReplacer("<", `\<`, "*", `\*`)
	done := 0
	for _, at := range literal.FindAllStringIndex(text, -1) {
		// Leave a word alone if it is only part of a longer name, such as a label key.
		if at[0] > 0 && !strings.ContainsRune(" \n(", rune(text[at[0]-1])) || strings.HasPrefix(text[at[1]:], "/") {
			continue
		}
		out.WriteString(escape.Replace(text[done:at[0]]) + Code(strings.Trim(text[at[0]:at[1]], "`")))
		done = at[1]
	}
	return out.String() + escape.Replace(text[done:])
}

// Sentence converts plain text to Markdown that starts with a capital letter and ends with a period.
func Sentence(text string) string {
	text = markUp(strings.Join(strings.Fields(text), " "))
	if plainWord.MatchString(text) {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return strings.TrimSuffix(text, ".") + "."
}

// Program describes the command that newCommand returns, and its subcommands. It clears the
// environment variables from which flags take their defaults.
func Program(t *testing.T, newCommand func() *cobra.Command, shared *pflag.FlagSet) string {
	for _, name := range []string{"POD_IP", "POD_NAME", "POD_NAMESPACE", "POD_UID"} {
		t.Setenv(name, "")
	}
	root := newCommand()
	text := Command(2, root, shared)
	for _, cmd := range root.Commands() {
		// The root command also has the flags of its default subcommand.
		listed := pflag.NewFlagSet("listed", pflag.ContinueOnError)
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if root.Flags().Lookup(f.Name) == f {
				listed.AddFlag(f)
			}
		})
		text += Command(3, cmd, listed)
	}
	return text
}
