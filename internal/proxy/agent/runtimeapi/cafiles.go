package runtimeapi

import (
	"context"
	"encoding/pem"
	"path"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// caStore returns the CLI's name for the store that holds a CA file or a revocation list, and its PEM block type.
func caStore(file string) (store, blockType string) {
	if path.Ext(file) == ".crl" {
		return "crl-file", "X509 CRL"
	}
	return "ca-file", "CERTIFICATE"
}

// addCAFile loads a new CA file or revocation list. No handshake uses it until a crt-list or a server refers to it.
//
//	new ssl ca-file PATH
//	set ssl ca-file PATH <<   (followed by the PEM blocks that fit into one payload)
//	add ssl ca-file PATH <<   (for each further payload)
//	commit ssl ca-file PATH
func (c *Client) addCAFile(ctx context.Context, file string) error {
	if !syntax.IsPlainPath(file) {
		return opError("CA path is not a valid CLI argument")
	}

	// The file is named by its content, so one that is still loaded needs no update.
	if c.reclaim(file) {
		if shown, err := c.query(ctx, "show ssl ca-file "+file); err != nil || strings.HasPrefix(shown, "Filename: ") {
			return err
		}
	}

	content, err := c.Root.ReadFile(file)
	if err != nil {
		return err
	}

	store, blockType := caStore(file)

	// An empty line would end the payload, so accept only canonical PEM.
	var payloads []string
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		text := string(pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: block.Bytes}))
		// HAProxy can append to a CA file, but not to a revocation list, which must therefore be a single payload.
		maySplit := store == "ca-file"
		if last := len(payloads) - 1; last >= 0 && (!maySplit || len(payloads[last])+len(text) <= api.MaxLineBytes) {
			payloads[last] += text
		} else {
			payloads = append(payloads, text)
		}
	}

	if len(payloads) == 0 || strings.Join(payloads, "") != string(content) {
		return opError("CA file is not canonical PEM")
	}

	object := " ssl " + store + " " + file
	if err := c.exec(ctx, "new"+object, "New C"); err != nil { // matches "New CA file" and "New CRL file"
		return err
	}

	err = c.exec(ctx, "set"+object+" <<\n"+payloads[0], "transaction created")
	for i := 1; err == nil && i < len(payloads); i++ {
		err = c.exec(ctx, "add"+object+" <<\n"+payloads[i], "transaction updated")
	}

	if err == nil {
		err = c.exec(ctx, "commit"+object, "Success!")
	}
	if err != nil {
		_, _ = c.query(context.WithoutCancel(ctx), "abort"+object) // Fails if no transaction is open.
	}
	return err
}

// deleteCAFile unloads a CA file or revocation list. HAProxy refuses if a crt-list or a server with a client certificate uses it.
func (c *Client) deleteCAFile(ctx context.Context, file string) error {
	if !syntax.IsPlainPath(file) {
		return opError("CA path is not a valid CLI argument")
	}
	if plan.IsBackendCA(file) {
		return c.removeBackendFile(ctx, file)
	}

	store, _ := caStore(file)
	return c.exec(ctx, "del ssl "+store+" "+file, "CA file '"+file+"' deleted!", "CRL file '"+file+"' deleted!")
}
