package parse

import (
	"slices"
	"strings"
)

// directiveGroup is a row of directiveTable. It has at most one of apply, annotations and closes. Without any, its
// directives are ignored.
type directiveGroup struct {
	// names are separated by white space.
	names string
	// description is Markdown for docs/reference/snippets.md. A row with annotations or apply may have none.
	description string
	// maxArguments is nginx's limit, or zero for a list. More arguments suggest a missing semicolon.
	maxArguments int
	// only is the one argument with which the directives are supported, or "" for any.
	only string

	// apply records a directive that has no annotation.
	apply func(b *block, name string, args []string) error
	// closes marks directives that are known to be unsupported. Those that the table lacks are treated alike.
	closes bool

	// annotations names the annotations of ingress-nginx that the directives set, without the prefix. Their rows of
	// annotationTable, their defaults and their locks then decide what happens. See withDirectives.
	annotations string
	// convert returns a value for each of the annotations, or "" to leave one alone. An error closes the routes, so
	// leave it to the annotation to reject a value where possible. By default, the value is the arguments.
	convert func(args []string) ([]string, error)
	// separator makes a directive repeatable: it joins the value of the annotation and those of all directives.
	separator string
	// setInEveryLocation means that ingress-nginx overrides the directives of a server-snippet, so they have no effect there.
	setInEveryLocation bool
}

// directiveTable classifies nginx's directives, except for the blocks that block.add reads itself. It has all those of
// the core, proxy, grpc and gzip modules. docs/reference/snippets.md is generated from it.
var directiveTable = slices.Concat(implementedDirectives, annotationDirectives, ignoredDirectives, unsupportedDirectives)

var implementedDirectives = []directiveGroup{
	{names: "allow deny", maxArguments: 1, apply: func(b *block, name string, args []string) error { return b.addAccess(name == "allow", args[0]) }},
	{names: "return", maxArguments: 2, apply: func(b *block, _ string, args []string) error { return b.addReturn(args) }},
	{names: "rewrite", maxArguments: 3, apply: func(b *block, _ string, args []string) error {
		if len(args) < 2 {
			return errUnsupported
		}
		return b.addRewrite(args[0], args[1], strings.Join(args[2:], ""))
	}},
	{names: "default_type", maxArguments: 1, apply: func(_ *block, _ string, args []string) error {
		if !plainTextType.MatchString(args[0]) {
			return errNotPlainText
		}
		return nil
	}},
	{names: "auth_request_set", apply: func(b *block, _ string, args []string) error {
		if b.kind != configurationSnippet {
			return errUnsupported
		}
		return b.addAlias(args)
	}},
	{names: "access_log", only: "off", apply: (*block).addAccessLogOff},
	{names: "proxy_redirect proxy_cookie_domain proxy_cookie_path", maxArguments: 2, apply: (*block).addResponseRewrite},
	{names: "proxy_cookie_flags", maxArguments: 4, apply: (*block).addResponseRewrite},
	{names: "expires", maxArguments: 2, apply: (*block).addExpires},
	{names: "add_header", maxArguments: 3, apply: (*block).addHeaderEdit},
	{names: "proxy_set_header grpc_set_header", maxArguments: 2, apply: (*block).addHeaderEdit},
	{names: "proxy_hide_header grpc_hide_header", maxArguments: 1, apply: (*block).addHeaderEdit},
	{names: "more_set_headers more_clear_headers more_set_input_headers more_clear_input_headers", apply: (*block).addHeaderEdit},
}

