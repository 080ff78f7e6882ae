package parse

import (
	"errors"
	"slices"
	"strings"
)

// These directives only configure nginx's cache or its own response headers, so ignoring them exposes nothing.
var (
	ignoredWithOneArgument = strings.Fields(`server_tokens proxy_pass_header proxy_cache proxy_cache_background_update proxy_cache_convert_head proxy_cache_key
		proxy_cache_lock proxy_cache_lock_age proxy_cache_lock_timeout proxy_cache_max_range_offset proxy_cache_min_uses proxy_cache_revalidate`)
	ignoredDirectives = slices.Concat(ignoredWithOneArgument, strings.Fields("proxy_cache_bypass proxy_cache_methods proxy_cache_use_stale proxy_cache_valid proxy_no_cache"))
)

// ignore records one of ignoredDirectives. If its semicolon is missing, its arguments include the next directive, which
// could be "deny all".
func (b *block) ignore(name string, args []string) error {
	hasTooMany := len(args) > 1 && slices.Contains(ignoredWithOneArgument, name)
	if len(args) == 0 || hasTooMany || slices.ContainsFunc(args[1:], directiveName.MatchString) {
		return errors.New("has unexpected arguments; check them, and its semicolon")
	}
	b.ignored = append(b.ignored, name)
	return nil
}
