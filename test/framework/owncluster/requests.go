package owncluster

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"time"
)

// Sender sends a request. It is the Do method of a client, which follows redirects, or the RoundTrip method of a
// transport, which does not.
type Sender func(*http.Request) (*http.Response, error)

// Response is a complete HTTP response.
type Response struct {
	Status int
	Body   string
	// Certificate is the server's certificate, or nil without TLS.
	Certificate *x509.Certificate
	// Sent and Took are set even if the request failed.
	Sent time.Time
	Took time.Duration
}

// Get sends one request and reads the response, whatever its status. If host is empty, the URL's host is sent.
func Get(ctx context.Context, send Sender, url, host string) (Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return Response{}, err
	}
	if host != "" {
		request.Host = host
	}

	sent := time.Now()
	received, err := send(request)
	if err != nil {
		return Response{Sent: sent, Took: time.Since(sent)}, err
	}
	defer received.Body.Close()

	body, err := io.ReadAll(received.Body)
	response := Response{Status: received.StatusCode, Body: string(body), Sent: sent, Took: time.Since(sent)}
	if received.TLS != nil {
		response.Certificate = received.TLS.PeerCertificates[0]
	}
	return response, err
}

// GetOK is like Get, but returns only the body. Any status other than 200 is an error.
func GetOK(ctx context.Context, send Sender, url, host string) (string, error) {
	response, err := Get(ctx, send, url, host)
	if err == nil && response.Status != http.StatusOK {
		err = fmt.Errorf("%s returned status %d: %.300s", url, response.Status, response.Body)
	}
	return response.Body, err
}
