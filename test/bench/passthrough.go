package main

import "context"

// passthroughRows compare decrypted requests with and without spec.ingress.gatewayAPI.passthrough.
func passthroughRows(table *comparison) []requestRow {
	proxies := []*localProxy{
		{name: holdfast, start: startPod, accessLog: true, gatewayAPI: true, passthrough: true, onlyHAProxy: true},
		{name: withoutFeature, start: startPod, accessLog: true, gatewayAPI: true, onlyHAProxy: true},
	}
	row := func(title string, w workload) requestRow {
		w.https = true
		w.figure = turnResult.cpuMicrosPerRequest
		return requestRow{table, quantity{Title: title, Peer: withoutFeature}, w, proxies}
	}
	return []requestRow{
		row("HTTP/1.1 request, µs", workload{path: smallPath, requests: 10000, http1: true}),
		row("HTTP/2 request, µs", workload{path: smallPath, requests: 10000}),
		row("Handshake and one request, µs", workload{path: smallPath, requests: 1000, http1: true, headers: "connection: close"}),
		row("Response of 1 MiB, µs", workload{path: largePath, requests: 500}),
	}
}

// measurePassthroughCost measures what the second hop adds to HAProxy's CPU time.
func measurePassthroughCost(ctx context.Context, _ *cluster, s settings, r *report) error {
	table := newComparison(plainRoutes)
	if err := measureRows(ctx, passthroughRows(table), max(s.turns, 1)); err != nil {
		return err
	}

	r.addComparison(table)
	return nil
}
