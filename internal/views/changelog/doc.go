// Package changelog defines the change log: signed records, the chains that they form, the encoding
// of their content, and the rules for pruning. It is pure, and is shared by the API server and the
// plugin. See docs/design/change-log.md.
package changelog
