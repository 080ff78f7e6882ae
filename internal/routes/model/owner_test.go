package model

import "testing"

// On resuming, the owners of the pinned checkpoint are laid over those of the output that the rollback has undone.
func TestOwners_With(t *testing.T) {
	const host = "shop.example"
	for _, tc := range []struct {
		name                 string
		undone, pinned, want Owner
	}{
		{name: "the pinned owner wins", undone: RoutesOf("blog"), pinned: RoutesOf("shop"), want: RoutesOf("shop")},
		{name: "a namespace keeps a host that had only an error page", undone: RoutesOf("shop"), pinned: AnyRoutes, want: RoutesOf("shop")},
		{name: "Ingresses do not get a host of Gateways", undone: IngressesOf("shop"), pinned: AnyRoutes, want: AnyRoutes},
	} {
		t.Run(tc.name, func(t *testing.T) {
			undone := Owners{Hosts: map[string]Owner{host: tc.undone}}
			pinned := Owners{Hosts: map[string]Owner{host: tc.pinned}}
			if got := undone.With(pinned).Hosts[host]; got != tc.want {
				t.Errorf("the owner is %q, want %q", got.Encode(), tc.want.Encode())
			}
		})
	}
}
