// Package typedinformer builds informers from generated clients.
package typedinformer

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

// Client is the client of one resource, whose lists have the type L.
type Client[L runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

// Consistent turns an informer's first list into a consistent read. Without streaming lists, an informer asks for
// resourceVersion 0, which a lagging kube-apiserver answers from its cache, however old that is. Later lists name the
// last version that the informer has seen, so they cannot go back in time.
func Consistent(options metav1.ListOptions) metav1.ListOptions {
	if options.ResourceVersion == "0" {
		options.ResourceVersion = ""
	}
	return options
}

// New returns an informer for objects of the example's type. An empty fieldSelector selects all objects.
func New[L runtime.Object](client Client[L], example runtime.Object, fieldSelector string) cache.SharedInformer {
	return cache.NewSharedInformer(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			options.FieldSelector = fieldSelector
			return client.List(ctx, Consistent(options))
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			options.FieldSelector = fieldSelector
			return client.Watch(ctx, options)
		},
	}, example, 0)
}
