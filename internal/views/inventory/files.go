package inventory

// File identifies an object that stores an auxiliary file.
type File struct{ Kind, Name string }

// fileEntry tracks a file object that exists, is referenced by a checkpoint, or both.
type fileEntry struct {
	// File holds the single copy of the name that all references share, to save memory.
	File
	// stored is nil if the object has not been read.
	stored *storedFile
	// fetched is true if the object came from a GET request, and not from a list or watch.
	fetched bool
	// referencedBy holds the names of the checkpoints that reference the file.
	referencedBy []string
}

// referenced reports whether any checkpoint references the file. f may be nil.
func (f *fileEntry) referenced() bool { return f != nil && len(f.referencedBy) > 0 }

// listed reports whether the file came from a list or watch. f may be nil.
func (f *fileEntry) listed() bool { return f != nil && f.stored != nil && !f.fetched }

func (n *Namespace) putFile(fact *storedFile, fetched bool) {
	f := n.ensureFile(File{fact.Kind(), fact.Name})
	fact.Name = f.Name // an equal string, shared to save memory
	n.markPublishers(f.File, f.stored, fact)
	f.stored = fact
	f.fetched = fetched
	for _, name := range f.referencedBy {
		delete(n.checkpoints[name].missingFiles, f.File)
	}
	n.markForVerification(f.referencedBy...)
}

// ensureFile returns the entry for key, and creates an empty one if necessary.
func (n *Namespace) ensureFile(key File) *fileEntry {
	f := n.files[key]
	if f == nil {
		f = &fileEntry{File: key}
		n.files[key] = f
	}
	return f
}

// clearFile drops the data of a file. The entry itself remains while a checkpoint references it.
func (n *Namespace) clearFile(f *fileEntry) {
	n.markPublishers(f.File, f.stored, nil)
	f.stored = nil
	f.fetched = false
	if !f.referenced() {
		delete(n.files, f.File)
	}
}

// removeFile records that a file object does not exist, and marks the checkpoints that reference it as stale.
func (n *Namespace) removeFile(key File) {
	f := n.files[key]
	if f == nil {
		return
	}

	for _, name := range f.referencedBy {
		entry := n.checkpoints[name]
		if len(entry.missingFiles) == 0 {
			entry.confirmedToExist = false
		}

		entry.missingFiles[f.File] = true
	}

	n.markForVerification(f.referencedBy...)
	n.clearFile(f)
}

// ConfirmExists reports that a live read has found a checkpoint whose Evaluation had MayBePruned.
func (n *Namespace) ConfirmExists(name, uid string) {
	if entry := n.checkpoints[name]; entry != nil && entry.UID == uid {
		entry.confirmedToExist = true
		n.markForVerification(name)
	}
}

// IsReferenced reports whether a checkpoint references a file.
func (n *Namespace) IsReferenced(key File) bool { return n.files[key].referenced() }

// IsListed reports whether a file was added with Put.
func (n *Namespace) IsListed(key File) bool { return n.files[key].listed() }

// IsKnown reports whether a file was added with Put or PutFetched.
func (n *Namespace) IsKnown(key File) bool { return n.files[key] != nil && n.files[key].stored != nil }

// StoredSize returns the approximate size of a file's object in bytes, or 0 if it is not known.
func (n *Namespace) StoredSize(key File) int {
	if !n.IsKnown(key) {
		return 0
	}
	return n.files[key].stored.size
}

// IsRetained reports whether a file is known and has the label v1alpha1.LabelRetainedFor.
func (n *Namespace) IsRetained(key File) bool { return n.IsKnown(key) && n.files[key].stored.retained }

// PutFetched adds a referenced file that the caller fetched with a GET request. It does nothing if
// the file is no longer referenced, or if it has since been added with Put, which takes
// precedence.
func (n *Namespace) PutFetched(o *Object) {
	fact, ok := o.fact.(*storedFile)
	if !ok {
		return
	}

	f := n.files[File{o.Kind, o.Name}]
	if !f.referenced() || f.listed() {
		return
	}
	if known := f.stored; known != nil && known.UID == fact.UID && known.ResourceVersion == fact.ResourceVersion {
		return
	}

	n.putFile(fact, true)
}
