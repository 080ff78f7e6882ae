package clitest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// Certificates returns new certificates with keys, at the paths ssl/site-0.pem and so on.
func Certificates(t *testing.T, count int) (all []checkpoint.Artifact) {
	t.Helper()
	authority := certificates.NewAuthority(t, "ca")
	for i := range count {
		certificate, key := authority.Issue(fmt.Sprintf("site-%d.example", i), nil)
		a := Artifact(checkpoint.Certificate, fmt.Sprintf("ssl/site-%d.pem", i), string(certificate)+string(key)+KeyBytes)
		a.Path = a.RuntimePath
		all = append(all, a)
	}
	return all
}

// Unpacked returns an output with a route for one host, and with only the given certificates.
func Unpacked(t testing.TB, host string, files []checkpoint.Artifact) *checkpoint.Output {
	t.Helper()
	o := output(t, host+" app\n")
	o.Artifacts = slices.DeleteFunc(o.Artifacts, func(a checkpoint.Artifact) bool { return a.Family == checkpoint.Certificate })
	o.Artifacts = append(o.Artifacts, files...)
	o.SortArtifacts()
	o.Plan.Files = o.PlanFiles()
	if _, err := o.Plan.AssignID(); err != nil {
		t.Fatal(err)
	}
	return o
}

// Packed returns the packed form of the result of Unpacked.
func Packed(t testing.TB, host string, files []checkpoint.Artifact) *checkpoint.Output {
	t.Helper()
	o := Unpacked(t, host, files)
	o, err := pack.Pack(o, contents.CountRoutes(o.Plan, o.Configuration), nil)
	if err != nil {
		t.Fatal(err)
	}
	return o.Stored()
}
