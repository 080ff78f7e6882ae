package server

import (
	"context"
	"crypto/sha1" //nolint:gosec // the one fingerprint that HAProxy shows
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// certificatesAtOnce is how many are asked for in one line, which paths of 255 bytes fit.
const certificatesAtOnce = 40

// certificates compares the fingerprint of each certificate that the worker
// loaded from a file of the set. Keys are not shown, and need not be: HAProxy
// refuses one that does not fit.
func (c *runtimeClient) certificates(ctx context.Context) error {
	answer, err := c.read(ctx, "show ssl cert")
	if err != nil {
		return err
	}
	var paths []string
	for path := range strings.SplitSeq(answer, "\n") {
		if open, ok := strings.CutPrefix(path, "*"); ok && c.files[open].Path != "" {
			return &driftError{violationCertificates, open + ": a transaction is open"}
		}
		if _, ok := c.files[path]; ok && !strings.ContainsAny(path, " ;<\"'") {
			paths = append(paths, path)
		}
	}
	for some := range slices.Chunk(paths, certificatesAtOnce) {
		answer, err := c.read(ctx, "show ssl cert "+strings.Join(some, ";"+c.prefix+"show ssl cert "))
		if err != nil {
			return err
		}
		for shown := range strings.SplitSeq("\n"+answer, "\nFilename: ") {
			path, shown, _ := strings.Cut(shown, "\n")
			got, ok := shownFingerprint(shown)
			if !ok {
				continue // not shown by this version
			}
			content, err := c.root.ReadFile(path)
			if err != nil {
				return err
			}
			if want := fingerprint(content); want != "" && got != want {
				return &driftError{violationCertificates, path + ": the worker has another certificate"}
			}
		}
	}
	return nil
}

// shownFingerprint is that in an answer to "show ssl cert".
func shownFingerprint(answer string) (string, bool) {
	_, after, ok := strings.Cut(answer, "SHA1 FingerPrint: ")
	got, _, _ := strings.Cut(after, "\n")
	return strings.ToLower(strings.TrimSpace(got)), ok
}

// fingerprint is that of the first certificate in a file, empty without one.
func fingerprint(content []byte) string {
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			return fmt.Sprintf("%x", sha1.Sum(block.Bytes)) //nolint:gosec // compared with HAProxy's own
		}
	}
	return ""
}

// plainPath is what can be an argument as it stands.
var plainPath = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_./-]*$`)

// replaceCertificate changes a certificate in one transaction, which is not left
// open, one way or the other.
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
	if err := c.transact(ctx, file, payload, fingerprint(content)); err != nil {
		// In doubt too: an open one would block the next.
		_, _ = c.ask(context.WithoutCancel(ctx), "abort ssl cert "+file) // none is open, then
		return err
	}
	return nil
}

// checkCertificate requires that the file alone is one certificate of the worker,
// and that no transaction is open.
func (c *runtimeClient) checkCertificate(ctx context.Context, file string) error {
	if !plainPath.MatchString(file) {
		return refusal("its name cannot be given to the worker")
	}
	for other := range c.files {
		// Keys, OCSP answers and issuers may lie beside a certificate.
		if strings.HasPrefix(other, file+".") {
			return refusal("another file may belong to it")
		}
	}
	answer, err := c.ask(ctx, "show ssl cert")
	if err != nil {
		return err
	}
	if strings.Contains("\n"+answer, "\n*") {
		return refusal("another transaction is open")
	}
	return known(strings.Split(answer, "\n"), file)
}

// transact commits only what the worker has understood: that certificate, whole.
func (c *runtimeClient) transact(ctx context.Context, file, payload, want string) error {
	if err := c.command(ctx, "set ssl cert "+file+" <<\n"+payload, "Transaction created for certificate"); err != nil {
		return err
	}
	if _, err := c.shows(ctx, "*"+file, want); err != nil {
		return err
	}
	answer, err := c.ask(ctx, "commit ssl cert "+file)
	if err != nil {
		return err
	}
	if !strings.HasSuffix(strings.TrimSpace(answer), "Success!") {
		return refusedByWorker
	}
	shown, err := c.shows(ctx, file, want)
	if err == nil && !strings.Contains(shown, "\nStatus: Used\n") {
		// A worker can lose track of what serves a certificate, and then commits one
		// that no client is shown.
		err = refusal("the worker does not serve what it has")
	}
	return err
}

// shows requires that the worker has the certificate of that fingerprint.
func (c *runtimeClient) shows(ctx context.Context, name, want string) (string, error) {
	shown, err := c.ask(ctx, "show ssl cert "+name)
	if err != nil {
		return "", err
	}
	if got, _ := shownFingerprint(shown); got != want {
		return "", refusal("the worker understood another certificate")
	}
	return shown, nil
}

// certificatePayload is a file as the command line takes it. An empty line would
// end it in the middle and have the rest read as commands, so that nothing but
// the blocks is sent; what is no clear case is left to a reload.
func certificatePayload(content []byte) (string, error) {
	certificates, keys := 0, 0
	var payload strings.Builder
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case len(block.Headers) > 0:
			return "", refusal("a block has headers")
		case block.Type == "CERTIFICATE":
			certificates++
		case strings.HasSuffix(block.Type, "PRIVATE KEY") && !strings.Contains(block.Type, "ENCRYPTED"):
			keys++
		case block.Type == "DH PARAMETERS" || block.Type == "EC PARAMETERS":
		default:
			return "", refusal("a block is of a kind that is not known here")
		}
		payload.Write(pem.EncodeToMemory(block))
	}
	switch {
	case strings.Count(string(content), "-----BEGIN") != strings.Count(payload.String(), "-----BEGIN"):
		return "", refusal("a block cannot be read")
	case certificates == 0 || keys != 1:
		return "", refusal("it is not one key with its certificates")
	case payload.Len() > api.MaxLineBytes:
		return "", refusedBySize
	}
	return payload.String(), nil
}
