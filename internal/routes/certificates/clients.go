package certificates

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Clients chooses the certificates that backends present. Like a host, a backend keeps its served certificate while the
// new content of its Secret is unusable.
type Clients struct {
	secrets  *secrets.Index
	served   ByName
	now      time.Time
	problems model.Problems
	// chosen is keyed by path.
	chosen map[string]choice
}

// NewClients returns the chooser of one decision.
func NewClients(index *secrets.Index, served ByName, now time.Time, problems model.Problems) *Clients {
	return &Clients{secrets: index, served: served, now: now, problems: problems, chosen: map[string]choice{}}
}

// Of returns the client certificate in a Secret, or nil if that has only CAs. A held renewal is reported on user.
func (c *Clients) Of(name model.Object, user model.Origin) (*model.ClientCertificate, error) {
	secret := c.secrets.Current[name]
	switch {
	case secret == nil:
		return nil, model.Errorf("%s does not exist; create it", name)
	case !secret.DeclaresPair && len(secret.Data[secrets.CAKey]) > 0:
		return nil, nil
	}

	path := plan.ClientCertificatePrefix + secret.FileStem() + ".pem"
	chosen := c.currentOrKept(secret, c.served.orEmpty().clients[path])
	if !chosen.exists() {
		return nil, model.Errorf("%s %s", name, secret.InvalidReason)
	}
	if chosen.isOutdated(c.secrets.Held) {
		c.problems.Add(heldRenewal(user, name, chosen.pair))
	}

	c.chosen[path] = chosen
	return &model.ClientCertificate{File: path, PEM: chosen.pair.PEM}, nil
}

// currentOrKept is like the method of chooser. earlier may be nil.
func (c *Clients) currentOrKept(secret *secrets.Secret, earlier *certificateFile) choice {
	current := ownContent(secret)
	if current.exists() && current.pair.IsValidAt(c.now) {
		return current
	}

	isOfSecret := earlier.hasPair() && earlier.pair().SecretID == secret.ID
	if !isOfSecret || current.exists() && !earlier.pair().IsValidAt(c.now) {
		return current
	}
	return choice{secret: secret, pair: earlier.pair(), kept: earlier}
}

// AddTo records the client certificates of an output's backends in a result of Choose.
func (c *Clients) AddTo(r *Result, backends []model.Backend) {
	files := map[string]*certificateFile{}
	for i := range backends {
		if certificate := backends[i].ClientCertificate; certificate != nil {
			pair := c.chosen[certificate.File].pair
			files[certificate.File] = &certificateFile{pair: func() *secrets.KeyPair { return pair }, hasDigestSuffix: func() bool { return false }}
		}
	}
	if len(files) == 0 {
		return
	}

	served := r.ServedCertificates.orEmpty()
	served.clients = files
	r.ServedCertificates = ByName{&served}
	if r.KeptCertificates == nil {
		r.KeptCertificates = map[model.Object]string{}
	}

	for _, path := range slices.Sorted(maps.Keys(files)) {
		if c.chosen[path].kept != nil {
			r.reportKept(c.chosen[path], unknownHost, c.now)
		}
	}
}
