package resolve

import (
	"errors"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// authentication is the resolved policy of one object, with the backends of its targets.
type authentication struct {
	model.Authentication
	backends []*model.Backend
}

type passwordKey struct {
	secret *secrets.Secret
	byKey  bool // the Secret's keys are the user names
}

// authentication looks up the password file and the authentication servers of an object. It fills in copies of Basic
// and External, because the parsed object is cached.
func (r *resolver) authentication(m *admit.Member) (_ *authentication, err error) {
	if m.Auth.Err != nil {
		return nil, m.Auth.Err
	}

	a := &authentication{Authentication: m.Auth.Authentication}
	if basic := a.Policy.Basic; basic != nil {
		a.Policy.Basic = new(*basic)
		a.Policy.Basic.File, err = r.passwordFile(m)
		if err != nil {
			return nil, parse.PasswordsError(err)
		}
	}

	if external := a.Policy.External; external != nil {
		finder := targetFinder{resolver: r, member: m, url: m.Auth.URL}
		a.Policy.External = new(*external)
		a.Policy.External.Targets, err = finder.targets()
		if err != nil {
			return nil, parse.AuthURLError(err)
		}
		if err := r.addAuthHeaders(m, a.Policy.External); err != nil {
			return nil, err
		}

		a.backends = finder.backends
	}

	if len(a.Policy.Encode()) > rows.MaxSettingBytes {
		return nil, errors.New("the auth-* annotations are too long together; shorten them, or move hosts to another Ingress")
	}
	return a, nil
}

// applyAuthentication makes a route require the authentication a, which may be nil.
// It exempts a declared ACME challenge, which cert-manager can add to any Ingress. ingress-nginx does too.
func (r *resolver) applyAuthentication(route *model.Route, a *authentication) {
	isChallenge := route.ServesChallenges() && route.Path.Value != urlpath.ACME+"/"
	if a == nil || isChallenge {
		return
	}
	route.Access.Authentication = &a.Authentication
	r.out.AuthBackends = append(r.out.AuthBackends, a.backends...)
	a.backends = nil // the other routes of the object need not add them again
}

// passwordFile adds the file for the object's password Secret to the output, and returns its path.
func (r *resolver) passwordFile(m *admit.Member) (string, error) {
	if !r.Options.MayUsePasswords(m.Namespace, m.Auth.Passwords) {
		return "", errors.New("expected the name of a Secret in the namespace of the Ingress; copy the Secret, or ask the operator to add it to spec.ingress.tenants.sharedAuthSecrets")
	}

	secret, err := r.secret(m.Auth.Passwords)
	if err != nil {
		return "", err
	}

	key := passwordKey{secret, m.Auth.PasswordsByKey}
	file, err := r.passwordCache.get(key, func() (secrets.Passwords, error) { return secret.Passwords(key.byKey) })
	if err != nil {
		return "", err
	}
	if file.Skipped > 0 {
		r.problems.Report(m.At(parse.AnnotationsField), model.ReasonAnnotationNotApplied,
			"%d of the users in %s cannot sign in, because their hashes are unsupported; %s", file.Skipped, secret.Object, secrets.HashAdvice)
	}

	r.out.PasswordFiles[file.Path] = file.Content
	return file.Path, nil
}
