package plan

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Line returns the server's line in the configuration, including the newline.
func (s *Server) Line() string {
	line := "    server " + s.Name + " " + net.JoinHostPort(s.Address, strconv.FormatInt(s.Port, 10))
	if s.Weight != nil {
		line += " weight " + strconv.FormatInt(*s.Weight, 10)
	}
	line += FormatKeywords(s.Extra)
	if s.Disabled {
		line += " disabled"
	}
	return line + "\n"
}

// FormatKeywords formats keywords for a configuration line, each preceded by a space.
func FormatKeywords(keywords []Keyword) (out string) {
	for _, k := range keywords {
		out += " " + strings.Join(append([]string{k.Name}, k.Args...), " ")
	}
	return out
}

// ComputeShape reports whether HAProxy's runtime API could create the backend and add its servers
// without a reload, and if not, why. Dynamic servers need a dynamic balance algorithm and IP
// addresses, and support only some keywords.
func (b *Backend) ComputeShape() (shape, reason string) {
	algorithm, _, _ := strings.Cut(b.Balance, " ")
	switch {
	case len(b.DefaultServer) > 0:
		return ShapeStructural, "default-server is set"
	case !IsDynamicBalance(b.Balance):
		return ShapeStructural, "balance " + algorithm + " is not dynamic"
	}

	for _, s := range b.Servers {
		if len(s.Extra) > 0 {
			return ShapeStructural, "server " + s.Name + " has extra keywords"
		}
		if _, err := netip.ParseAddr(s.Address); err != nil {
			return ShapeStructural, "server " + s.Name + " has a host name"
		}
	}
	return ShapeDynamic, ""
}

// IsDynamicBalance reports whether the balancing algorithm allows weight changes at runtime. An
// empty value may inherit a static algorithm from a defaults section, in which case HAProxy
// rejects the operation.
func IsDynamicBalance(balance string) bool {
	algorithm, _, _ := strings.Cut(balance, " ")
	return slices.Contains([]string{"", "roundrobin", "leastconn", "random"}, algorithm) || strings.HasPrefix(algorithm, "random(")
}
