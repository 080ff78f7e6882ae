package certificates

import (
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// choice is a certificate that a host can get. Equal choices share a file.
type choice struct {
	secret    *secrets.Secret
	pair      *secrets.KeyPair
	isDefault bool
	// kept is the file of the previous output from which pair was taken. It is nil if pair is the Secret's current content.
	kept *certificateFile
}

// exists is false if there is no certificate to serve, as for the zero value.
func (c choice) exists() bool { return c.pair != nil }

func (c choice) covers(host string) bool { return c.exists() && c.pair.Covers(host) }

// ownContent returns the current content of a Secret in spec.tls, which may be nil.
func ownContent(secret *secrets.Secret) choice {
	if secret == nil {
		return choice{}
	}
	return choice{secret: secret, pair: secret.Pair}
}

// defaultContent is ownContent for the Secret of the default certificate.
func defaultContent(secret *secrets.Secret) choice {
	if secret == nil {
		return choice{}
	}
	return choice{secret: secret, pair: secret.Pair, isDefault: true}
}

// currentOrKept returns current, unless it is unusable for host and a better certificate is served from the same Secret.
func (d *chooser) currentOrKept(current choice, host string) choice {
	if current.secret == nil {
		return current
	}

	suitsHost := suits(current.pair, host)
	if suitsHost && d.isValidNow(current.pair) {
		return current
	}

	earlier := d.Served.earlierFile(host, current)
	if earlier == nil {
		return current
	}
	if suitsHost && !d.isValidNow(earlier.pair()) {
		return current // for example, both have expired, so the earlier one is no better
	}
	return choice{secret: current.secret, pair: earlier.pair(), isDefault: current.isDefault, kept: earlier}
}

func (d *chooser) isValidNow(pair *secrets.KeyPair) bool { return pair.IsValidAt(d.Now) }

// isBetter prefers a certificate that is valid now, then a CA-signed one, and then the one that expires later.
func (d *chooser) isBetter(k, than *secrets.KeyPair) bool {
	if valid := d.isValidNow(k); valid != d.isValidNow(than) {
		return valid
	}
	if k.SelfSigned != than.SelfSigned {
		return than.SelfSigned
	}
	return k.NotAfter.After(than.NotAfter)
}
