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

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/mtls"
)

const (
	dialTimeout = 5 * time.Second
	// idleTimeout ends unused connections, so that a pod that is gone holds
	// none and a renewed certificate is soon in use everywhere.
	idleTimeout = 90 * time.Second
	// stateTimeout bounds a state read and an announcement. They wait
	// behind an apply that is under way in the same pod.
	stateTimeout = 10 * time.Second
	// ApplyTimeout bounds one apply: the upload, the longest wait for a
	// new worker, and the rollback.
	ApplyTimeout = 150 * time.Second
)

// Target is one pod, addressed so that no other pod can answer for it.
type Target struct {
	PodName string
	PodUID  string
	// TemplateUID is the template whose fleet the pod belongs to.
	TemplateUID string
	// Term is the claim of the term that calls.
	Term string
	// Address is host:port of the agent.
	Address string
}

// Client calls agents. It is safe for concurrent use and keeps connections.
type Client struct {
	files  *mtls.Files
	http   *http.Client
	packer packer

	stateTimeout, applyTimeout time.Duration
}

// New takes the directory with tls.crt, tls.key and ca.crt of the controller's role,
// which are re-read while the client is in use. It fails when they cannot be used.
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
		TLSHandshakeTimeout: dialTimeout,
		IdleConnTimeout:     idleTimeout,
		MaxIdleConnsPerHost: 2,
		DisableCompression:  true,
	}
	return &Client{files: files, stateTimeout: stateTimeout, applyTimeout: ApplyTimeout, http: &http.Client{
		Transport: transport,
		// An agent never redirects, and following one would send the
		// configuration somewhere else.
		CheckRedirect: func(*http.Request, []*http.Request) error { return errRedirect },
	}}, nil
}

// RegisterMetrics reports on the certificate that agents are shown.
func (c *Client) RegisterMetrics(reg prometheus.Registerer) {
	c.files.RegisterRemaining(reg, "controller")
}

var errRedirect = errors.New("agent answered with a redirect")

// Close ends idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// StateOptions say what a state read should do beyond reporting.
type StateOptions struct {
	// Verify makes the agent hash its files and ask its worker first.
	Verify bool
	// WithoutPlan leaves the plan blob out of the answer.
	WithoutPlan bool
}

// State reads where the pod is.
func (c *Client) State(ctx context.Context, target Target, opts StateOptions) (*api.State, error) {
	ctx, cancel := context.WithTimeout(ctx, c.stateTimeout)
	defer cancel()
	query := url.Values{}
	if opts.Verify {
		query.Set(api.QueryVerify, "1")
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
		return nil, fmt.Errorf("agent of pod %s speaks API version %d, want %d", target.PodName, state.APIVersion, api.Version)
	}
	if state.PodUID != target.PodUID {
		return nil, fmt.Errorf("agent of pod %s answered as pod UID %s, want %s", target.PodName, state.PodUID, target.PodUID)
	}
	return &state, nil
}

// Announce tells the pod that a term with this epoch has begun, and returns the
// floor it keeps from now on. A ConflictError with api.ReasonStaleEpoch means
// that the pod has heard of a later term.
func (c *Client) Announce(ctx context.Context, target Target, epoch uint64) (api.Floor, error) {
	ctx, cancel := context.WithTimeout(ctx, c.stateTimeout)
	defer cancel()
	announced, _ := json.Marshal(api.Announcement{LeaderEpoch: epoch}) // a number
	var floor api.Floor
	call := call{target: target, method: http.MethodPut, route: api.RouteEpoch, body: net.Buffers{announced}, contentType: "application/json"}
	err := c.do(ctx, call, &floor)
	return floor, err
}
