package runtimeapi

import (
	"context"
	"crypto/sha1" //nolint:gosec // the one fingerprint that HAProxy shows
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// This file compares a worker's certificates with the files in Client.Files ("the set"), and replaces, adds and deletes
// certificates without a reload.

// CertificatesPerQuery is the number of certificates queried in one CLI line. That many 255-byte
// paths fit within the line limit.
const CertificatesPerQuery = 40

// compareCertificates compares the fingerprint of each certificate that the worker loaded from the
// set. HAProxy does not show private keys, but it rejects a key that does not match its
// certificate. After an update, each changed certificate must also be loaded and in use.
func (c *Client) compareCertificates(ctx context.Context) error {
	if !c.comparesKind(plan.FileCert) {
		return nil
	}

	paths, err := c.ListCertificates(ctx)
	if err != nil {
		return err
	}

	for path := range c.Changed {
		if c.Files[path].Kind == plan.FileCert && !slices.Contains(paths, path) {
			return &DriftError{ViolationCertificates, path + ": the worker does not show the certificate"}
		}
	}
	return c.CompareFingerprints(ctx, paths, c.CompareCertificate)
}

// ListCertificates returns the paths of the worker's certificates that comparisons cover.
func (c *Client) ListCertificates(ctx context.Context) ([]string, error) {
	response, err := c.queryWithRetry(ctx, "show ssl cert")
	if err != nil {
		return nil, err
	}

	var paths []string
	for path := range strings.SplitSeq(response, "\n") {
		// An asterisk marks an uncommitted certificate.
		if open, ok := strings.CutPrefix(path, "*"); ok && c.Files[open].Path != "" {
			return nil, &DriftError{ViolationCertificates, open + ": a transaction is open"}
		}
		if c.compares(path) && !strings.ContainsAny(path, " ;<\"'") {
			paths = append(paths, path)
		}
	}
	return paths, nil
}

// CompareFingerprints compares loaded certificates with their files. compare is CompareCertificate, or a cache of it.
// Its argument shown is the worker's description of one certificate. These lines of "show ssl cert PATH" matter:
//
//	Filename: ssl/shop.pem
//	Status: Used
//	Serial: 1F52...
//	SHA1 FingerPrint: 9A0C...
func (c *Client) CompareFingerprints(ctx context.Context, paths []string, compare func(path, shown string) error) error {
	for batch := range slices.Chunk(paths, CertificatesPerQuery) {
		response, err := c.queryWithRetry(ctx, "show ssl cert "+strings.Join(batch, ";"+c.prefix+"show ssl cert "))
		if err != nil {
			return err
		}

		descriptions := make(map[string]string, len(batch))
		for shown := range strings.SplitSeq("\n"+response, "\nFilename: ") {
			path, _, _ := strings.Cut(shown, "\n")
			descriptions[path] = shown
		}

		for _, path := range batch {
			if compare(path, descriptions[path]) == nil {
				continue
			}

			// HAProxy prints names without escaping them, so one certificate can imitate the description of another
			// in a batch. Query this one alone before reporting a difference.
			shown, err := c.queryWithRetry(ctx, "show ssl cert "+path)
			if err != nil {
				return err
			}
			if err := c.CompareCertificate(path, shown); err != nil {
				return err
			}
		}
	}
	return nil
}

// CompareCertificate compares a file with the worker's description of it.
func (c *Client) CompareCertificate(path, shown string) error {
	content, err := c.Root.ReadFile(path)
	switch {
	case err != nil:
		return err
	case !strings.Contains(shown, "\nStatus: "):
		return opError("worker did not describe a certificate")
	case !describesCertificate(shown, content):
		return &DriftError{ViolationCertificates, path + ": the worker has a different certificate"}
	// A worker can lose track of the listeners that use a certificate. An update then
	// succeeds, but clients never see the new certificate. So after an update (Changed is set), require its use.
	// A client certificate is unused while its backends have no servers.
	case c.Changed != nil && !plan.IsClientCertificate(path) && !strings.Contains(shown, "\nStatus: Used\n"):
		return &DriftError{ViolationCertificates, path + ": the worker does not use the certificate"}
	}
	return nil
}

// describesCertificate reports whether a "show ssl cert" response matches the first certificate of a PEM file, if it
// has one. The certificate's names precede the fingerprint and can contain any text.
func describesCertificate(shown string, content []byte) bool {
	const label = "\nSHA1 FingerPrint: "
	der := firstCertificate(content)
	if der == nil || strings.Contains(shown, fmt.Sprintf("%s%X", label, sha1.Sum(der))) { //nolint:gosec // HAProxy reports SHA-1 fingerprints
		return true
	}

	// HAProxy ends the description at a field that it cannot print, such as an Ed25519 key. The fingerprint is then missing,
	// so compare the serial number, which is printed before that field.
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return !strings.Contains(shown, label)
	}
	if leaf.PublicKeyAlgorithm != x509.Ed25519 && strings.Contains(shown, label) {
		return false
	}

	_, serial, _ := strings.Cut(shown, "\nSerial: ")
	serial, _, found := strings.Cut(serial, "\n")
	return found && strings.TrimLeft(serial, "0") == strings.TrimLeft(fmt.Sprintf("%X", leaf.SerialNumber), "0")
}

// firstCertificate returns the DER form of the first certificate in a PEM file, or nil.
func firstCertificate(content []byte) []byte {
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			return block.Bytes
		}
	}
	return nil
}

