package client

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/mtls"
)

const (
	dialTimeout = 5 * time.Second
	// idleTimeout closes unused connections, so that none remain for deleted pods and renewed
	// certificates soon take effect.
	idleTimeout = 90 * time.Second
	// stateTimeout limits state requests and epoch announcements, which may have to wait for an
	// apply in the same pod.
	stateTimeout = 10 * time.Second
	// ApplyTimeout limits one apply, including the upload, the wait for a new worker and a
	// restore.
	ApplyTimeout = 150 * time.Second
)

// Target identifies a pod. The UIDs prevent another pod at the same address from accepting the
// request.
type Target struct {
	PodName string
	PodUID  string
	// TemplateUID and TemplateName identify the caller's template.
	TemplateUID  string
	TemplateName string
	// Term is the claim of the caller's leadership term.
	Term string
	// Address is the agent's host:port.
	Address string
}

// Client sends requests to agents. It is safe for concurrent use and reuses connections.
type Client struct {
	files      *mtls.Files
	http       *http.Client
	compressed compressionCache

	applyTimeout time.Duration
}

// New returns a client that authenticates with tls.crt, tls.key and ca.crt from certDir. The
// certificate must have the controller role. The files are reloaded when they change. New fails if
// they are missing or invalid.
func New(certDir string) (*Client, error) {
	files, err := mtls.Open(certDir, mtls.MaxPreviousTrust)
	if err != nil {
		return nil, err
	}

	transport := &http.Transport{
		DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			dialer := &tls.Dialer{
				NetDialer: &net.Dialer{Timeout: dialTimeout},
				Config:    files.Client(ctx, api.AgentName),
			}
			return dialer.DialContext(ctx, network, address)
		},
		IdleConnTimeout:     idleTimeout,
		MaxIdleConnsPerHost: 2,
		DisableCompression:  true,
	}
	return &Client{files: files, applyTimeout: ApplyTimeout, http: &http.Client{
		Transport: transport,
		// Agents never redirect. Following a redirect could send the configuration to a third
		// party.
		CheckRedirect: func(*http.Request, []*http.Request) error { return errRedirect },
	}}, nil
}

// RegisterMetrics registers a gauge for the remaining validity of the client certificate.
func (c *Client) RegisterMetrics(reg prometheus.Registerer) {
	c.files.RegisterExpiryMetric(reg, "controller")
}

var errRedirect = errors.New("agent responded with a redirect")

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// StateOptions configures a state request.
type StateOptions struct {
	// Verify makes the agent hash its files and compare its worker with them first.
	Verify bool
	// Spread and MaxAge modify Verify. See api.QuerySpread and api.QueryMaxAge.
	Spread, MaxAge time.Duration
	// WithoutPlan omits the encoded plan from the response.
	WithoutPlan bool
}

// State returns the pod's state. It fails if the agent reports a different API version or pod UID.
func (c *Client) State(ctx context.Context, target Target, opts StateOptions) (*api.State, error) {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout+opts.Spread)
	defer cancel()
	query := url.Values{}
	if opts.Verify {
		query.Set(api.QueryVerify, "1")
	}
	if opts.Spread > 0 {
		query.Set(api.QuerySpread, fmt.Sprint(opts.Spread.Milliseconds()))
	}
	if opts.MaxAge > 0 {
		query.Set(api.QueryMaxAge, fmt.Sprint(min(opts.MaxAge, api.MaxVerificationAge).Milliseconds()))
	}
	if opts.WithoutPlan {
		query.Set(api.QueryPlan, "0")
	}

	var state api.State
	call := call{target: target, method: http.MethodGet, route: api.RouteState, query: query}
	if err := c.do(ctx, call, &state); err != nil {
		return nil, err
	}
	if state.APIVersion != api.Version {
		return nil, fmt.Errorf("agent of pod %s uses API version %d, want %d", target.PodName, state.APIVersion, api.Version)
	}
	if state.PodUID != target.PodUID {
		return nil, fmt.Errorf("agent of pod %s reports pod UID %s, want %s", target.PodName, state.PodUID, target.PodUID)
	}
	return &state, nil
}

// Announce tells the pod that a term with this epoch has started, and returns the pod's new epoch
// floor. A ConflictError with api.ReasonStaleEpoch means that the pod has seen a later term.
func (c *Client) Announce(ctx context.Context, target Target, epoch uint64) (api.Floor, error) {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	announced, _ := json.Marshal(api.Announcement{LeaderEpoch: epoch}) // Marshaling a number cannot fail.
	var floor api.Floor
	call := call{
		target:      target,
		method:      http.MethodPut,
		route:       api.RouteEpoch,
		body:        net.Buffers{announced},
		contentType: "application/json",
	}
	err := c.do(ctx, call, &floor)
	return floor, err
}

// Stream opens an endpoint stream to the pod. It uses only the target's PodUID and Address.
func (c *Client) Stream(ctx context.Context, target Target) (stream.SenderEnd, error) {
	address := url.URL{Scheme: "https", Host: target.Address, Path: api.RouteEndpoints}
	return stream.Dial(ctx, c.http, address.String(), http.Header{api.HeaderPodUID: {target.PodUID}})
}
