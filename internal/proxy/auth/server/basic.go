package server

import (
	"bufio"
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/tg123/go-htpasswd"
	"k8s.io/utils/lru"

	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

const (
	// maxPasswordBytes bounds the cost of apr1 and SHA-crypt, which grows with the password.
	maxPasswordBytes = 256
	// maxRemembered is the number of correct passwords that need not be hashed again.
	maxRemembered = 10_000
)

// basicAuth checks passwords. Hashing uses at most one core, on which namespaces, hosts and clients take turns.
type basicAuth struct {
	dir       string
	admission admission
	// verified has a MAC of each user, hash and password that matched. A changed hash therefore applies at once.
	verified *lru.Cache
	macKey   []byte
	matches  func(hash, password string) bool
}

func newBasicAuth(dir string) *basicAuth {
	return &basicAuth{dir: dir, verified: lru.New(maxRemembered), macKey: []byte(rand.Text()), matches: matchesHash}
}

var quotedString = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func (b *basicAuth) check(ctx context.Context, p *policy.Policy, r *request) verdict {
	accepted := verdict{status: http.StatusOK}
	denied := verdict{status: http.StatusUnauthorized, challenge: `Basic realm="` + quotedString.Replace(p.Basic.Realm) + `"`}

	// 1. Find the user's hash.
	user, password, ok := (&http.Request{Header: http.Header(r.Header)}).BasicAuth()
	if !ok || len(password) > maxPasswordBytes {
		return denied
	}

	hash, exists, err := b.findHash(p.Basic.File, user)
	if err != nil {
		return failure(fmt.Errorf("reading the password file: %w", err))
	}

	// 2. Accept a password that matched before, even during a flood of wrong ones.
	mac := hmac.New(sha256.New, b.macKey)
	mac.Write(appendStrings(nil, user, hash, password))
	key := string(mac.Sum(nil))
	isVerified := func() bool {
		_, found := b.verified.Get(key)
		return found && exists
	}
	if isVerified() {
		return accepted
	}

	// 3. Acquire the semaphores of the client, the host and the namespace, and then the one that all requests share.
	groups := groupsOf(p.Namespace, r)
	semaphores, ok := b.admission.enter(groups)
	if !ok {
		return overloaded
	}

	defer b.admission.leave(groups)
	for _, semaphore := range semaphores {
		select {
		case semaphore <- struct{}{}:
			defer func() { <-semaphore }()
		case <-ctx.Done():
			return overloaded
		}

		if isVerified() { // by a parallel request
			return accepted
		}
	}

	// 4. Hash the password, also for an unknown user, so that the delay does not reveal who exists.
	if !b.matches(hash, password) || !exists {
		return denied
	}

	b.verified.Add(key, nil)
	return accepted
}

// findHash returns the hash of a user. If the user does not exist, it returns another user's hash, so that
// the caller can spend the usual time on hashing before it denies the request.
func (b *basicAuth) findHash(path, user string) (hash string, exists bool, err error) {
	if !filepath.IsLocal(path) {
		return "", false, errors.New("the path leaves the configuration's directory")
	}

	file, err := findInFiles(b.dir, func(dir string) (*os.File, error) { return os.Open(filepath.Join(dir, path)) })
	if err != nil {
		return "", false, err
	}

	defer file.Close()
	lines := bufio.NewScanner(file)
	for !exists && lines.Scan() {
		name, value, _ := bytes.Cut(lines.Bytes(), []byte(":"))
		if bytes.HasPrefix(name, []byte("#")) {
			continue
		}

		exists = string(name) == user
		if exists || hash == "" {
			hash = string(value)
		}
	}
	return hash, exists, lines.Err()
}

func matchesHash(hash, password string) bool {
	if !policy.IsSupportedHash(hash) {
		return false
	}

	parsers := []htpasswd.PasswdParser{
		htpasswd.AcceptBcrypt, htpasswd.AcceptMd5, htpasswd.AcceptCryptSha, htpasswd.AcceptSha, htpasswd.AcceptSsha,
	}
	for _, parse := range parsers {
		if parsed, err := parse(hash); err == nil && parsed != nil {
			return parsed.MatchesPassword(password)
		}
	}
	return false
}
