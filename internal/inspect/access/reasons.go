package access

import (
	"slices"
	"strings"
)

// ReasonVerificationChanged is the Weakening.Reason for another CA or hostname in a BackendTLSPolicy.
const ReasonVerificationChanged = "BackendVerificationChanged"

// The other values of Weakening.Reason. docs/concepts/access.md explains them.
const (
	reasonOpened                = "Opened"
	reasonAuthenticationRemoved = "AuthenticationRemoved"
	reasonAuthenticationChanged = "AuthenticationChanged"
	reasonSourcesWidened        = "SourcesWidened"
	reasonProxiesWidened        = "TrustedProxiesWidened"
	reasonRedirectRemoved       = "HTTPSRedirectRemoved"
	reasonPassthroughRemoved    = "PassthroughRemoved"
	reasonVerificationRemoved   = "BackendVerificationRemoved"
	reasonServiceExposed        = "ServiceExposed"
	reasonPathTooLong           = "PathTooLong"
)

// changesByReason says what has changed, for the reasons that can leave the level and the kinds of protection as they were.
var changesByReason = map[string]string{
	reasonAuthenticationRemoved: "with a weaker auth-tls-verify-client",
	reasonSourcesWidened:        "for more addresses",
	reasonProxiesWidened:        "with more listeners.trustedProxies",
	reasonRedirectRemoved:       "also over plain HTTP",
	reasonPassthroughRemoved:    "decrypted by the proxies",
	reasonVerificationRemoved:   "without a BackendTLSPolicy",
	ReasonVerificationChanged:   "with another CA or hostname in its BackendTLSPolicy",
}

// AfterText returns the new access. If that alone would not show the difference, it adds what has changed, as in
// "Authenticated (ExternalAuth), with another auth-url". It names settings, but never their values.
func (w Weakening) AfterText() string {
	parts := []string{w.After.String()}
	if w.Before.String() == w.After.String() {
		if w.Reason == reasonAuthenticationChanged {
			parts = append(parts, w.Before.describeCredentialsOf(w.After))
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
			changes = append(changes, "another "+annotation)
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
