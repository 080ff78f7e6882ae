package parse

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// addAlias records a directive such as "auth_request_set $user $upstream_http_x_user".
func (b *block) addAlias(args []string) error {
	alias := aliasPattern.FindStringSubmatch(strings.Join(args, " "))
	if alias == nil {
		return errors.New("is supported only with a response header, such as $upstream_http_x_user")
	}

	// Other directives would still take a name such as $http_x_user for the client's header.
	if policy.Template("$" + strings.ToLower(alias[1])).Valid() {
		return errors.New("redefines a variable of the request")
	}
	if b.aliases == nil {
		b.aliases = map[string]string{}
	}

	b.aliases[alias[1]] = alias[2]
	return nil
}

// completeAuthHeaders moves the configuration-snippet's request headers that use a variable of auth_request_set to the
// authentication policy, which treats them like auth-response-headers.
func (p *parser) completeAuthHeaders() error {
	snippet := &p.snippets.configuration
	e := &p.auth.external
	if len(snippet.aliases) == 0 {
		return nil
	}
	if e.url == nil {
		return errors.New("a snippet has auth_request_set, but the Ingress has no auth-url of its own; set that annotation")
	}

	maps.Copy(snippet.aliases, e.aliases)
	e.aliases = snippet.aliases

	var remaining headerList
	e.identitySources = map[string]policy.HeaderSource{}
	for _, h := range snippet.request.lastOfEachName() {
		source := e.sourceOf(h.value)
		if source.Name == "" || !maySetAuthHeader(h.name) {
			remaining = append(remaining, h)
			continue
		}

		e.identityHeaders = slices.DeleteFunc(e.identityHeaders, func(name string) bool { return strings.EqualFold(name, h.name) })
		e.identityHeaders = append(e.identityHeaders, h.name)
		if source != (policy.HeaderSource{Name: h.name}) {
			e.identitySources[h.name] = source
		}
	}

	if len(e.identityHeaders) > maxAuthHeaders {
		return fmt.Errorf("the Ingress copies more than %d headers of the authentication server; remove some", maxAuthHeaders)
	}

	snippet.request = remaining

	// The server's cookies are passed on without a directive.
	snippet.addedOnSuccess = slices.DeleteFunc(snippet.addedOnSuccess, func(h editedHeader) bool {
		return h.name == "set-cookie" && e.sourceOf(h.value) == policy.HeaderSource{Name: h.name}
	})
	p.accessDigest = model.Digest(p.accessDigest, fmt.Sprint(e.identityHeaders, e.identitySources))
	return nil
}

var prefixedVariable = regexp.MustCompile(`^([^$]{0,64})\$(\w+|\{\w+\})$`)

// sourceOf resolves a value such as "$user" or "Bearer $token". It returns the zero value unless the variable is an alias.
func (e *externalAuth) sourceOf(value string) policy.HeaderSource {
	parts := prefixedVariable.FindStringSubmatch(value)
	if parts == nil {
		return policy.HeaderSource{}
	}
	header, isAlias := strings.CutPrefix(e.aliases[strings.Trim(parts[2], "{}")], "upstream_http_")
	if !isAlias {
		return policy.HeaderSource{}
	}
	return policy.HeaderSource{Name: strings.ToLower(strings.ReplaceAll(header, "_", "-")), Prefix: parts[1]}
}