var annotationDirectives = []directiveGroup{
	{names: "client_max_body_size", maxArguments: 1, annotations: "proxy-body-size", setInEveryLocation: true},
	{names: "proxy_request_buffering", maxArguments: 1, annotations: requestBuffering, setInEveryLocation: true},
	{names: "proxy_read_timeout", maxArguments: 1, annotations: "proxy-read-timeout", convert: asSeconds, setInEveryLocation: true},
	{names: "proxy_send_timeout", maxArguments: 1, annotations: "proxy-send-timeout", convert: asSeconds, setInEveryLocation: true},
	{names: "grpc_read_timeout", maxArguments: 1, annotations: "proxy-read-timeout", convert: asSeconds},
	{names: "grpc_send_timeout", maxArguments: 1, annotations: "proxy-send-timeout", convert: asSeconds},
	{names: "proxy_connect_timeout grpc_connect_timeout", maxArguments: 1, annotations: "proxy-connect-timeout", convert: asSeconds, setInEveryLocation: true},
	{names: "proxy_http_version", maxArguments: 1, annotations: "proxy-http-version", setInEveryLocation: true},
	{names: "proxy_next_upstream", annotations: "proxy-next-upstream", setInEveryLocation: true},
	{names: "grpc_next_upstream", annotations: "proxy-next-upstream"},
	{names: "proxy_next_upstream_tries", maxArguments: 1, annotations: "proxy-next-upstream-tries", setInEveryLocation: true},
	{names: "grpc_next_upstream_tries", maxArguments: 1, annotations: "proxy-next-upstream-tries"},
	{names: "proxy_buffer_size", maxArguments: 2, annotations: "proxy-buffer-size", convert: asLastArgument, setInEveryLocation: true},
	{names: "grpc_buffer_size", maxArguments: 2, annotations: "proxy-buffer-size", convert: asLastArgument},
	{names: "proxy_intercept_errors", maxArguments: 1, only: "off", annotations: "disable-proxy-intercept-errors", convert: trueIf("off"), setInEveryLocation: true},
	{names: "limit_rate proxy_limit_rate", maxArguments: 1, annotations: "limit-rate"},
	{names: "proxy_ssl_verify grpc_ssl_verify", maxArguments: 1, annotations: "proxy-ssl-verify"},
	{names: "proxy_ssl_name grpc_ssl_name", maxArguments: 1, annotations: "proxy-ssl-name"},
	{names: "proxy_ssl_server_name grpc_ssl_server_name", maxArguments: 1, annotations: "proxy-ssl-server-name"},
	{names: "proxy_ssl_verify_depth grpc_ssl_verify_depth", maxArguments: 1, annotations: "proxy-ssl-verify-depth"},
	{names: "proxy_ssl_ciphers grpc_ssl_ciphers", maxArguments: 1, annotations: "proxy-ssl-ciphers"},
	{names: "proxy_ssl_protocols grpc_ssl_protocols", annotations: "proxy-ssl-protocols"},
	{names: "port_in_redirect", maxArguments: 1, annotations: "use-port-in-redirects", convert: trueIf("on"), setInEveryLocation: true},
	{names: "absolute_redirect", maxArguments: 1, annotations: "relative-redirects", convert: trueIf("off")},
	{names: "satisfy", maxArguments: 1, annotations: "satisfy"},
}

const (
	bufferingNote = "Buffers. HAProxy streams bodies, and [`limits.maxHeaderBytes`](http.md#header-size) bounds headers."
	socketNote    = "Connections and sockets. The fleet's settings apply."
	cacheNote     = "Caching. The proxies cache nothing."
	filesNote     = "Files. The proxies neither serve nor store any."
	gzipNote      = "Compression. The fleet's `traffic.compressedTypes` applies, **also with `gzip off`.** A response with `Cache-Control: no-transform` is never compressed."
	passingNote   = "Passing messages on. The proxies send no version, and act on no `X-Accel-*` header."
)

