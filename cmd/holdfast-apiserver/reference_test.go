package main

import (
	"testing"

	"github.com/spf13/pflag"
	logsapi "k8s.io/component-base/logs/api/v1"

	"github.com/holdfast-project/holdfast/internal/apiserver"
	"github.com/holdfast-project/holdfast/test/framework/reference"
)

func TestReference_Flags(t *testing.T) {
	library := pflag.NewFlagSet("library", pflag.ContinueOnError)
	options := apiserver.NewOptions()
	options.SecureServing.AddFlags(library)
	options.Authentication.AddFlags(library)
	options.Authorization.AddFlags(library)
	options.Audit.AddFlags(library)
	logsapi.AddFlags(logsapi.NewLoggingConfiguration(), library)

	text := reference.Program(t, newCommand, library) +
		"### Standard API server flags\n\n" +
		"These flags come from the Kubernetes API server library. They configure TLS, delegated authentication\n" +
		"and authorization, the audit log and logging.\n\n" +
		reference.Flags(library)
	reference.Check(t, "../../docs/reference/flags.md", "holdfast-apiserver", text)
}
