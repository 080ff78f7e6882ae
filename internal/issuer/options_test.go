package issuer

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestOptions_Validate(t *testing.T) {
	valid := []string{"--namespace=edge", "--authority=ca", "--health-address=127.0.0.1:0", "--server=a=agent.internal", "--client=c=controller.internal,x"}
	tests := []struct {
		name string
		args []string
		want string // empty if the flags are valid
	}{
		{"valid flags", nil, ""},
		{"no namespace", []string{"--namespace="}, "--namespace is required"},
		{"no CA Secret", []string{"--authority="}, "--authority is required"},
		{"an address without a port", []string{"--health-address=x"}, "--health-address"},
		{"a certificate without names", []string{"--server=b"}, `--server is "b", expected SECRET=NAME[,NAME]`},
		{"a certificate without a Secret", []string{"--client==x"}, `--client is "=x"`},
		{"an invalid DNS name", []string{"--client=b=a_b"}, `name "a_b" for Secret b`},
		{"an empty name", []string{"--client=b=a,"}, `name "" for Secret b`},
		{"one Secret for two certificates", []string{"--client=a=x"}, "Secret a is specified more than once"},
		{"the CA Secret reused for a certificate", []string{"--client=ca=x"}, "Secret ca is specified more than once"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			err := parse(t, append(valid, tc.args...)).Validate()
			if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
				t.Errorf("error %v, want %q", err, tc.want)
			}
		})
	}
	if err := parse(t, valid[:3]).Validate(); err == nil || !strings.Contains(err.Error(), "--server or --client") {
		t.Errorf("without certificates: %v", err)
	}
}

func parse(t *testing.T, args []string) *Options {
	t.Helper()
	var o Options
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	o.AddFlags(flags, func(string) string { return "" })
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	return &o
}
