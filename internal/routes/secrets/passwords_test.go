package secrets

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

func TestFormatPasswords_KeepsUsableEntries(t *testing.T) {
	const hash = "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="
	for file, want := range map[string]string{
		"ann:" + hash + ":comment\r\n\n#bob:" + hash:                  "ann:" + hash + "\n0",
		"ann:!\nann:" + hash + "\nbob:" + hash:                        "bob:" + hash + "\n1",
		"ann:$2y$13$" + strings.Repeat("a", 53):                       "no supported password hash",
		strings.Repeat("a", policy.MaxPasswordFileBytes) + ":" + hash: "more than",
		"": "no users",
	} {
		content, skipped, err := formatPasswords(strings.Split(file, "\n"))
		if got := fmt.Sprint(string(content), skipped, err); !strings.Contains(got, want) {
			t.Errorf("%.80q: got %.200q, want %q", file, got, want)
		}
	}
}
