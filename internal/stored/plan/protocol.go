package plan

import (
	"regexp"
	"strings"
)

var (
	hostOrPathPattern = regexp.MustCompile(`^[A-Za-z0-9_./-]+$`)

	// protocolArguments has the accepted arguments of each protocol keyword that takes one. They
	// contain no quotes, escapes, variables or separators, so that a configuration file and the
	// runtime API read them alike.
	protocolArguments = map[string]*regexp.Regexp{
		"proto":      regexp.MustCompile(`^(h1|h2)$`),
		"alpn":       regexp.MustCompile(`^(h2|http/1\.1)(,(h2|http/1\.1))?$`),
		"verify":     regexp.MustCompile(`^(none|required)$`),
		"ws":         regexp.MustCompile(`^(auto|h1|h2)$`),
		"hash-key":   regexp.MustCompile(`^addr(-port)?$`),
		"verifyhost": hostOrPathPattern,
		"ca-file":    regexp.MustCompile(`^([A-Za-z0-9_./-]+|@system-ca)$`),
		"crt":        regexp.MustCompile(`^` + regexp.QuoteMeta(ClientCertificatePrefix) + `[A-Za-z0-9_.-]+$`),
		// Other expressions can refer to files or sections, which HAProxy resolves only at startup.
		"sni": regexp.MustCompile(`^(req\.hdr\(host\)(,field\(1,:\))?|var\(txn\.[a-z_]+\)|str\([A-Za-z0-9.-]+\))$`),
	}
)

// AreProtocolKeywords reports whether the keywords of a server line only select the protocol and
// TLS settings for connections to the server, or its position in a consistent hash. Such
// keywords have the same effect in an "add server" command as in a configuration, and
// do not affect the server's address, weight or state.
// It is true for an empty string.
func AreProtocolKeywords(keywords string) bool {
	for words := strings.Fields(keywords); len(words) > 0; {
		switch argument := protocolArguments[words[0]]; {
		case words[0] == "ssl":
			words = words[1:]
		case argument != nil && len(words) > 1 && argument.MatchString(words[1]):
			words = words[2:]
		default:
			return false
		}
	}
	return true
}

// ClientCertificateIn returns the client certificate that a server line or its keywords name, or "".
func ClientCertificateIn(keywords string) string {
	_, rest, found := strings.Cut(keywords, "crt "+ClientCertificatePrefix)
	if !found {
		return ""
	}

	name, _, _ := strings.Cut(rest, " ")
	return ClientCertificatePrefix + strings.TrimSpace(name)
}
