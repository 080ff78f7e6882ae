package api

import (
	"fmt"
	"math"
	"regexp"
	"time"
)

// StageProbe in a Result means that a probe of a canary failed after HAProxy loaded the output, or
// that it addresses one of the agent's own ports. If the probes were inconclusive, for example
// because HAProxy stopped, the stage is StageUnresolved.
const StageProbe = "probe"

// StageTraffic in a Result means that HAProxy refused most of its usual traffic while it ran the output of a canary.
const StageTraffic = "traffic"

// ObservationTime is how long a canary observes traffic that shows no harm.
const ObservationTime = 10 * time.Second

// ControlTime is how long a trial first observes the traffic of the previous output, if it is a repeat or that output is new.
const ControlTime = 5 * time.Second

// MaxObservedLatency is the time within which a request must be answered to count as forwarded. A new worker sends no
// slower response in the first seconds of a trial, which would look like a loss of traffic.
const MaxObservedLatency = 2 * time.Second

// Canary makes an apply conditional. The agent runs the probes before and after it loads the output, and commits the
// apply only if every probe that passed before also passes afterwards. Otherwise, and if the agent restarts before the
// commit, it restores the previous file set with a reload. A canary is never deferred: it reloads immediately,
// whatever the manifest's mode and operations are, or fails with StageBusy before any of its files is loaded.
type Canary struct {
	Probes []Probe `json:"probes"`
	// Observe makes the commit also depend on the pod's real traffic, for up to ObservationTime after the probes. If the
	// request is canceled meanwhile, the agent restores the previous set.
	Observe bool `json:"observe,omitempty"`
	// Earlier is the usual traffic in an earlier trial of the same template. A pod that is not busy compares with it.
	// If it is set, the apply takes ControlTime longer.
	Earlier UsualTraffic `json:"earlier,omitzero"`
}

// UsualTraffic describes the requests that a pod forwarded to applications before a trial.
type UsualTraffic struct {
	// Share is their part, from 0 to 1, of the requests that HAProxy forwarded or refused. If the trial knows the
	// clients' addresses, each address has the same weight in this share and in that of the Observation.
	Share float64 `json:"share"`
	// Rate is their number per second.
	Rate float64 `json:"rate"`
}

// Observation describes the traffic during a canary.
type Observation struct {
	Usual UsualTraffic `json:"usual"`
	// Requests counts those that HAProxy forwarded or refused. Share is the forwarded part, or 1 without requests.
	Requests int     `json:"requests"`
	Share    float64 `json:"share"`
}

// Protocol is the kind of request that a probe sends.
type Protocol string

// The protocols of a probe.
const (
	ProtocolTCP   Protocol = "TCP"
	ProtocolHTTP  Protocol = "HTTP"
	ProtocolHTTPS Protocol = "HTTPS"
)

// Probe is a request that the agent sends to its own pod. It has no address, and Host is used only
// for the Host header and for SNI.
type Probe struct {
	Name     string   `json:"name"`
	Protocol Protocol `json:"protocol"`
	Port     int32    `json:"port"`
	Host     string   `json:"host,omitempty"`
	Path     string   `json:"path,omitempty"`
	// ExpectedStatus is the status code that the response must have. Zero accepts 200 to 399.
	ExpectedStatus int32 `json:"expected_status,omitempty"`
	// Required means that the probe must pass after the reload even if it failed before.
	Required bool `json:"required,omitempty"`
}

// Limits on probes. They match the schema of spec.rollout.probes. MaxProbes is higher than the schema's limit,
// because a canary also runs the probes that the kubelet sends to the pod.
const (
	MaxProbes         = 32
	maxProbeNameBytes = 63
	maxProbeHostBytes = 253
	maxProbePathBytes = 256
)

const dnsLabel = `[a-z0-9]([-a-z0-9]*[a-z0-9])?`

// Host and path are written into the request unchanged, so they must match these patterns.
var (
	probeName = regexp.MustCompile(`^` + dnsLabel + `$`)
	probeHost = regexp.MustCompile(`^` + dnsLabel + `(\.` + dnsLabel + `)*$`)
	probePath = regexp.MustCompile(`^/([-A-Za-z0-9._~!$&()*+,;=:@/?]|%[0-9A-Fa-f]{2})*$`)
)

// Validate returns an error if an agent would refuse the probes.
func (c *Canary) Validate() error {
	if len(c.Probes) > MaxProbes {
		return fieldError("canary.probes", "%d probes exceed the limit of %d", len(c.Probes), MaxProbes)
	}

	names := make(map[string]bool, len(c.Probes))
	for i, p := range c.Probes {
		field := fmt.Sprintf("canary.probes[%d]", i)
		switch {
		case len(p.Name) > maxProbeNameBytes || !probeName.MatchString(p.Name):
			return fieldError(field+".name", "must be a DNS label")
		case names[p.Name]:
			return fieldError(field+".name", "%q is listed twice", p.Name)
		case p.Protocol != ProtocolTCP && p.Protocol != ProtocolHTTP && p.Protocol != ProtocolHTTPS:
			return fieldError(field+".protocol", "must be %s, %s or %s", ProtocolTCP, ProtocolHTTP, ProtocolHTTPS)
		case p.Port < 1 || p.Port > math.MaxUint16:
			return fieldError(field+".port", "must be between 1 and %d", math.MaxUint16)
		case p.Protocol == ProtocolTCP && (p.Host != "" || p.Path != "" || p.ExpectedStatus != 0):
			return fieldError(field+".protocol", "a TCP probe must not have a host, a path or an expected status")
		case p.Host != "" && (len(p.Host) > maxProbeHostBytes || !probeHost.MatchString(p.Host)):
			return fieldError(field+".host", "must be a lower-case DNS name")
		case p.Path != "" && (len(p.Path) > maxProbePathBytes || !probePath.MatchString(p.Path)):
			return fieldError(field+".path", "must be a URL-encoded absolute path of at most %d bytes", maxProbePathBytes)
		case p.ExpectedStatus != 0 && (p.ExpectedStatus < 200 || p.ExpectedStatus > 599):
			return fieldError(field+".expected_status", "must be between 200 and 599")
		}

		names[p.Name] = true
	}
	return nil
}
