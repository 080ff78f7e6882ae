package plan

import (
	"bytes"
	"iter"
	"path"
	"slices"
	"strings"
)

// MaxPEMBytes is the size of the largest certificate file or revocation list that is loaded at runtime. It must fit
// in one command. HAProxy 3.4.7 accepts payloads beyond its buffer, but sometimes never answers them.
const MaxPEMBytes = 12 << 10

// BackendCAPrefix starts the path of a CA file that only servers use, and that is named by its content.
const BackendCAPrefix = "ca/backend."

// IsBackendCA reports whether a path starts with BackendCAPrefix.
func IsBackendCA(path string) bool { return strings.HasPrefix(path, BackendCAPrefix) }

// ClientCertificatePrefix starts the path of a certificate file that only servers present.
const ClientCertificatePrefix = "ssl/_client."

// IsClientCertificate reports whether a path starts with ClientCertificatePrefix.
func IsClientCertificate(path string) bool { return strings.HasPrefix(path, ClientCertificatePrefix) }

// IsBackendFile reports whether only servers use a file, so that it cannot affect a listener.
func IsBackendFile(path string) bool { return IsBackendCA(path) || IsClientCertificate(path) }

// diffCertificates adds the operations for certificates, CA files and crt-lists. It returns false if the change needs a
// reload. before and after are keyed by path. It removes the files that it handles from both, and leaves the rest to diffFiles.
//
// The operations have this order, so that a crt-list never refers to a file that is not loaded:
//
//  1. Load new certificates and CA files, and replace changed certificates.
//  2. Update the crt-lists.
//  3. Unload the removed files.
//
// They precede all other operations, so that a host has its certificate before a map redirects it to HTTPS. Only the
// files of backends are unloaded later, from d.backendUnloads.
func (d *differ) diffCertificates(before, after map[string]File) bool {
	var loads, listUpdates []Operation
	for name, newFile := range after {
		oldFile, exists := before[name]
		if oldFile == newFile {
			continue
		}

		isCRL := newFile.Kind == FileCA && path.Ext(name) == ".crl"
		mustFitInOneCommand := newFile.Kind == FileCert || isCRL
		switch {
		case mustFitInOneCommand && newFile.Size > MaxPEMBytes:
			return false
		case !exists && isRuntimeCertificate(newFile):
			loads = append(loads, Operation{Kind: OpCertAdd, Path: name})
		case !exists && isRuntimeCA(newFile):
			loads = append(loads, Operation{Kind: OpCAAdd, Path: name})
		case isRuntimeCertificate(oldFile) && isRuntimeCertificate(newFile):
			loads = append(loads, Operation{Kind: OpCertReplace, Path: name})
		case d.isCRTListChange(oldFile, newFile):
			listUpdates = append(listUpdates, Operation{Kind: OpCRTListUpdate, Path: name})
		}
	}

	deletes := unloadOperations(before, after)
	for _, ops := range [][]Operation{loads, listUpdates, deletes} {
		slices.SortFunc(ops, func(a, b Operation) int { return strings.Compare(a.Path, b.Path) })
	}

	var ops []Operation
	for _, op := range slices.Concat(loads, listUpdates, deletes) {
		if needsReload(op, len(listUpdates) > 0) {
			return false
		}

		delete(before, op.Path)
		delete(after, op.Path)
		isUnload := op.Kind == OpCADelete || op.Kind == OpCertDelete
		if isUnload && IsBackendFile(op.Path) {
			d.backendUnloads = append(d.backendUnloads, op)
		} else {
			ops = append(ops, op)
		}
	}
	return d.add(ops...)
}

// unloadOperations returns the operations for the removed certificates and CA files, in no particular order.
func unloadOperations(before, after map[string]File) (deletes []Operation) {
	for name, oldFile := range before {
		if _, exists := after[name]; !exists && isRuntimeCertificate(oldFile) {
			deletes = append(deletes, Operation{Kind: OpCertDelete, Path: name})
		} else if !exists && isRuntimeCA(oldFile) {
			deletes = append(deletes, Operation{Kind: OpCADelete, Path: name})
		}
	}
	return deletes
}

// needsReload reports whether an operation of diffCertificates must be replaced with a reload. Only a crt-list or a
// backend can start or stop using a file at runtime, so adding or deleting a listener's file requires that a crt-list changes too.
func needsReload(op Operation, crtListChanges bool) bool {
	switch op.Kind {
	case OpCertAdd, OpCertDelete:
		// A file with another extension may be the key, issuer or OCSP response of a second certificate.
		return !crtListChanges && !IsClientCertificate(op.Path) || path.Ext(op.Path) != ".pem"
	case OpCAAdd, OpCADelete:
		return !crtListChanges && !IsBackendCA(op.Path)
	default:
		return false
	}
}