// ignoredDirectives only tune nginx: they neither refuse a request, nor choose where it goes, nor hide any of it.
var ignoredDirectives = []directiveGroup{
	{description: bufferingNote, maxArguments: 1, names: `client_body_in_file_only client_body_in_single_buffer limit_rate_after max_headers postpone_output
		proxy_buffering proxy_max_temp_file_size proxy_temp_file_write_size subrequest_output_buffer_size`},
	{description: bufferingNote, maxArguments: 2, names: `client_body_buffer_size client_header_buffer_size fastcgi_buffer_size fastcgi_buffers http2_max_field_size
		http2_max_header_size large_client_header_buffers output_buffers proxy_buffers proxy_busy_buffers_size`},
	{description: bufferingNote, names: "client_body_early_read client_body_temp_path proxy_temp_path"},

	{description: socketNote, maxArguments: 1, names: `client_body_timeout client_header_timeout keepalive_min_timeout keepalive_requests keepalive_time
		lingering_close lingering_time lingering_timeout reset_timedout_connection resolver_timeout send_lowat send_timeout tcp_nodelay tcp_nopush
		proxy_bind_dynamic proxy_ignore_client_abort proxy_next_upstream_timeout proxy_request_dynamic proxy_send_lowat
		proxy_socket_keepalive proxy_socket_rcvbuf proxy_socket_sndbuf proxy_ssl_session_reuse
		grpc_bind_dynamic grpc_next_upstream_timeout grpc_request_dynamic grpc_socket_keepalive grpc_socket_rcvbuf grpc_socket_sndbuf grpc_ssl_session_reuse`},
	{description: socketNote, maxArguments: 2, names: "keepalive_disable keepalive_timeout"},
	{description: socketNote, maxArguments: 3, names: "proxy_ssl_certificate_cache grpc_ssl_certificate_cache"},

	{description: cacheNote, maxArguments: 1, names: `proxy_cache proxy_cache_background_update proxy_cache_convert_head proxy_cache_key proxy_cache_lock
		proxy_cache_lock_age proxy_cache_lock_timeout proxy_cache_max_range_offset proxy_cache_min_uses proxy_cache_revalidate`},
	{description: cacheNote, names: "proxy_cache_bypass proxy_cache_methods proxy_cache_path proxy_cache_use_stale proxy_cache_valid proxy_no_cache"},

	{description: filesNote, maxArguments: 1, names: `aio aio_write directio directio_alignment etag if_modified_since max_ranges open_file_cache_errors
		open_file_cache_events open_file_cache_min_uses open_file_cache_valid read_ahead sendfile sendfile_max_chunk`},
	{description: filesNote, names: "disable_symlinks open_file_cache proxy_store_access"},

	{description: gzipNote, maxArguments: 1, names: "gzip gzip_comp_level gzip_http_version gzip_min_length gzip_vary"},
	{description: gzipNote, names: "gzip_buffers gzip_disable gzip_proxied gzip_types"},

	{description: passingNote, maxArguments: 1, names: `chunked_transfer_encoding msie_padding msie_refresh recursive_error_pages server_tokens
		proxy_force_ranges proxy_pass_header proxy_pass_trailers grpc_pass_header`},
	{description: passingNote, names: "early_hints proxy_ignore_headers grpc_ignore_headers"},

	{description: "The memory and the error log of nginx.", maxArguments: 2, names: `connection_pool_size error_log_tag log_not_found log_subrequest request_pool_size
		server_names_hash_bucket_size server_names_hash_max_size types_hash_bucket_size types_hash_max_size variables_hash_bucket_size variables_hash_max_size
		proxy_headers_hash_bucket_size proxy_headers_hash_max_size`},

	{
		description: "That is nginx's default.", maxArguments: 1, only: "on",
		names: "merge_slashes proxy_pass_request_body proxy_pass_request_headers",
	},
	{
		description: "That is nginx's default.", maxArguments: 1, only: "off",
		names: "server_name_in_redirect proxy_store grpc_intercept_errors",
	},
	{description: unusualNamesNote, maxArguments: 1, only: "on", names: "underscores_in_headers"},
	{description: unusualNamesNote, maxArguments: 1, only: "off", names: "ignore_invalid_headers"},
}

const unusualNamesNote = "Names such as `api_key` pass anyway, unless a snippet [changes request headers](annotations.md#header-snippets)."

var unsupportedDirectives = []directiveGroup{
	{closes: true, description: "They refuse or slow down requests.", names: "auth_delay internal proxy_allow_upstream grpc_allow_upstream"},
	{
		closes: true, description: "They choose what responds to a request.",
		names: "alias error_page http listen resolver root server server_name try_files types proxy_cache_purge proxy_pass grpc_pass",
	},
	{closes: true, description: "They change the request, or the address from which it comes.", names: "proxy_bind proxy_method proxy_set_body grpc_bind"},
	{
		closes: true, description: "They name files or OpenSSL settings for TLS to the pods. Use [`proxy-ssl-secret`](annotations.md#tls-to-pods).",
		names: `proxy_ssl_certificate proxy_ssl_certificate_key proxy_ssl_conf_command proxy_ssl_crl proxy_ssl_key_log proxy_ssl_password_file proxy_ssl_trusted_certificate
			grpc_ssl_certificate grpc_ssl_certificate_key grpc_ssl_conf_command grpc_ssl_crl grpc_ssl_key_log grpc_ssl_password_file grpc_ssl_trusted_certificate`,
	},
}

// directivesByName indexes directiveTable.
var directivesByName = indexDirectives()

func indexDirectives() map[string]*directiveGroup {
	index := map[string]*directiveGroup{}
	for i := range directiveTable {
		for name := range strings.FieldsSeq(directiveTable[i].names) {
			index[name] = &directiveTable[i]
		}
	}
	return index
}
