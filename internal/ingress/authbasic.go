package ingress

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/holdfast-project/holdfast/internal/auth/policy"
)

const maxRealmBytes = 256

type basicAuth struct {
	enabled       bool
	secret, realm string
	// isMap is true if the keys of the Secret are the users.
	isMap bool
}

var basicAuthAnnotations = []annotation[authentication]{
	{
		keys: keys(ingressNginx, "auth-type"), description: "`basic` turns on [basic authentication](../tasks/authentication.md#require-a-password). `digest` is not supported.",
		parse: func(a *authentication, value string) error {
			a.basic.enabled = true
			_, err := parseChoice(value, "basic")
			return err
		},
	},
	{
		keys: keys(ingressNginx, "auth-secret"), description: "The Secret with the users and their password hashes, in the namespace of the Ingress or in `sharedAuthSecrets`.",
		parse: func(a *authentication, value string) error {
			a.basic.secret = value
			return nil
		},
	},
	{
		keys: keys(ingressNginx, "auth-secret-type"), description: "`auth-file`, the default, reads an htpasswd file from the key `auth`. With `auth-map`, each key is a user.",
		parse: func(a *authentication, value string) error {
			choice, err := parseChoice(value, "auth-file", "auth-map")
			a.basic.isMap = choice == "auth-map"
			return err
		},
	},
	{
		keys: keys(ingressNginx, "auth-realm"), description: "The realm in the `WWW-Authenticate` header.",
		parse: func(a *authentication, value string) error {
			if len(value) > maxRealmBytes || strings.ContainsFunc(value, unicode.IsControl) {
				return fmt.Errorf("expected one line of at most %d bytes", maxRealmBytes)
			}
			a.basic.realm = value
			return nil
		},
	},
}

func (b *basicAuth) isRequested() bool { return b.enabled || b.secret != "" }

// passwordFile is the result of converting one Secret.
type passwordFile struct {
	path string
	// skipped counts the entries that cannot be used.
	skipped int
	err     error
}

var hashAdvice = fmt.Sprintf("use bcrypt with a cost of at most %d, apr1, or SHA-crypt with at most %d rounds", policy.MaxBcryptCost, policy.MaxSHACryptRounds)

func (b *basicAuth) resolve(d *decision, c *ingressInfo) (*policy.Basic, error) {
	if !b.enabled || b.secret == "" {
		return nil, errors.New("auth-type or auth-secret is missing; set both")
	}
	secret, err := d.passwordSecret(c)
	if err != nil {
		return nil, err
	}
	name := secret.fileStem() + ".htpasswd"
	if b.isMap {
		name = secret.fileStem() + ".users"
	}
	file, known := d.passwordFiles[name]
	if !known {
		var content []byte
		content, file.skipped, file.err = formatPasswords(b.entries(secret))
		if file.err == nil {
			file.path = d.addSecretFile(name, secret, content)
		}
		d.passwordFiles[name] = file
	}
	if file.err != nil {
		return nil, fmt.Errorf("%s %w", secret.Object, file.err)
	}
	if file.skipped > 0 {
		d.report(c.object(), ReasonAnnotationNotApplied, "%d of the users in %s cannot sign in, because their hashes are unsupported; %s", file.skipped, secret.Object, hashAdvice)
	}
	return &policy.Basic{File: file.path, Realm: b.realm}, nil
}

// entries returns the content of a Secret as "user:hash".
func (b *basicAuth) entries(secret *Secret) (out []string) {
	if !b.isMap {
		return strings.Split(string(secret.data["auth"]), "\n")
	}
	for _, user := range slices.Sorted(maps.Keys(secret.data)) {
		out = append(out, user+":"+string(secret.data[user]))
	}
	return out
}

// formatPasswords returns a file with the usable entries. As in nginx, only the first entry of a user counts.
func formatPasswords(entries []string) (content []byte, skipped int, err error) {
	seen := map[string]bool{}
	for _, entry := range entries {
		entry = strings.TrimSpace(entry)
		user, rest, _ := strings.Cut(entry, ":")
		hash, _, _ := strings.Cut(rest, ":") // a comment may follow
		switch {
		case entry == "", entry[0] == '#', seen[user]:
		case user == "", strings.ContainsFunc(user, unicode.IsControl), !policy.IsSupportedHash(hash):
			skipped++
		default:
			content = append(content, user+":"+hash+"\n"...)
		}
		seen[user] = true
	}
	switch {
	case len(content) > policy.MaxPasswordFileBytes:
		return nil, 0, fmt.Errorf("has more than %d bytes of users; use external authentication", policy.MaxPasswordFileBytes)
	case len(content) > 0:
		return content, skipped, nil
	case skipped > 0:
		return nil, 0, errors.New("has no supported password hash; " + hashAdvice)
	}
	return nil, 0, errors.New("has no users; put an htpasswd file into its key auth, or set auth-secret-type")
}

// passwordSecret returns the Secret that auth-secret names.
func (d *decision) passwordSecret(c *ingressInfo) (*Secret, error) {
	name, ok := annotatedSecret(c.Ingress, "auth-secret")
	if !ok || !d.options.mayUsePasswords(c.Namespace, name) {
		return nil, errors.New("expected the name of a Secret in the namespace of the Ingress; copy the Secret, or ask the operator to add it to sharedAuthSecrets")
	}
	return d.useSecret(name)
}
