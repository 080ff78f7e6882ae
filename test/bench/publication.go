package main

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
)

// publications is the number of distinct checkpoints to publish. The first starts from an empty
// namespace. From the third on, each one garbage collects an older checkpoint.
const publications = 5

// Targets for one publication: the number of writes other than to child objects, and the number of
// list requests per child kind.
const (
	extraWritesBound = 4
	childListsBound  = 2
)

// outputsResource stores checkpoints. Apart from Leases, every other resource that a publication
// accesses stores child objects.
const (
	outputsResource = "haproxycfgs"
	leasesResource  = "leases"
)

// measurePublication counts the API requests that the real publisher makes for each checkpoint.
func measurePublication(ctx context.Context, c *cluster, _ settings, r *report) error {
	outputs, err := newOutputs(ctx, largeShape)
	if err != nil {
		return err
	}
	template, err := c.newTemplate(ctx, outputs, "bench-publication")
	if err != nil {
		return err
	}
	p, err := c.newPublicationRun(template, outputs)
	if err != nil {
		return err
	}
	if err := c.lead(ctx, template, p.publishAll); err != nil {
		return err
	}
	var worst costs
	for i, found := range p.costs {
		logf("  publication %d: %d children and %d other writes, at most %d lists of a child kind, %d reads of a child, %d deletions, in %s",
			i+1, found.children, found.extraWrites, found.lists, found.childReads, found.deletes, p.durations[i].Round(time.Millisecond))
		worst.extraWrites = max(worst.extraWrites, found.extraWrites)
		worst.lists = max(worst.lists, found.lists)
		worst.childReads = max(worst.childReads, found.childReads)
		worst.deletes = worst.deletes + found.deletes
	}
	r.add(target{name: "publication-writes-beyond-children", value: float64(worst.extraWrites), bound: extraWritesBound, relation: ceiling})
	r.add(target{name: "publication-lists-per-child-kind", value: float64(worst.lists), bound: childListsBound, relation: ceiling})
	r.add(target{name: "publication-reads-of-a-child", value: float64(worst.childReads), bound: 0, relation: equal})
	r.add(target{name: "publication-deletions-beyond-collected", value: float64(worst.deletes) - p.collected, bound: 0, relation: equal})
	return nil
}

// publicationRun holds the state and results of the publication benchmark.
type publicationRun struct {
	template  *v1alpha1.HAProxyTemplateConfig
	outputs   *outputs
	clients   publish.Clients
	registry  *prometheus.Registry
	costs     []costs
	durations []time.Duration
	// collected is the number of deletions during the measurement, according to the publisher's
	// metrics.
	collected float64
}

func (c *cluster) newPublicationRun(template *v1alpha1.HAProxyTemplateConfig, o *outputs) (*publicationRun, error) {
	config := recordingConfig(c.config)
	core, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating Kubernetes client: %w", err)
	}
	stored, err := versioned.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating Holdfast client: %w", err)
	}
	return &publicationRun{
		template: template, outputs: o, registry: prometheus.NewRegistry(),
		clients: publish.NewClients(stored, core, template.Namespace),
	}, nil
}

// discard ignores the publisher's notifications.
type discard struct{}

func (discard) OnCheckpointDamaged(*v1alpha1.HAProxyCfg, string)  {}
func (discard) OnCheckpointRepaired(*v1alpha1.HAProxyCfg, string) {}
func (discard) OnCheckpointResult(error)                          {}

func (p *publicationRun) publishAll(ctx context.Context, term *election.Term) error {
	settings := publish.SettingsFor(p.template)
	// Disable rate limiting. The benchmark waits for each publication before it starts the next.
	settings.Interval = 0
	publisher := publish.New(settings, p.clients, term, discard{}, publish.NewMetrics(p.registry))
	requests := &requestLog{}
	running, stop := context.WithCancel(klog.NewContext(withRequestLog(ctx, requests), klog.Logger{}))
	var ended sync.WaitGroup
	ended.Go(func() { publisher.Run(running) })
	defer ended.Wait()
	defer stop()
	for i := range publications {
		output, err := p.outputs.render(ctx, i)
		if err != nil {
			return err
		}
		if err := p.publish(running, term, publisher, output, requests); err != nil {
			return fmt.Errorf("publication %d: %w", i+1, err)
		}
	}
	return nil
}

// publish stores the ordinary output and then the checkpoint. Only the requests for the checkpoint
// are counted.
func (p *publicationRun) publish(ctx context.Context, term *election.Term, publisher *publish.Publisher, o *checkpoint.Output, requests *requestLog) error {
	if err := term.Record(ctx, fencing.Output{PlanID: o.Plan.ID, Checksum: o.Checksum()}); err != nil {
		return err
	}
	sequence := uint64(len(p.costs) + 1)
	publisher.EnqueueOutput(o, o.ID(), sequence)
	if err := publisher.Flush(ctx); err != nil {
		return fmt.Errorf("publishing the ordinary output: %w", err)
	}
	requests.take()
	before, err := p.deletedSoFar()
	if err != nil {
		return err
	}
	started := time.Now()
	publisher.EnqueueReceipt(o, o.ID(), sequence, checkpoint.PodEntry{
		PodName: "proxy-0", PodUID: "7b0f4f46-5d7c-4a2c-9c62-3e8a5d1f0000", PodRuntimeID: "1767225600000000-42",
		Checksum: o.Checksum(), AppliedPlanID: o.Plan.ID, RunningPlanID: o.Plan.ID, Mode: v1alpha1.ModeReload,
	})
	if err := publisher.Flush(ctx); err != nil {
		return fmt.Errorf("publishing the checkpoint: %w", err)
	}
	p.durations = append(p.durations, time.Since(started))
	after, err := p.deletedSoFar()
	if err != nil {
		return err
	}
	p.collected += after - before
	found := costsOf(requests.take())
	p.costs = append(p.costs, found)
	if found.children != len(o.Artifacts) {
		return fmt.Errorf("%d children were written, expected %d", found.children, len(o.Artifacts))
	}
	return nil
}

// deletedSoFar returns the publisher's count of deleted objects, including the files of ordinary
// outputs. The metric does not exist before the first deletion.
func (p *publicationRun) deletedSoFar() (float64, error) {
	families, err := p.registry.Gather()
	if err != nil {
		return 0, fmt.Errorf("reading the publisher's metrics: %w", err)
	}
	sum := 0.0
	for _, family := range families {
		if family.GetName() != "holdfast_controller_collected_objects_total" {
			continue
		}
		for _, m := range family.GetMetric() {
			sum += m.GetCounter().GetValue()
		}
	}
	return sum, nil
}

// costs counts the API requests of one publication.
type costs struct {
	// children counts the writes to child objects. extraWrites counts all other creates and
	// updates.
	children, extraWrites int
	// lists is the highest number of list requests for any child kind. childReads counts the GET
	// requests for individual children.
	lists, childReads, deletes int
}

func costsOf(calls []call) costs {
	var found costs
	lists := map[string]int{}
	for _, request := range calls {
		child := request.resource != outputsResource && request.resource != leasesResource
		switch request.method {
		case http.MethodPost, http.MethodPut, http.MethodPatch:
			if child {
				found.children++
			} else {
				found.extraWrites++
			}
		case http.MethodDelete:
			found.deletes++
		case http.MethodGet:
			switch {
			case child && request.name == "":
				lists[request.resource]++
				found.lists = max(found.lists, lists[request.resource])
			case child:
				found.childReads++
			}
		}
	}
	return found
}
