package runtimeops

import (
	"path"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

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
func (d *differ) diffCertificates(before, after map[string]plan.File) bool {
	var loads, listUpdates []Operation
	for name, newFile := range after {
		oldFile, exists := before[name]
		if oldFile == newFile {
			continue
		}

		isCRL := newFile.Kind == plan.FileCA && path.Ext(name) == ".crl"
		mustFitInOneCommand := newFile.Kind == plan.FileCert || isCRL
		switch {
		case mustFitInOneCommand && newFile.Size > plan.MaxPEMBytes:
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
		if isUnload && plan.IsBackendFile(op.Path) {
			d.backendUnloads = append(d.backendUnloads, op)
		} else {
			ops = append(ops, op)
		}
	}
	return d.add(ops...)
}

// unloadOperations returns the operations for the removed certificates and CA files, in no particular order.
func unloadOperations(before, after map[string]plan.File) (deletes []Operation) {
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
		return !crtListChanges && !plan.IsClientCertificate(op.Path) || path.Ext(op.Path) != ".pem"
	case OpCAAdd, OpCADelete:
		return !crtListChanges && !plan.IsBackendCA(op.Path)
	default:
		return false
	}
}

func isRuntimeCertificate(file plan.File) bool {
	return file.Kind == plan.FileCert && !file.ReloadOnChange
}

func isRuntimeCA(file plan.File) bool { return file.Kind == plan.FileCA && !file.ReloadOnChange }

func (d *differ) isCRTListChange(before, after plan.File) bool {
	canBeList := after.Kind == plan.FileCRTList || after.Kind == plan.FileGeneral
	return canBeList && before.Kind == after.Kind && slices.Contains(d.crtLists, after.Path)
}
