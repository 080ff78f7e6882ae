package model

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseRowName(t *testing.T) {
	tests := []struct{ name, rowName, wantKind, wantName string }{
		{name: "Ingress", rowName: "shop", wantKind: KindIngress, wantName: "shop"},
		{name: "HTTPRoute", rowName: "httproute:shop", wantKind: KindHTTPRoute, wantName: "shop"},
		{name: "GRPCRoute", rowName: "grpcroute:shop", wantKind: KindGRPCRoute, wantName: "shop"},
		{name: "kind of another release", rowName: "futureroute:shop", wantKind: KindUnknown, wantName: "futureroute:shop"},
		{name: "second spelling of a route", rowName: "HTTPRoute:shop", wantKind: KindUnknown, wantName: "HTTPRoute:shop"},
		{name: "second spelling of an Ingress", rowName: "ingress:shop", wantKind: KindUnknown, wantName: "ingress:shop"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := ParseRowName("web", tc.rowName)
			if diff := cmp.Diff(Object{Kind: tc.wantKind, Namespace: "web", Name: tc.wantName}, got); diff != "" {
				t.Errorf("ParseRowName() (-want +got):\n%s", diff)
			}
			if got.RowName() != tc.rowName {
				t.Errorf("RowName() = %q, want %q", got.RowName(), tc.rowName)
			}
		})
	}
}
