// Package httpsource periodically fetches the documents that an HAProxyTemplateConfig declares in
// httpResources, and caches the latest valid content of each.
//
// Fetching runs in the background, so a render never waits for the network. The controller
// validates new content like any other render input. If a document can no longer be fetched, its
// cached content stays in use until the process exits.
//
// Every fetch has a timeout, a size limit and a redirect limit. Only http and https are supported,
// and server certificates are verified. A response that is empty, is too small, or shrank by more
// than maxLossPercent is rejected. Messages never include a URL's user information or query, or a
// document's content.
//
// A new process starts with an empty cache, which Sources.Restore fills from the previous leader's
// stored inputs. Request bodies, client certificates and custom headers are not supported. Server
// certificates are verified against the system CAs.
package httpsource
