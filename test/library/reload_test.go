package library

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

func TestIngressLibrary_TLSHostsChangeWithoutReload(t *testing.T) {
	const list, added = "files/certificates.txt", "ssl/shop_new.pem"
	certificate, key := rendertest.KeyPair(t, "shop.example", "new.example")
	otherCertificate, otherKey := rendertest.KeyPair(t, "new.example")
	shop := tlsIngressYAML("shop", "shop.example", "tls")
	secret := rendertest.TLSSecret("shop", "tls", certificate, key)
	both := shop + ingressYAML(2, "shop", "new", "new.example", rootToWeb+", tls: [{hosts: [new.example], secretName: new}]}")
	one := renderObjects(t, shop, secret)
	two := renderObjects(t, both, secret, rendertest.TLSSecret("shop", "new", certificate, key))
	renewed := renderObjects(t, both, secret, rendertest.TLSSecret("shop", "new", otherCertificate, otherKey))
	update := runtimeops.Operation{Kind: runtimeops.OpCRTListUpdate, Path: list}
	tests := []struct {
		name     string
		from, to *render.RenderedOutput
		want     []runtimeops.Operation // without those for maps
	}{
		{"new host", one, two, []runtimeops.Operation{{Kind: runtimeops.OpCertAdd, Path: added}, update}},
		{"renewal", two, renewed, []runtimeops.Operation{{Kind: runtimeops.OpCertReplace, Path: added}}},
		{"removed host", renewed, one, []runtimeops.Operation{update, {Kind: runtimeops.OpCertDelete, Path: added}}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			lists := runtimeops.FindCRTLists(tc.to.Configuration)
			if !lists[list].StrictSNI {
				t.Errorf("crt-lists = %+v, want %s with strict SNI", lists, list)
			}
			ops, _ := runtimeops.Diff(tc.from.Plan, tc.to.Plan, slices.Collect(maps.Keys(lists))...)
			ops = slices.DeleteFunc(ops, func(op runtimeops.Operation) bool { _, isMap := tc.to.Plan.Maps[op.Path]; return isMap })
			if diff := cmp.Diff(tc.want, ops); diff != "" {
				t.Errorf("operations (-want +got):\n%s", diff)
			}
		})
	}
}