// replaceCertificate replaces a certificate that the worker has loaded.
func (c *Client) replaceCertificate(ctx context.Context, file string) error {
	loaded, err := c.checkCertificate(ctx, file)
	if err != nil {
		return err
	}
	if err := checkLoadedOnce(loaded, file); err != nil {
		return err
	}

	lists, err := c.crtLists()
	if err != nil {
		return err
	}

	for _, list := range lists {
		if list.contested[file] {
			return errContestedFilter
		}
	}
	return c.storeCertificate(ctx, file)
}

// addCertificate loads a new certificate. Nobody sees it until a crt-list or a server refers to it.
func (c *Client) addCertificate(ctx context.Context, file string) error {
	loaded, err := c.checkCertificate(ctx, file)
	if err != nil {
		return err
	}
	if c.reclaim(file) && slices.Contains(loaded, file) {
		return c.storeCertificate(ctx, file)
	}

	// A listener that loads certificates from a directory would pick up the new file only after a reload. HAProxy
	// lists such a directory as a crt-list, so fail if a listed name is not a file of the set.
	response, err := c.query(ctx, "show ssl crt-list")
	if err != nil {
		return err
	}

	for name := range strings.SplitSeq(response, "\n") {
		if _, isFile := c.Files[name]; name != "" && !isFile {
			return opError("worker may load certificates from a directory")
		}
	}

	if err := c.exec(ctx, "new ssl cert "+file, "New empty certificate store"); err != nil {
		return err
	}
	return c.storeCertificate(ctx, file)
}

// deleteCertificate unloads a certificate. HAProxy refuses if a listener or server still uses it.
func (c *Client) deleteCertificate(ctx context.Context, file string) error {
	loaded, err := c.checkCertificate(ctx, file)
	if err != nil {
		return err
	}
	if err := checkLoadedOnce(loaded, file); err != nil {
		return err
	}
	if plan.IsClientCertificate(file) {
		return c.removeBackendFile(ctx, file)
	}
	return c.exec(ctx, "del ssl cert "+file, "Certificate '"+file+"' deleted!")
}

// checkCertificate verifies that a certificate consists of this file alone, and that no transaction
// was open when the update began. It returns the names of the certificates that the worker had then.
func (c *Client) checkCertificate(ctx context.Context, file string) ([]string, error) {
	if !syntax.IsPlainPath(file) {
		return nil, opError("certificate path is not a valid CLI argument")
	}

	// HAProxy also loads keys, OCSP responses and issuers from files named <certificate>.<suffix>.
	companion := file + "."
	for other := range c.Files {
		if strings.HasPrefix(other, companion) && !strings.HasSuffix(other, ".pem") {
			return nil, opError("certificate may depend on another file")
		}
	}

	if c.loadedCerts == nil {
		response, err := c.query(ctx, "show ssl cert")
		if err != nil {
			return nil, err
		}
		if strings.Contains("\n"+response, "\n*") { // an asterisk marks an uncommitted certificate
			return nil, opError("another transaction is open")
		}

		c.loadedCerts = strings.Split(response, "\n")
	}
	return c.loadedCerts, nil
}

// storeCertificate sends a certificate's file in one HAProxy transaction, which it always either
// commits or aborts.
func (c *Client) storeCertificate(ctx context.Context, file string) error {
	content, err := c.Root.ReadFile(file)
	if err != nil {
		return err
	}

	payload, err := certificatePayload(content)
	if err != nil {
		return err
	}
	if err := c.commitCertificate(ctx, file, payload); err != nil {
		// Abort even if it is unclear whether a transaction is open, because an open one would
		// block the next update.
		_, _ = c.query(context.WithoutCancel(ctx), "abort ssl cert "+file) // Fails if no transaction is open.
		return err
	}
	return nil
}

// commitCertificate uploads a certificate, verifies that the worker parsed the expected one, and
// commits it. compareCertificates verifies the result once all operations have run.
func (c *Client) commitCertificate(ctx context.Context, file, payload string) error {
	if err := c.exec(ctx, "set ssl cert "+file+" <<\n"+payload, "Transaction created for certificate"); err != nil {
		return err
	}

	shown, err := c.query(ctx, "show ssl cert *"+file)
	if err != nil {
		return err
	}
	if !describesCertificate(shown, []byte(payload)) {
		return opError("worker reports a different certificate fingerprint")
	}

	response, err := c.query(ctx, "commit ssl cert "+file)
	if err == nil && !strings.HasSuffix(strings.TrimSpace(response), "Success!") {
		return errRejectedByWorker
	}
	return err
}

// certificatePayload converts a PEM file into a CLI payload. Only the PEM blocks are sent, because
// an empty line would end the payload and HAProxy would execute the rest as commands. Unusual
// files return an error, which leads to a reload instead.
func certificatePayload(content []byte) (string, error) {
	certificates := 0
	keys := 0
	var payload strings.Builder
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case len(block.Headers) > 0:
			return "", opError("PEM block has headers")
		case block.Type == "CERTIFICATE":
			certificates++
		case strings.HasSuffix(block.Type, "PRIVATE KEY") && !strings.Contains(block.Type, "ENCRYPTED"):
			keys++
		case block.Type != "DH PARAMETERS" && block.Type != "EC PARAMETERS":
			return "", opError("unsupported PEM block type")
		}

		payload.Write(pem.EncodeToMemory(block))
	}

	switch {
	case strings.Count(string(content), "-----BEGIN") != strings.Count(payload.String(), "-----BEGIN"):
		return "", opError("malformed PEM block")
	case certificates == 0 || keys != 1:
		return "", opError("file must contain exactly one private key and at least one certificate")
	case payload.Len() > api.MaxLineBytes:
		return "", errCommandTooLarge
	}
	return payload.String(), nil
}
