package parse

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// These directives only configure nginx's cache or its own response headers, so ignoring them exposes nothing.
var (
	ignoredWithOneArgument = strings.Fields(`server_tokens proxy_pass_header proxy_cache proxy_cache_background_update proxy_cache_convert_head proxy_cache_key
		proxy_cache_lock proxy_cache_lock_age proxy_cache_lock_timeout proxy_cache_max_range_offset proxy_cache_min_uses proxy_cache_revalidate`)
	ignoredDirectives = slices.Concat(ignoredWithOneArgument, strings.Fields("proxy_cache_bypass proxy_cache_methods proxy_cache_use_stale proxy_cache_valid proxy_no_cache"))
)

// These directives set the sizes of nginx's buffers. The fleet's maxHeaderBytes applies instead.
var (
	headerBufferDirectives = strings.Fields("client_header_buffer_size large_client_header_buffers http2_max_field_size http2_max_header_size proxy_buffer_size grpc_buffer_size")
	bufferDirectives       = slices.Concat(headerBufferDirectives, strings.Fields("client_body_buffer_size proxy_buffers proxy_busy_buffers_size fastcgi_buffers fastcgi_buffer_size"))
	bufferSizes            = regexp.MustCompile(`^(\d+ )?\d+[kKmM]?$`)
)

// HeaderBufferSizes returns the sizes, such as "16k", that a snippet sets for nginx's header buffers.
func HeaderBufferSizes(snippet string) (sizes []string) {
	directives, _ := parseDirectives(snippet) // an error closes the Ingress, and is reported there
	for _, d := range directives {
		if slices.Contains(headerBufferDirectives, d.words[0]) {
			sizes = append(sizes, d.words[len(d.words)-1])
		}
	}
	return sizes
}

// ignore records a directive that has no effect. If its semicolon is missing, its arguments include the next directive, which
// could be "deny all".
func (b *block) ignore(name string, args []string) error {
	hasTooMany := len(args) > 1 && slices.Contains(ignoredWithOneArgument, name)
	if len(args) == 0 || hasTooMany || slices.ContainsFunc(args[1:], directiveName.MatchString) {
		return errors.New("has unexpected arguments; check them, and its semicolon")
	}
	b.ignored = append(b.ignored, name)
	return nil
}
