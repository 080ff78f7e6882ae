package ingress

import "testing"

func TestExternalNames_RejectInvalidNetworks(t *testing.T) {
	for network, valid := range map[string]bool{"10.0.0.0/8": true, "fc00::/7": true, "192.0.2.1": true, "::/0": false, "example.org": false, "": false} {
		for _, options := range []ExternalNames{{AllowedNetworks: []string{network}}, {DeniedNetworks: []string{network}}} {
			if err := options.complete(); (err == nil) != valid {
				t.Errorf("%+v: error = %v, want valid = %t", options, err, valid)
			}
		}
	}
}
