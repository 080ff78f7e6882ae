// Package rows is the only writer and reader of the built-in template's map rows, and names the backends that they refer
// to. The agent imports it, so it imports no Kubernetes API.
//
// # Rows of Ingresses
//
// The keys of hosts, exact and string-prefix are a host, or a host and a path. Those of regex-0 to regex-7 are
// expressions for both. Their value is a route, which in the latter is followed by ">" and its rewrite. A key of
// settings is an ID and the name of a setting. A key of sources is an ID, the name of a list and the bits of a network,
// and its value is the verdict. ProtectedPathsMap and ProtectedMatchesMap have the requests that a route refuses because
// another one protects them.
//
// A route has these fields. Those after the Service are omitted if they are empty. The frontend stores it in txn.route.
//
//	backend|namespace|Ingress|Service|ID|,flag,flag,|ID of the path|guard|siblings|siblings of a rewrite|forged headers
//
// A route that is closed only until its protections can be enforced is suspended. Its ID is // and the digest of those
// protections, which the comparison of access reads.
//
// A route that is closed on purpose, by a snippet or as another spelling of a protected path, has its status as a flag.
// The agent reports all other closed routes in holdfast_agent_ingress_closed. That metric misses refusals that only the
// proxy decides, such as those of an HAProxy release that is too old for client certificates. Any route, open or closed,
// can have the flag no-log.
//
// # Profiles
//
// A backend inherits its rules from a defaults section, its profile. Routes without annotations use a profile without
// rules. The profile and the protocol are part of the backend's name, as in shop_web_80.features.grpc, because HAProxy
// cannot change them at run time.
//
//   - plain: routes that need no rules in the backend.
//   - light: routes whose backend needs only proxy-body-size, proxy-read-timeout and proxy-send-timeout.
//   - features: routes with any other setting, whether from an annotation or from the fleet's defaults.
//   - affinity and hash: routes with cookie affinity or upstream-hash-by. These also have all rules of features.
//
// For example, adding an allow list to a route with a body limit moves it from shop_web_80.light to
// shop_web_80.features, without a reload. A custom template never uses the profile light, so that no route skips a rule
// that you add to features.
//
// The affinity cookie's key is derived from the template's UID. If the template is deleted and created again, clients
// are assigned to pods anew.
//
// # Tables of the Gateway API
//
// The stages treat a table like the host of an Ingress, and each match and backend of a rule is one route in it. A
// Gateway's wildcard matches several labels, so its key is reversed. The settings of a rule are stored under their
// digest. The row of a TLS listener has the mark ";tls".
//
// HAProxy decodes the row of a path, appends the request's query, method and headers, and finds the first match whose
// conditions occur there. If that match is no_route, it tries the host's next table. The row and the request must fit
// into one HAProxy buffer, or the request gets 431. Rows therefore have a size limit. If a protected match does not fit
// into its row, its path is closed.
//
// Suppose that a host has routes for the expression /a.* and for the exact path /about. In hosts.map, the name of the
// routing table that holds these routes then starts with "^". That mark tells HAProxy to match the request against one
// of the eight maps holdfast.gateway-expressions-N.map first, which the first digit of the table's name selects. That
// map lists /about before /a.*, because an exact path takes precedence. The first entry that matches selects a row of
// matches, and HAProxy chooses among them as for any other path.
//
// A request is looked up in at most four tables, and a match is dropped if its row is too large. Neither opens a protected
// path, because the routes that then get its requests refuse them. See ProtectedPathsMap.
//
// Many matches make the requests of their host expensive. With 256 matches for different query parameters in four
// tables, a large request costs HAProxy about 170 times the usual instructions. Fifty matches cost 35 times the
// usual if they test different headers, and four times if they test one header.
package rows
