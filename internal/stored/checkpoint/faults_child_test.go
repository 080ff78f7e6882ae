package checkpoint

import (
	"strings"
	"testing"
)

func childFaults() []fault {
	return append(childByteFaults(), append(childNameFaults(), childOwnerFaults()...)...)
}

// onChild returns a change that modifies the child of one file.
func onChild(runtime string, change func(c *StoredChild)) func(*testing.T, *fixture) {
	return func(t *testing.T, f *fixture) { change(f.child(t, runtime)) }
}

// onNamedChild is like onChild but also updates the reference to the child's new name.
func onNamedChild(runtime string, change func(c *StoredChild)) func(*testing.T, *fixture) {
	return func(t *testing.T, f *fixture) {
		ref := f.reference(t, runtime)
		c := f.child(t, runtime)
		change(c)
		ref.Name = c.Name
	}
}

func childByteFaults() []fault {
	return []fault{
		{
			name:   "a byte of a certificate changed",
			change: onChild(certificateRow, func(c *StoredChild) { c.Text = strings.Replace(c.Text, "key", "kez", 1) }),
			state:  Damaged, row: certificateRow, causes: []Cause{CauseChecksumMismatch, CausePlanDigestMismatch},
		},
		{
			name:   "a certificate is empty",
			change: onChild(certificateRow, func(c *StoredChild) { c.Text = "" }),
			state:  Damaged, row: certificateRow, causes: []Cause{CauseChecksumMismatch, CausePlanDigestMismatch},
		},
		{
			name:   "a child's checksum changed",
			change: onChild(generalRow, func(c *StoredChild) { c.Checksum = refChecksum("x") }),
			state:  Damaged, row: generalRow, causes: []Cause{CauseChecksumMismatch},
		},
		{
			name:   "a child's checksum lost its prefix",
			change: onChild(generalRow, func(c *StoredChild) { c.Checksum = strings.TrimPrefix(c.Checksum, "sha256:") }),
			state:  Damaged, row: generalRow, causes: []Cause{CauseChecksumMismatch},
		},
		{
			name: "bytes and checksum of a child changed together",
			change: onChild(generalRow, func(c *StoredChild) {
				c.Text += "x"
				c.Checksum = refChecksum(c.Text)
			}),
			state: Damaged, row: generalRow, causes: []Cause{CauseChildNameMismatch, CausePlanDigestMismatch},
		},
		{
			name:   "a compressed child lost its compressed flag",
			change: onChild(mapRow, func(c *StoredChild) { c.Compressed = false }),
			state:  Damaged, row: mapRow, causes: []Cause{CauseChecksumMismatch, CausePlanDigestMismatch},
		},
		{
			name:   "a plain child is marked compressed",
			change: onChild(generalRow, func(c *StoredChild) { c.Compressed = true }),
			state:  Damaged, row: generalRow, causes: []Cause{CauseContentUnreadable},
		},
		{
			name:   "a byte of a compressed child changed",
			change: onChild(mapRow, func(c *StoredChild) { c.Text = c.Text[:len(c.Text)/2] + "AAAA" + c.Text[len(c.Text)/2+4:] }),
			state:  Damaged, row: mapRow, causes: []Cause{CauseContentUnreadable},
		},
		{
			name:   "an empty file lost its empty flag",
			change: onChild("maps/void.map", func(c *StoredChild) { c.Empty = false }),
			state:  Damaged, row: "maps/void.map", causes: []Cause{CauseEmptyMismatch},
		},
		{
			name:   "an empty file is also marked compressed",
			change: onChild("maps/void.map", func(c *StoredChild) { c.Compressed = true }),
			state:  Damaged, row: "maps/void.map", causes: []Cause{CauseEmptyMismatch, CauseContentUnreadable},
		},
		{
			name:   "a file with content is marked empty",
			change: onChild(generalRow, func(c *StoredChild) { c.Empty = true }),
			state:  Damaged, row: generalRow, causes: []Cause{CauseEmptyMismatch},
		},
		{
			name:   "a child has a different path",
			change: onChild(certificateRow, func(c *StoredChild) { c.Path = "/elsewhere.pem" }),
			state:  Damaged, row: certificateRow, causes: []Cause{CauseChildNameMismatch, CausePathMismatch},
		},
		{
			name:   "a child has the path of another child",
			change: onChild("maps/void.map", func(c *StoredChild) { c.Path = "/etc/haproxy/maps/host.map" }),
			state:  Damaged, row: "maps/void.map", causes: []Cause{CauseChildNameMismatch, CauseDuplicateArtifact},
		},
		{
			name:   "a child has no path",
			change: onChild(mapRow, func(c *StoredChild) { c.Path = "" }),
			state:  Damaged, row: mapRow, causes: []Cause{CausePathMissing, CauseChildNameMismatch},
		},
		{
			name:   "a general file has a different file name",
			change: onChild(generalRow, func(c *StoredChild) { c.FileName = "other" }),
			state:  Damaged, row: generalRow, causes: []Cause{CauseFileNameMismatch},
		},
		{
			name:   "a general file became a CA bundle",
			change: onChild(generalRow, func(c *StoredChild) { c.Family = GeneralCA }),
			state:  Damaged, row: generalRow, causes: []Cause{CauseChildNameMismatch, CauseFamilyMismatch},
		},
		{
			name:   "a CA bundle became a general file",
			change: onChild("general/bundle.pem", func(c *StoredChild) { c.Family = General }),
			state:  Damaged, row: "general/bundle.pem", causes: []Cause{CauseChildNameMismatch, CauseFamilyMismatch},
		},
		{
			name:   "a certificate Secret became a CA Secret",
			change: onChild(certificateRow, func(c *StoredChild) { c.Family = CA }),
			state:  Damaged, row: certificateRow, causes: []Cause{CauseFamilyMismatch, CauseChildNameMismatch},
		},
		{
			name: "a Secret is malformed",
			change: onChild(certificateRow, func(c *StoredChild) {
				c.Problems = []Finding{{State: Damaged, Cause: CauseSecretMalformed, Message: "Secret/x: data has 3 keys"}}
			}),
			state: Damaged, row: certificateRow, causes: []Cause{CauseSecretMalformed},
		},
		{
			name:   "a child is being deleted",
			change: onChild(certificateRow, func(c *StoredChild) { c.Terminating = true }),
			state:  Damaged, row: certificateRow, causes: []Cause{CauseTerminating},
		},
		{
			name:   "a child is missing",
			change: onChild(certificateRow, func(c *StoredChild) { c.Name = "renamed" }),
			state:  Damaged, row: certificateRow, causes: []Cause{CauseChildMissing},
		},
		{
			name:   "a child is in a different namespace",
			change: onChild(certificateRow, func(c *StoredChild) { c.Namespace = "elsewhere" }),
			state:  Damaged, row: certificateRow, causes: []Cause{CauseChildMissing},
		},
		{
			name:   "a child of another kind has the referenced name",
			change: onChild(certificateRow, func(c *StoredChild) { c.Kind = "HAProxyMapFile" }),
			state:  Damaged, row: certificateRow, causes: []Cause{CauseChildMissing},
		},
	}
}

