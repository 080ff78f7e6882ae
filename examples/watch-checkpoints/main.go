// Command watch-checkpoints prints a fleet's checkpoints, and prints them again whenever one is
// added, removed or changes its state.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/workqueue"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/generated/informers/externalversions"
	listers "github.com/holdfast-project/holdfast/generated/listers/retained/v1alpha1"
)

func main() {
	namespace := flag.String("namespace", "edge", "the namespace of the fleet")
	flag.Parse()
	if err := watch(context.Background(), *namespace); err != nil {
		log.Fatal(err)
	}
}

func watch(ctx context.Context, namespace string) error {
	// Use $KUBECONFIG, ~/.kube/config or the pod's ServiceAccount, as kubectl does.
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, nil).ClientConfig()
	if err != nil {
		return fmt.Errorf("loading kubeconfig: %w", err)
	}
	client, err := versioned.NewForConfig(config)
	if err != nil {
		return fmt.Errorf("creating the client: %w", err)
	}

	// The informer keeps a cache up to date. The queue merges a burst of its events into one.
	factory := externalversions.NewSharedInformerFactoryWithOptions(client, 0, externalversions.WithNamespace(namespace))
	checkpoints := factory.Retained().V1alpha1().RetainedCheckpoints()
	queue := workqueue.NewTyped[string]()
	context.AfterFunc(ctx, queue.ShutDown)
	_, err = checkpoints.Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(any) { queue.Add(namespace) },
		UpdateFunc: func(any, any) { queue.Add(namespace) },
		DeleteFunc: func(any) { queue.Add(namespace) },
	})
	if err != nil {
		return fmt.Errorf("adding the event handler: %w", err)
	}
	factory.Start(ctx.Done())
	factory.WaitForCacheSync(ctx.Done())

	printed := ""
	for {
		key, stopped := queue.Get()
		if stopped {
			return nil
		}
		table, err := describe(checkpoints.Lister().RetainedCheckpoints(key))
		if err != nil {
			return err
		}
		if table != printed {
			fmt.Println(table)
			printed = table
		}
		queue.Done(key)
	}
}

// describe returns one line for each checkpoint. The lister reads the cache, and sends no request.
func describe(lister listers.RetainedCheckpointNamespaceLister) (string, error) {
	checkpoints, err := lister.List(labels.Everything())
	if err != nil {
		return "", fmt.Errorf("listing checkpoints: %w", err)
	}
	var lines []string
	for _, checkpoint := range checkpoints {
		status := checkpoint.Status
		lines = append(lines, fmt.Sprintf("%s is %s, routes: %d\n", checkpoint.Name, status.State, status.Routes))
	}
	slices.Sort(lines)
	return strings.Join(lines, ""), nil
}
