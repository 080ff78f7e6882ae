package access

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// The map rows have only an ID for the CAs that verify a client or a backend. It changes with any byte of them. The files
// tell a new CA from routine work, such as a longer revocation list, a renewed CA certificate, or the removal of an old CA.

// trustComparison compares the CAs of two outputs. If either output is nil, every new ID counts as a new CA.
type trustComparison struct {
	before, after *checkpoint.Output
	// widened caches the results of isWidened.
	widened map[[2]string]bool
}

// isWidened reports whether the CAs with the ID after may accept a certificate that those with the ID before refuse.
func (t *trustComparison) isWidened(before, after string) bool {
	if before == after || t.before == nil || t.after == nil {
		return before != after
	}

	pair := [2]string{before, after}
	if _, known := t.widened[pair]; !known {
		t.widened[pair] = !readTrust(t.before, before).includes(readTrust(t.after, after))
	}
	return t.widened[pair]
}

// trust says which certificates are accepted. hostname is empty for clients.
type trust struct {
	hostname     string
	cas, revoked sets.Set[string]
}

// includes reports whether t accepts every certificate that next accepts. It is false if the CAs of next are unknown.
func (t trust) includes(next trust) bool {
	return len(next.cas) > 0 && t.hostname == next.hostname && t.cas.IsSuperset(next.cas) && next.revoked.IsSuperset(t.revoked)
}

// readTrust takes a rows.VerificationID, or the ID of a client CA. The result has no CAs if the output lacks their file.
func readTrust(o *checkpoint.Output, id string) trust {
	t := trust{cas: sets.New[string](), revoked: sets.New[string]()}
	caFile, hostname := rows.VerificationOf(o.Plan, id)
	t.hostname = hostname
	for i := range o.Artifacts {
		path := o.Artifacts[i].RuntimePath
		if path == caFile || strings.HasSuffix(path, "_"+id+".crt") || strings.HasSuffix(path, "_"+id+".crl") {
			t.addFile(o.Artifacts[i].Content)
		}
	}
	return t
}

// addFile adds PEM certificates or revocation lists. A block that cannot be parsed equals only itself.
func (t trust) addFile(text []byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			t.cas.Insert(identityOf(block.Bytes))
			continue
		}

		list, err := x509.ParseRevocationList(block.Bytes)
		if err != nil {
			t.revoked.Insert(string(block.Bytes))
			continue
		}

		for _, entry := range list.RevokedCertificateEntries {
			t.revoked.Insert(fmt.Sprintf("%s %s", list.RawIssuer, entry.SerialNumber))
		}
	}
}

// identityOf returns the parts of a CA's certificate that a renewal keeps: the subject, the key and the constraints.
func identityOf(der []byte) string {
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return string(der)
	}

	var extensions []string
	for _, e := range c.Extensions {
		extensions = append(extensions, fmt.Sprintf("%s %x", e.Id, e.Value))
	}

	slices.Sort(extensions)
	return fmt.Sprintf("%x %x %s", c.RawSubject, c.RawSubjectPublicKeyInfo, extensions)
}

// withEqualTrust returns before with the client CA of after, if that accepts no further certificates.
func (c *comparison) withEqualTrust(before, after *Access) *Access {
	if before.clientCA == after.clientCA || before.clientCA == "" || after.clientCA == "" || c.trust.isWidened(before.clientCA, after.clientCA) {
		return before
	}

	same := *before
	same.clientCA = after.clientCA
	return &same
}
