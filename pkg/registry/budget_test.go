package registry

import (
	"context"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
)

func asUser(t *testing.T, name string) context.Context {
	return request.WithUser(t.Context(), &user.DefaultInfo{Name: name})
}

func TestBudget_LimitsEachUserAndAllTogether(t *testing.T) {
	const limit = 100
	type amounts map[string]int64 // by user name
	tests := []struct {
		name               string
		acquired, released amounts
		// request is what alice then asks for.
		request int64
		want    bool
	}{
		{name: "a user's only response may take everything", request: 100, want: true},
		{name: "no response exceeds the limit", request: 101},
		{name: "several responses may take half", acquired: amounts{"alice": 30}, request: 20, want: true},
		{name: "several responses may not take more", acquired: amounts{"alice": 30}, request: 21},
		{name: "another user leaves the other half", acquired: amounts{"bob": 50}, request: 50, want: true},
		{name: "all users share the limit", acquired: amounts{"bob": 50, "carol": 40}, request: 11},
		{name: "a release frees room for others", acquired: amounts{"bob": 100}, released: amounts{"bob": 40}, request: 40, want: true},
		{name: "a partial release keeps the rest", acquired: amounts{"alice": 50}, released: amounts{"alice": 20}, request: 21},
		{name: "a full release keeps nothing", acquired: amounts{"alice": 50}, released: amounts{"alice": 50}, request: 100, want: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			budget := NewBudget(limit)
			for name, n := range tc.acquired {
				if !budget.TryAcquire(asUser(t, name), n) {
					t.Fatalf("%s could not acquire %d", name, n)
				}
			}
			for name, n := range tc.released {
				budget.Release(asUser(t, name), n)
			}

			if got := budget.TryAcquire(asUser(t, "alice"), tc.request); got != tc.want {
				t.Errorf("TryAcquire(%d) = %t, want %t", tc.request, got, tc.want)
			}
		})
	}
}
