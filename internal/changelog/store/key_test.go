package store

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/test/framework/fakesecrets"
)

const keyTemplate = fakesecrets.PodTemplatePrefix + keyName

// planted is the key that a writer of Secrets tries to install.
var planted = deriveKey([]byte("chosen"), "")

func (c *cluster) plantSecret() {
	secret := newKeySecret()
	secret.Immutable = new(true)
	secret.Data = map[string][]byte{keyPart: []byte("chosen"), publicKeys: planted.Keys().PEM()}
	_, err := write(c.Context(), c.secrets, secret)
	c.check(err)
}

func TestKey_LosingAPartIsARecordedRotation(t *testing.T) {
	for name, lose := range map[string]func(*cluster){
		"part removed":        func(c *cluster) { c.edit(keyName, func(s *corev1.Secret) { delete(s.Data, keyPart) }) },
		"Secret deleted":      func(c *cluster) { c.remove(keyName) },
		"PodTemplate deleted": func(c *cluster) { c.remove(keyTemplate) },
		"Secret planted": func(c *cluster) {
			c.remove(keyName)
			c.plantSecret()
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			r := c.start()
			r.add("aA")
			old := r.Keys()
			lose(c)
			c.start().expect("a(Health)A(Health)")
			r.add("b")
			r.expect("a(Health)bA(Health)")
			if p := record.Verify(old, r.Records(edge), nil).Problems; len(p) != 3 || len(r.Keys()) != 2 {
				t.Errorf("there are %d keys, and the first one gives %v", len(r.Keys()), p)
			}
			if secret := c.secrets.Snapshot()[keyName]; string(secret.Data[keyPart]) == "chosen" || secret.Immutable != nil {
				t.Error("the planted Secret was adopted")
			}
		})
	}
}

func TestKey_SecretsNeitherGiveNorAddAKey(t *testing.T) {
	c := newCluster(t)
	c.plantSecret()
	c.start()
	c.edit(keyName, func(s *corev1.Secret) { s.Data[publicKeys] = planted.Keys().PEM() })
	keys := c.start().Keys()
	if len(keys) != 1 || indexOf(keys, planted) >= 0 {
		t.Errorf("the keys are %v, want only a generated one", keys.IDs())
	}
	for field, value := range c.secrets.Snapshot()[keyName].Data {
		if _, err := record.ParseSigner(value); err == nil || indexOf(keys, deriveKey(value, "")) >= 0 {
			t.Errorf("field %s gives the key", field)
		}
	}
}

func TestKey_RunningStoreOutlivesBothParts(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	r.add("abc")
	c.remove(keyName, keyTemplate)
	c.check(r.Sync(t.Context()))
	c.now = c.now.Add(2 * c.limits.MaxAge)
	c.check(r.Prune(t.Context(), always))
	c.start().expect("abc(Health)")
}

func TestKey_File(t *testing.T) {
	c := newCluster(t)
	r := c.start()
	r.add("a")
	r.opts.KeyFile = filepath.Join(t.TempDir(), "key.pem")
	if r.Sync(t.Context()) == nil {
		t.Error("a missing file was accepted")
	}
	seed := [32]byte{1}
	mounted := record.NewSigner(seed)
	der, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(seed[:]))
	c.check(err)
	c.check(os.WriteFile(r.opts.KeyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
	r.add("b")
	if indexOf(r.Signer().Keys(), mounted) != 0 {
		t.Error("the file's key does not sign")
	}
	c.start().expect("a(Health)b(Health)")
	if r.Sync(t.Context()) == nil {
		t.Error("a retired key was accepted")
	}
}
