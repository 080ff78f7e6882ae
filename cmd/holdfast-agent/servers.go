package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/server"
)

func newServers(config *server.Config) *cobra.Command {
	return &cobra.Command{
		Use:     "servers [PREFIX]",
		Short:   "List the servers that HAProxy has now, for the backends whose names start with PREFIX",
		Example: "  # the backends of the namespace shop, with the built-in template\n  holdfast-agent servers shop_",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(command *cobra.Command, args []string) error {
			servers, err := haproxy.ListServers(command.Context(), filestore.Layout{Dir: config.Dir}.WorkerSocket(), "")
			if err != nil {
				return fmt.Errorf("querying HAProxy: %w", err)
			}

			table := tabwriter.NewWriter(command.OutOrStdout(), 0, 0, 3, ' ', 0)
			fmt.Fprintln(table, "BACKEND\tADDRESS\tWEIGHT\tSTATE")
			for _, backend := range slices.Sorted(maps.Keys(servers)) {
				if len(args) > 0 && !strings.HasPrefix(backend, args[0]) {
					continue
				}

				for _, s := range servers[backend] {
					address := "<none>"
					if s.Address.IsValid() {
						address = s.Address.String()
					}

					fmt.Fprintf(table, "%s\t%s\t%d\t%s\n", backend, address, s.Weight, s.State)
				}
			}
			return table.Flush()
		},
	}
}
