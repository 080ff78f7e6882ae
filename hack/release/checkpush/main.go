// Command checkpush fails unless the current user may push to all the given repositories. It
// uploads no content.
//
//	checkpush registry.example.com/holdfast/holdfast-agent...
package main

import (
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

func main() {
	log.SetFlags(0)
	for _, repository := range os.Args[1:] {
		if err := check(repository); err != nil {
			log.Fatalf("cannot push to %s: %v", repository, err)
		}
	}
}

func check(repository string) error {
	parsed, err := name.NewRepository(repository)
	if err != nil {
		return fmt.Errorf("%w\nSet REGISTRY to a host and a path, such as registry.example.com/holdfast", err)
	}
	err = remote.CheckPushPermission(parsed.Tag(name.DefaultTag), authn.DefaultKeychain, remote.DefaultTransport)
	response, ok := errors.AsType[*transport.Error](err)
	if ok && (response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden) {
		return fmt.Errorf("%w\nLog in as a user who may push there: make registry-login REGISTRY=%s", err, parsed.RegistryStr())
	}
	return err
}
