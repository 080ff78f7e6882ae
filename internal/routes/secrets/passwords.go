package secrets

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// Passwords is a file for holdfast-auth.
type Passwords struct {
	Path string
	// Content starts with the Secret's ID, so that the file's digest cannot be used to guess the rest.
	Content []byte
	// Skipped counts the entries that cannot be used.
	Skipped int
}

// Passwords reads the htpasswd file in the key "auth" or, with byKey, one user from each key.
func (s *Secret) Passwords(byKey bool) (Passwords, error) {
	extension := ".htpasswd"
	entries := strings.Split(string(s.Data["auth"]), "\n")
	if byKey {
		extension = ".users"
		entries = nil
		for _, user := range slices.Sorted(maps.Keys(s.Data)) {
			entries = append(entries, user+":"+string(s.Data[user]))
		}
	}

	content, skipped, err := formatPasswords(entries)
	if err != nil {
		return Passwords{}, model.Errorf("%s %w", s.Object, err)
	}
	return Passwords{Path: Dir + s.FileStem() + extension, Content: append([]byte(IDPrefix+s.ID+"\n"), content...), Skipped: skipped}, nil
}

// HashAdvice is the fix for an unsupported hash.
var HashAdvice = fmt.Sprintf("use bcrypt with a cost of at most %d, apr1, or SHA-crypt with at most %d rounds", policy.MaxBcryptCost, policy.MaxSHACryptRounds)

// formatPasswords returns a file with the usable entries. As in nginx, only the first entry of a user counts.
func formatPasswords(entries []string) (content []byte, skipped int, err error) {
	seen := map[string]bool{}
	for _, entry := range entries {
		entry = strings.TrimSpace(entry)
		user, rest, _ := strings.Cut(entry, ":")
		hash, _, _ := strings.Cut(rest, ":") // a comment may follow
		isIgnored := entry == "" || entry[0] == '#' || seen[user]
		seen[user] = true
		if isIgnored {
			continue
		}
		if user == "" || strings.ContainsFunc(user, unicode.IsControl) || !policy.IsSupportedHash(hash) {
			skipped++
			continue
		}

		content = append(content, user+":"+hash+"\n"...)
	}

	switch {
	case len(content) > policy.MaxPasswordFileBytes:
		return nil, 0, model.Errorf("has more than %d bytes of users; use external authentication", policy.MaxPasswordFileBytes)
	case len(content) > 0:
		return content, skipped, nil
	case skipped > 0:
		return nil, 0, errors.New("has no supported password hash; " + HashAdvice)
	}
	return nil, 0, errors.New("has no users; put an htpasswd file into its key auth, or set auth-secret-type")
}
