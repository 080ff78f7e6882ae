package certificates

import (
	"crypto/rand"
	"crypto/rsa"
	"sync"
	"testing"
)

// rsaKeys has a func() (*rsa.PrivateKey, error) for each owner.
var rsaKeys sync.Map

// RSAKey returns a key of 2,048 bits. All calls with the same owner return the same key, because generating one takes
// longer than most tests.
func RSAKey(t testing.TB, owner string) *rsa.PrivateKey {
	t.Helper()
	generate, _ := rsaKeys.LoadOrStore(owner, sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) }))
	key, err := generate.(func() (*rsa.PrivateKey, error))()
	if err != nil {
		t.Fatal(err)
	}
	return key
}
