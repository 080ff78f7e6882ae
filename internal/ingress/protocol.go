package ingress

var _ = register(feature[string]{
	annotations: []annotation[string]{
		{
			keys: keys(ingressNginx, "backend-protocol"), parse: parseProtocol,
			description: "`HTTP`, `HTTPS`, `GRPC` or `GRPCS`. It overrides the `appProtocol` of the Service. The certificates of pods are not verified.",
		},
	},
	apply: func(protocol *string, r *routeConfig) { r.protocol = *protocol },
})

func parseProtocol(protocol *string, value string) (err error) {
	*protocol, err = parseChoice(value, "HTTP", "HTTPS", "GRPC", "GRPCS")
	return err
}
