package fencing

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/version"
)

// maxFormerReleases bounds Intent.FormerReleases, because every intent write repeats the list.
const maxFormerReleases = 5

// ReleaseOf names a build, as in "v0.1.0+1f2e3d4c5b6a". It includes the commit, because users build one version from several commits.
func ReleaseOf(build version.Info) string {
	isPlaceholder := strings.HasPrefix(build.GitCommit, "$") // the linker has not set it
	if build.GitCommit == "" || isPlaceholder {
		return build.GitVersion
	}
	return build.GitVersion + "+" + build.GitCommit
}

// releases returns the release that has last rendered an output, followed by those that it was upgraded from.
func (i Intent) releases() []string {
	if i.Inputs.Release == "" {
		return i.FormerReleases
	}
	return slices.Concat([]string{i.Inputs.Release}, i.FormerReleases)
}

// releasesBefore returns the FormerReleases of the intent that follows i. next is that intent's release, or "" for a rollback.
//
// A return forgets the releases that it leaves. For example, after v1, v2 and again v1, another installation of v2 is an upgrade.
func (i Intent) releasesBefore(next string) []string {
	former := i.releases()
	if at := slices.Index(former, next); at >= 0 {
		former = former[at+1:]
	}
	if len(former) == 0 {
		return nil
	}
	return former[:min(len(former), maxFormerReleases)]
}

// ReleaseChange says how a leader's release relates to the one that has last rendered an output.
type ReleaseChange int

const (
	// SameRelease also applies if the intent says nothing about its inputs.
	SameRelease ReleaseChange = iota
	// NewRelease also applies after a rollback that has not recorded the release.
	NewRelease
	// FormerRelease means that the fleet returns to a release from which it was upgraded.
	FormerRelease
)

// ChangeTo classifies a leader's release. The intent must be authentic.
func (i Intent) ChangeTo(release string) ReleaseChange {
	knowsInputs := i.Inputs.Release != "" || len(i.Inputs.FormerTemplates) > 0
	switch at := slices.Index(i.releases(), release); {
	case at == 0, !knowsInputs:
		return SameRelease
	case at > 0:
		return FormerRelease
	}
	return NewRelease
}
