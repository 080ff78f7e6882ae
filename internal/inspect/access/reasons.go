package access

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// BackendVerificationChanged is the Weakening.Reason for another CA or hostname with which pods are verified.
const BackendVerificationChanged = "BackendVerificationChanged"

// AuthenticationChanged is the Weakening.Reason for an authentication that may accept other users.
const AuthenticationChanged = "AuthenticationChanged"

// The other values of Weakening.Reason. docs/concepts/access.md explains them.
const (
	opened                = "Opened"
	authenticationRemoved = "AuthenticationRemoved"
	sourcesWidened        = "SourcesWidened"
	proxiesWidened        = "TrustedProxiesWidened"
	redirectRemoved       = "HTTPSRedirectRemoved"
	passthroughRemoved    = "PassthroughRemoved"
	verificationRemoved   = "BackendVerificationRemoved"
	serviceExposed        = "ServiceExposed"
	pathTooLong           = "PathTooLong"
)

// changesByReason says what has changed, for the reasons that can leave the level and the kinds of protection as they were.
var changesByReason = map[string]string{
	authenticationRemoved:      "with a weaker auth-tls-verify-client",
	sourcesWidened:             "for more addresses",
	proxiesWidened:             "with more listeners.trustedProxies",
	redirectRemoved:            "also over plain HTTP",
	passthroughRemoved:         "decrypted by the proxies",
	verificationRemoved:        "without a BackendTLSPolicy",
	BackendVerificationChanged: "with another CA or hostname in its BackendTLSPolicy",
}

// ingressChangesByReason replaces those texts for an Ingress.
var ingressChangesByReason = map[string]string{
	verificationRemoved:        "without proxy-ssl-verify",
	BackendVerificationChanged: "with another CA or proxy-ssl-name",
}

// AfterText returns the new access. If that alone would not show the difference, it adds what has changed, as in
// "Authenticated (BasicAuth), with another auth-secret". It names settings, but never their values.
func (w Weakening) AfterText() string {
	parts := []string{w.After.String()}
	if w.Before.String() == w.After.String() {
		if w.Reason == AuthenticationChanged {
			parts = append(parts, w.Before.describeCredentialsOf(w.After))
		} else if change := ingressChangesByReason[w.Reason]; change != "" && w.Before.Kind == model.KindIngress {
			parts = append(parts, change)
		} else if change := changesByReason[w.Reason]; change != "" {
			parts = append(parts, change)
		}
	}

	if w.OverridesDefaults {
		parts = append(parts, "overriding the fleet's defaults")
	}
	return strings.Join(parts, ", ")
}

// describeCredentialsOf names the settings for which credentialsChangedBy is true.
func (a *Access) describeCredentialsOf(next *Access) string {
	var changes []string
	for _, method := range a.loginMethods {
		if annotation, _, _ := strings.Cut(method, methodSeparator); !slices.Contains(next.loginMethods, method) {
			change := "another " + annotation
			if annotation == "auth-url" {
				change += " or other headers for it" // one digest covers both
			}

			changes = append(changes, change)
		}
	}

	if a.clientCA != "" && a.clientCA != next.clientCA {
		changes = append(changes, "other CAs or revocations in auth-tls-secret")
	}
	if a.clientSubject != "" && a.clientSubject != next.clientSubject {
		changes = append(changes, "another auth-tls-match-cn")
	}
	if len(changes) == 0 || next.oneMethodSuffices && !a.oneMethodSuffices {
		changes = append(changes, "satisfy: any")
	}
	return "with " + strings.Join(changes, " and ")
}
