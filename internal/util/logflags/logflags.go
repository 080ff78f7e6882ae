// Package logflags adds selected klog flags to a command.
package logflags

import (
	"flag"

	"github.com/spf13/pflag"
	"k8s.io/klog/v2"
)

// Add registers the named klog flags, such as "v". Most other klog flags configure log files,
// which are not useful in a container. k8s.io/component-base/logs is not used because it also adds
// --log-flush-frequency for such files.
func Add(flags *pflag.FlagSet, names ...string) {
	all := flag.NewFlagSet("logging", flag.ContinueOnError)
	klog.InitFlags(all)
	for _, name := range names {
		flags.AddGoFlag(all.Lookup(name))
	}
}
