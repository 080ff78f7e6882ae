package display

import (
	"regexp"
	"slices"
	"strings"
)

// Kubectl formats the commands that the plugin suggests. They repeat the user's connection flags, so that a pasted
// command goes to the same cluster. The zero value adds no flags.
type Kubectl struct {
	// ClusterFlags select the cluster, and UserFlags the identity. Neither contains a credential.
	ClusterFlags, UserFlags []string
}

// plainWord matches an argument that a shell passes on unchanged. Shells do not expand "!=".
var plainWord = regexp.MustCompile(`^(?:[\w./=,:@+-]|!=)+$`)

// Command returns a line that can be pasted into a shell. The arguments may be untrusted. Every command that the
// plugin suggests is formatted here.
func (k Kubectl) Command(args ...string) string {
	words := []string{"kubectl"}
	for _, word := range slices.Concat(args, k.ClusterFlags, k.UserFlags) { // kubectl accepts no flag before a plugin's name
		if !plainWord.MatchString(word) {
			word = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}

		words = append(words, word)
	}
	return Printable(strings.Join(words, " "))
}

// ForAdministrator returns a Kubectl for the commands that someone else has to run.
func (k Kubectl) ForAdministrator() Kubectl { return Kubectl{ClusterFlags: k.ClusterFlags} }
