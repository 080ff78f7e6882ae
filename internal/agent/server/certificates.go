package server

import (
	"context"
	"crypto/sha1" //nolint:gosec // the one fingerprint that HAProxy shows
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// certificatesPerQuery is the number of certificates queried in one CLI line. That many 255-byte
// paths fit within the line limit.
const certificatesPerQuery = 40

// compareCertificates compares the fingerprint of each certificate that the worker loaded from the
// set. HAProxy does not show private keys, but it rejects a key that does not match its
// certificate.
func (c *runtimeClient) compareCertificates(ctx context.Context) error {
	response, err := c.queryWithRetry(ctx, "show ssl cert")
	if err != nil {
		return err
	}
	var paths []string
	for path := range strings.SplitSeq(response, "\n") {
		if open, ok := strings.CutPrefix(path, "*"); ok && c.files[open].Path != "" {
			return &driftError{violationCertificates, open + ": a transaction is open"}
		}
		if _, ok := c.files[path]; ok && !strings.ContainsAny(path, " ;<\"'") {
			paths = append(paths, path)
		}
	}
	for batch := range slices.Chunk(paths, certificatesPerQuery) {
		response, err := c.queryWithRetry(ctx, "show ssl cert "+strings.Join(batch, ";"+c.prefix+"show ssl cert "))
		if err != nil {
			return err
		}
		for shown := range strings.SplitSeq("\n"+response, "\nFilename: ") {
			path, shown, _ := strings.Cut(shown, "\n")
			got, ok := parseFingerprint(shown)
			if !ok {
				continue // This HAProxy version does not show fingerprints.
			}
			content, err := c.root.ReadFile(path)
			if err != nil {
				return err
			}
			if want := fingerprint(content); want != "" && got != want {
				return &driftError{violationCertificates, path + ": the worker has a different certificate"}
			}
		}
	}
	return nil
}

// parseFingerprint extracts the fingerprint from a "show ssl cert" response.
func parseFingerprint(response string) (string, bool) {
	_, after, ok := strings.Cut(response, "SHA1 FingerPrint: ")
	got, _, _ := strings.Cut(after, "\n")
	return strings.ToLower(strings.TrimSpace(got)), ok
}

// fingerprint returns the SHA-1 fingerprint of the first certificate in a PEM file, or "" if there
// is none.
func fingerprint(content []byte) string {
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			return fmt.Sprintf("%x", sha1.Sum(block.Bytes)) //nolint:gosec // HAProxy reports SHA-1 fingerprints
		}
	}
	return ""
}

// plainPath matches paths that are safe as CLI arguments without escaping.
var plainPath = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_./-]*$`)

// replaceCertificate replaces a certificate in one HAProxy transaction, which it always either
// commits or aborts.
func (c *runtimeClient) replaceCertificate(ctx context.Context, file string) error {
	content, err := c.root.ReadFile(file)
	if err != nil {
		return err
	}
	payload, err := certificatePayload(content)
	if err != nil {
		return err
	}
	if err := c.checkCertificate(ctx, file); err != nil {
		return err
	}
	if err := c.commitCertificate(ctx, file, payload, fingerprint(content)); err != nil {
		// Abort even if it is unclear whether a transaction is open, because an open one would
		// block the next update.
		_, _ = c.query(context.WithoutCancel(ctx), "abort ssl cert "+file) // Fails if no transaction is open.
		return err
	}
	return nil
}

// checkCertificate verifies that the worker loaded the certificate from this file alone, and that
// no transaction is open.
func (c *runtimeClient) checkCertificate(ctx context.Context, file string) error {
	if !plainPath.MatchString(file) {
		return opError("certificate path is not a valid CLI argument")
	}
	for other := range c.files {
		// HAProxy also loads keys, OCSP responses and issuers from files named
		// <certificate>.<suffix>.
		if strings.HasPrefix(other, file+".") {
			return opError("certificate may depend on another file")
		}
	}
	response, err := c.query(ctx, "show ssl cert")
	if err != nil {
		return err
	}
	if strings.Contains("\n"+response, "\n*") {
		return opError("another transaction is open")
	}
	return checkLoadedOnce(strings.Split(response, "\n"), file)
}

// commitCertificate uploads a certificate, verifies that the worker parsed the expected one, and
// commits it.
func (c *runtimeClient) commitCertificate(ctx context.Context, file, payload, want string) error {
	if err := c.exec(ctx, "set ssl cert "+file+" <<\n"+payload, "Transaction created for certificate"); err != nil {
		return err
	}
	if _, err := c.verifyFingerprint(ctx, "*"+file, want); err != nil {
		return err
	}
	response, err := c.query(ctx, "commit ssl cert "+file)
	if err != nil {
		return err
	}
	if !strings.HasSuffix(strings.TrimSpace(response), "Success!") {
		return errRejectedByWorker
	}
	shown, err := c.verifyFingerprint(ctx, file, want)
	if err == nil && !strings.Contains(shown, "\nStatus: Used\n") {
		// A worker can lose track of the listeners that use a certificate. The commit then
		// succeeds, but clients never see the new certificate.
		err = opError("worker reports the certificate as unused")
	}
	return err
}

// verifyFingerprint checks that the named certificate has the wanted fingerprint, and returns the
// "show ssl cert" response.
func (c *runtimeClient) verifyFingerprint(ctx context.Context, name, want string) (string, error) {
	shown, err := c.query(ctx, "show ssl cert "+name)
	if err != nil {
		return "", err
	}
	if got, _ := parseFingerprint(shown); got != want {
		return "", opError("worker reports a different certificate fingerprint")
	}
	return shown, nil
}

// certificatePayload converts a PEM file into a CLI payload. Only the PEM blocks are sent, because
// an empty line would end the payload and HAProxy would execute the rest as commands. Unusual
// files return an error, which leads to a reload instead.
func certificatePayload(content []byte) (string, error) {
	certificates, keys := 0, 0
	var payload strings.Builder
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case len(block.Headers) > 0:
			return "", opError("PEM block has headers")
		case block.Type == "CERTIFICATE":
			certificates++
		case strings.HasSuffix(block.Type, "PRIVATE KEY") && !strings.Contains(block.Type, "ENCRYPTED"):
			keys++
		case block.Type == "DH PARAMETERS" || block.Type == "EC PARAMETERS":
		default:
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