func withoutSharedSuffix(c *StoredChild) { c.Name = strings.TrimSuffix(c.Name, "-retained") }

func childNameFaults() []fault {
	return []fault{
		{
			name:   "a shared child's name has a different prefix",
			change: onNamedChild(certificateRow, func(c *StoredChild) { c.Name = "x" + c.Name[strings.Index(c.Name, "-content-"):] }),
			state:  Verified,
		},
		{
			name:   "a shared child's name lacks the -retained suffix",
			change: onNamedChild(certificateRow, withoutSharedSuffix),
			state:  Damaged, row: certificateRow, causes: []Cause{CauseChildNameMismatch},
		},
		{
			name:   "a shared child's name continues after the -retained suffix",
			change: onNamedChild(certificateRow, func(c *StoredChild) { c.Name += ".v2" }),
			state:  Damaged, row: certificateRow, causes: []Cause{CauseChildNameMismatch},
		},
		{
			name: "a shared child's name has the digest of different content",
			change: onNamedChild(certificateRow, func(c *StoredChild) {
				c.Name = "x-content-" + refHex("other") + "-retained"
			}),
			state: Damaged, row: certificateRow, causes: []Cause{CauseChildNameMismatch},
		},
		{
			name:    "an owned child's name continues after the checkpoint's suffix",
			options: fixtureOptions{owned: true},
			change:  onNamedChild(certificateRow, func(c *StoredChild) { c.Name += "0" }),
			state:   Damaged, row: certificateRow, causes: []Cause{CauseChildNameMismatch},
		},
		{
			name:    "an owned child's name has the suffix of another checkpoint",
			options: fixtureOptions{owned: true},
			change: onNamedChild(certificateRow, func(c *StoredChild) {
				c.Name = c.Name[:len(c.Name)-64] + refHex("other")
			}),
			state: Damaged, row: certificateRow, causes: []Cause{CauseChildNameMismatch},
		},
		{
			name:    "an owned child has a shared name",
			options: fixtureOptions{owned: true},
			change: onNamedChild(certificateRow, func(c *StoredChild) {
				c.Name = c.Name[:strings.Index(c.Name, "-retained-")]
			}),
			state: Damaged, row: certificateRow, causes: []Cause{CauseChildNameMismatch},
		},
		{
			name: "two children swapped their content",
			change: func(t *testing.T, f *fixture) {
				a := f.child(t, mapRow)
				b := f.child(t, "maps/void.map")
				a.Text, b.Text = b.Text, a.Text
				a.Checksum, b.Checksum = b.Checksum, a.Checksum
				a.Compressed, b.Compressed = b.Compressed, a.Compressed
				a.Empty, b.Empty = b.Empty, a.Empty
			},
			state: Damaged, row: "maps/host.map maps/void.map",
			causes: []Cause{CauseChildNameMismatch, CausePlanDigestMismatch, CauseChildNameMismatch, CausePlanDigestMismatch},
		},
	}
}

