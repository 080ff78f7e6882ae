# The suite's Gateways of each fleet. Two Gateways that exist at the same time, and whose listeners would conflict or
# answer each other's requests, need different fleets. The first three fleets have the Gateways that always exist.
# A fleet with passthrough is also exclusive, because the suite expects it to drop the names without a listener.
- name: fleet-1
  gateways:
  - same-namespace
  - same-namespace-with-https-listener
  - gateway-only-unsupported-protocols
- name: fleet-2
  passthrough: true
  gateways:
  - gw-tlsroute-exact-hostname-x-1
  - gateway-tlsroute-tls-passthrough-only
  - gateway-tls-exact-hostname
  - all-namespaces
  - gateway-certificate-nonexistent-secret
  - gateway-add-listener
  - gateway-secret-invalid-reference-grant
  - gateway-secret-missing-reference-grant
  - gateway-secret-reference-grant-all-in-namespace
  - gateway-secret-reference-grant-specific
  - unresolved-gateway-with-one-attached-unresolved-route
- name: fleet-3
  passthrough: true
  gateways:
  - gw-tlsroute-more-specific-wc-hostname-x-2
  - gateway-tls-wildcard-hostname
  - gateway-tlsroute-referencegrant
  - backend-namespaces
  - gateway-certificate-unsupported-group
- name: fleet-4
  passthrough: true
  gateways:
  - gw-tlsroute-less-specific-wc-hostname-x-3
  - gateway-tlsroute-http-only
  - tlsroutes-only
  - gateway-tlsroute
  - gateway-tlsroute-invalid-backend-ref-nonexistent
  - http-listener-isolation
  - gateway-supported-and-unsupported-protocols
  - gateway-only-invalid-route-kind
  - gateway-certificate-unsupported-kind
  - gateway-remove-listener
  - gateway-observed-generation-bump
  - gateway-with-one-attached-route
  - grpcroute-listener-hostname-matching
  - httproute-hostname-intersection
  - httproute-listener-hostname-matching
  - gateway-with-listener-sets-test-allowed-routes
  - gateway-section-name
  - gateway-with-listener-sets-http-routing
  - gateway-with-listenerset-protocol-conflict
  - gateway-with-listener-sets-test-reference-grant
- name: fleet-5
  passthrough: true
  gateways:
  - gw-tlsroute-empty-hostname-x-4
  - gateway-tlsroute-https-only
  - gateway-tlsroute-invalid-backend-ref-unknown-kind
  - gateway-tlsroute-passthrough-supported-kind
  - gateway-tlsroute-terminate-unsupported
  - http-listener-isolation-with-hostname-intersection
  - gateway-supported-and-invalid-route-kind
  - gateway-certificate-malformed-secret
  - gateway-with-two-attached-routes
  - httproute-hostname-intersection-all
  - gateway-does-not-allow-listenerset
  - gateway-allows-listenerset-in-same-namespace
  - gateway-allows-listenerset-in-selected-namespace
  - gateway-default-does-not-allow-listenerset
  - gateway-with-listener-sets-test-supported-route-kinds
  - gateway-dual-parentref
  - gateway-with-listenerset-hostname-conflict
  - gateway-parentref