func isRuntimeCertificate(file File) bool { return file.Kind == FileCert && !file.ReloadOnChange }

func isRuntimeCA(file File) bool { return file.Kind == FileCA && !file.ReloadOnChange }

func (d *differ) isCRTListChange(before, after File) bool {
	canBeList := after.Kind == FileCRTList || after.Kind == FileGeneral
	return canBeList && before.Kind == after.Kind && slices.Contains(d.crtLists, after.Path)
}

// CRTListUse describes how the listeners of a configuration use a crt-list.
type CRTListUse struct {
	// StrictSNI is true if no listener serves the list's first certificate as its default.
	StrictSNI bool
}

// FindCRTLists returns, by path, the crt-lists whose lines alone decide which certificate a client gets. Only those can be
// updated at runtime. An example is files/sites in:
//
//	bind :443 ssl crt-list files/sites strict-sni
//
// It omits a list if one of its listeners has other certificates too, or if the configuration uses the file in another
// way. With crt-base or crt-store it returns nil, because the lines then need not name files relative to the configuration.
func FindCRTLists(config []byte) map[string]CRTListUse {
	config = WithoutClientStore(config)
	for _, directive := range []string{"crt-base", "crt-store"} {
		for words := range linesContaining(config, directive) {
			if words[0] == directive {
				return nil
			}
		}
	}

	lists := map[string]CRTListUse{}
	for words := range linesContaining(config, "crt-list") {
		if name := onlyCRTList(words); name != "" {
			lists[name] = CRTListUse{}
		}
	}

	for name := range lists {
		if use, exclusive := crtListUse(config, name); exclusive {
			lists[name] = use
		} else {
			delete(lists, name)
		}
	}
	return lists
}

// crtListUse examines the lines that refer to a crt-list. exclusive is true if all are bind lines without other certificates.
func crtListUse(config []byte, name string) (use CRTListUse, exclusive bool) {
	use.StrictSNI = true
	for words := range linesContaining(config, name) {
		if !mayNameFile(words, name) {
			continue
		}
		if onlyCRTList(words) != name {
			return CRTListUse{}, false
		}
		if !slices.Contains(words, "strict-sni") || slices.Contains(words, "no-strict-sni") {
			use.StrictSNI = false
		}
	}
	return use, true
}

// mayNameFile reports whether one of the FileArguments of a line contains a file's name.
func mayNameFile(words []string, name string) bool {
	return len(words) > 0 && slices.ContainsFunc(FileArguments(words), func(word string) bool { return strings.Contains(word, name) })
}

// FileArguments returns the words of a configuration line that may refer to a file. It omits the
// keyword, and the names, cookie attributes and SNI values that tenants choose. Those can look like any path.
// words must not be empty.
func FileArguments(words []string) []string {
	arguments := words[1:]
	switch words[0] {
	case "backend", "cookie", "description", "dynamic-cookie-key":
		return nil
	case "server": // server NAME ADDRESS OPTIONS
		arguments = words[min(3, len(words)):]
	}

	if !slices.ContainsFunc(arguments, isConstantString) {
		return arguments // Most lines need no copy.
	}
	return slices.DeleteFunc(slices.Clone(arguments), isConstantString)
}

// isConstantString reports whether a word is an expression such as str(example.org), without a converter.
func isConstantString(word string) bool {
	argument, found := strings.CutPrefix(word, "str(")
	return found && strings.Count(argument, ")") == 1 && strings.HasSuffix(argument, ")")
}

// onlyCRTList returns the crt-list of a bind line that has no other certificates, or "".
func onlyCRTList(words []string) string {
	at := slices.Index(words, "crt-list")
	if words[0] != "bind" || at < 0 || at+1 == len(words) {
		return ""
	}
	hasOthers := slices.Contains(words[at+1:], "crt-list") || slices.Contains(words, "crt") || slices.Contains(words, "default-crt")
	if hasOthers {
		return ""
	}
	return words[at+1]
}

// linesContaining yields the words of each line that contains text, up to the first word that
// starts a comment. It skips lines that are only a comment.
func linesContaining(config []byte, text string) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		for rest := config; ; {
			at := bytes.Index(rest, []byte(text))
			if at < 0 {
				return
			}

			var line []byte
			line, rest, _ = bytes.Cut(rest[bytes.LastIndexByte(rest[:at], '\n')+1:], []byte("\n"))
			words := strings.Fields(string(line))
			if end := slices.IndexFunc(words, func(word string) bool { return word[0] == '#' }); end >= 0 {
				words = words[:end]
			}
			if len(words) > 0 && !yield(words) {
				return
			}
		}
	}
}
