package plan

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Line returns the server's line in the configuration, including the newline. The result is part
// of the stored format, because a server delta is applied by printing these lines again.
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

// ValidateLiteral returns an error unless the server has a valid name, port and weight, and an IP
// address without a zone. The error does not quote any of them.
func (s *Server) ValidateLiteral() error {
	address, err := netip.ParseAddr(s.Address)
	switch {
	case !isName(s.Name):
		return fmt.Errorf("the name must be 1 to %d characters from A-Z a-z 0-9 _ . : -", maxNameBytes)
	case err != nil || address.Zone() != "":
		return errors.New("the address is not an IP address")
	case s.Port < 1 || s.Port > maxPort:
		return fmt.Errorf("the port must be between 1 and %d", maxPort)
	case s.Weight != nil && (*s.Weight < 0 || *s.Weight > maxWeight):
		return fmt.Errorf("the weight must be between 0 and %d", maxWeight)
	}
	return nil
}

const maxPort = 65535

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
	case !slices.Contains([]string{"", "roundrobin", "leastconn", "random"}, algorithm) && !strings.HasPrefix(algorithm, "random("):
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