func childOwnerFaults() []fault {
	owner := func(change func(o *Owner)) func(*testing.T, *fixture) {
		return onChild(certificateRow, func(c *StoredChild) { change(&c.Owners[len(c.Owners)-1]) })
	}
	wrong := func(name string, owned bool, change func(o *Owner)) fault {
		return fault{
			name: name, options: fixtureOptions{owned: owned}, change: owner(change),
			state: Damaged, row: certificateRow, causes: []Cause{CauseOwnerMismatch},
		}
	}
	return []fault{
		wrong("a shared child's owner has a different kind", false, func(o *Owner) { o.Kind = "HAProxyCfg" }),
		wrong("a shared child's owner has a different group", false, func(o *Owner) { o.APIVersion = "v1" }),
		wrong("a shared child's owner has a different name", false, func(o *Owner) { o.Name = "other" }),
		wrong("a shared child's owner is another template", false, func(o *Owner) { o.UID = "other" }),
		wrong("a shared child's owner is not the controller", false, func(o *Owner) { o.Controller = false }),
		wrong("an owned child's owner has a different kind", true, func(o *Owner) { o.Kind = "HAProxyTemplateConfig" }),
		wrong("an owned child's owner has a different group", true, func(o *Owner) { o.APIVersion = "example.org/v1" }),
		wrong("an owned child's owner has a different name", true, func(o *Owner) { o.Name = "other" }),
		wrong("an owned child's owner is another checkpoint", true, func(o *Owner) { o.UID = "other" }),
		{
			name: "a child without any owner", change: onChild(certificateRow, func(c *StoredChild) { c.Owners = nil }),
			state: Damaged, row: certificateRow, causes: []Cause{CauseOwnerMismatch},
		},
		{
			name:    "an owned child has the checkpoint as a non-controller owner",
			options: fixtureOptions{owned: true},
			change:  owner(func(o *Owner) { o.Controller = false }), state: Verified,
		},
		{
			name: "an owned child lost its label", change: onChild(certificateRow, func(c *StoredChild) { c.RuntimeConfig = "" }),
			options: fixtureOptions{owned: true}, state: Damaged, row: certificateRow, causes: []Cause{CauseChildLabelMismatch},
		},
		{
			name: "a shared child among owned children is valid",
			change: onNamedChild(certificateRow, func(c *StoredChild) {
				c.Name = c.Name[:strings.LastIndex(c.Name, "-")]
				c.RetainedFor = "template-uid"
				c.Owners = []Owner{{APIVersion: "haproxy-haptic.org/v1alpha1", Kind: "HAProxyTemplateConfig", Name: "web", UID: "template-uid", Controller: true}}
			}),
			options: fixtureOptions{owned: true}, state: Verified,
		},
	}
}

// HAPTIC's loader rejects a shared child whose retained-for label does not name the template.
func TestVerify_SharedChildWithWrongLabelIsDamaged(t *testing.T) {
	for _, label := range []string{"", "another template"} {
		for _, file := range refFiles() {
			f := newFixture(t, fixtureOptions{})
			f.child(t, file.runtime).RetainedFor = label
			(&fault{state: Damaged, row: file.runtime, causes: []Cause{CauseChildLabelMismatch}}).check(t, f, f.verifySummary())
		}
	}
}
