package plan

import (
	"bytes"
	"strings"
)

// HAProxy reads the file after a server's keyword crt only when it has parsed the configuration, and by then it has left
// the directory of "default-path config". It does not read it at all for a backend without servers, and "add server" reads
// no file. A configuration with client certificates therefore ends with a section that loads them:
//
//	crt-store # client certificates of servers
//	    load crt ssl/_client.shop_tls.pem
//
// That section only repeats which of the output's files are client certificates, and affects no listener. Loading or
// unloading one at runtime has the same effect as a change of it.
const (
	clientStoreHeader = "\ncrt-store # client certificates of servers\n"
	clientStoreEntry  = "    load crt "
)

// ClientStoreName is the name of the core section that has the result of ClientStore.
const ClientStoreName = "client-certificates"

// IsClientStore reports whether the section has the result of ClientStore.
func (s Section) IsClientStore() bool { return s.Kind == SectionCore && s.Name == ClientStoreName }

// ClientStore returns the text that loads some client certificates. It is empty if there are none.
func ClientStore(paths []string) []byte {
	if len(paths) == 0 {
		return nil
	}
	return []byte(clientStoreHeader + clientStoreEntry + strings.Join(paths, "\n"+clientStoreEntry) + "\n")
}

// WithoutClientStore returns a configuration without the result of ClientStore at its end.
func WithoutClientStore(config []byte) []byte {
	before, entries, _ := bytes.Cut(config, []byte(clientStoreHeader))
	for line := range bytes.Lines(entries) {
		if !bytes.HasPrefix(line, []byte(clientStoreEntry+ClientCertificatePrefix)) {
			return config
		}
	}
	return before
}
