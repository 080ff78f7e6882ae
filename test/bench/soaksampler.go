package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const soakSampleInterval = 20 * time.Second

// The subjects of the samples, in addition to the parts of Holdfast.
const (
	subjectLeader        = "leader"
	subjectStandby       = "standby controller"
	subjectStandbyServer = "standby API server"
	subjectIssuer        = "issuer"
	subjectFleet         = "fleet"
	subjectChangeLog     = "change log"
	subjectCluster       = "whole cluster"
)

// storedResources omits events, which kube-apiserver deletes after an hour.
var storedResources = []schema.GroupVersionResource{
	{Version: "v1", Resource: "secrets"},
	{Version: "v1", Resource: "configmaps"},
	{Group: "coordination.k8s.io", Version: "v1", Resource: "leases"},
	v1alpha1.SchemeGroupVersion.WithResource("haproxycfgs"),
	v1alpha1.SchemeGroupVersion.WithResource("haproxymapfiles"),
	v1alpha1.SchemeGroupVersion.WithResource("haproxygeneralfiles"),
	v1alpha1.SchemeGroupVersion.WithResource("haproxycrtlistfiles"),
}

// soakSampler writes the samples of a soak to its journal.
type soakSampler struct {
	*soakRun
	metadata        metadata.Interface
	serverTransport http.RoundTripper
	// restarts has the previous restart count of each container.
	restarts map[string]int32
}

func newSoakSampler(ctx context.Context, r *soakRun) (*soakSampler, error) {
	if err := r.trustIssuer(ctx); err != nil {
		return nil, err
	}
	transport, err := rest.TransportFor(r.serverConfig())
	if err != nil {
		return nil, err
	}
	client, err := metadata.NewForConfig(r.config)
	if err != nil {
		return nil, err
	}
	return &soakSampler{soakRun: r, metadata: client, serverTransport: transport, restarts: map[string]int32{}}, nil
}

// run takes samples until ctx is done. A missing sample is not a failure, because a pod may just be starting.
// A series with too few samples gets no verdict.
func (s *soakSampler) run(ctx context.Context) {
	for wait(ctx, time.Second) == nil {
		round, cancel := context.WithTimeout(ctx, soakStepTimeout)
		err := errors.Join(
			s.sampleObjects(round, subjectFleet, firstFleet),
			s.sampleObjects(round, subjectChangeLog, "holdfast-log"),
			s.sampleEtcd(round),
			s.sampleContainers(round))
		cancel()
		if err != nil && ctx.Err() == nil {
			logf("    missed a sample: %v", err)
		}
	}
}

func (s *soakSampler) sampleObjects(ctx context.Context, subject, namespace string) error {
	count := 0
	for _, resource := range storedResources {
		list, err := s.metadata.Resource(resource).Namespace(namespace).List(ctx, metav1.ListOptions{ResourceVersion: "0"})
		if err != nil {
			return fmt.Errorf("listing %s: %w", resource.Resource, err)
		}
		count += len(list.Items)
	}
	s.journal.writeSample(objectsGauge, subject, "", float64(count))
	return nil
}

func (s *soakSampler) sampleEtcd(ctx context.Context) error {
	if err := compactEtcd(ctx, s.etcdctl); err != nil {
		return err
	}
	// etcd counts pages as free only after later commits, such as the renewals of Leases.
	if err := wait(ctx, etcdSampleInterval); err != nil {
		return err
	}
	inUse, err := etcdMetric(ctx, "etcd_mvcc_db_total_size_in_use_in_bytes")
	if err != nil {
		return err
	}
	s.journal.writeSample(etcdGauge, subjectCluster, "", inUse/(1<<20))
	return nil
}

// sampleContainers samples each container once, and then watches their resident memory for soakSampleInterval.
func (s *soakSampler) sampleContainers(ctx context.Context) error {
	containers, _, err := s.listContainers(ctx)
	if err != nil {
		return err
	}
	var missed error
	for _, c := range containers {
		if c.pod.DeletionTimestamp != nil {
			continue
		}
		s.checkRestarts(ctx, c)
		if err := s.sampleContainer(ctx, c); err != nil {
			missed = errors.Join(missed, fmt.Errorf("%s: %w", c.name(), err))
		}
	}
	watching, cancel := context.WithTimeout(ctx, soakSampleInterval)
	defer cancel()
	err = samplePeaks(watching, containers)
	for _, c := range containers {
		if c.peak > 0 {
			s.journal.writeSample(limitGauge, c.part(), c.name(), 100*c.peak/c.limitMiB())
		}
	}
	return errors.Join(missed, err)
}

func (s *soakSampler) sampleContainer(ctx context.Context, c *containerMemory) error {
	// 1. Identify the series. Each process, role and term has its own.
	metrics, err := s.scrape(ctx, c)
	if err != nil {
		return err
	}
	subject, epoch, err := s.roleOf(ctx, c, metrics)
	if err != nil {
		return err
	}
	instance := fmt.Sprintf("%s, restart %d, epoch %.0f", c.name(), c.restarts(), epoch)
	write := func(g gauge, value float64) { s.journal.writeSample(g, subject, instance, value) }

	// 2. Read /proc.
	found, err := findProcesses("holdfast-", "haproxy")
	if err != nil {
		return err
	}
	family := found.ofContainer(c)
	if len(family) == 0 {
		return errors.New("found no process")
	}
	if files := family.openFiles(); files > 0 {
		write(filesGauge, float64(files))
	}
	if subject == partHAProxy {
		write(residentGauge, family.residentMiB())
		return nil
	}

	// 3. Read the metrics.
	if goroutines, err := owncluster.SumMetric(metrics, "go_goroutines"); err == nil {
		write(goroutinesGauge, goroutines)
	}

	// 4. Read the last garbage collection from the log.
	log, err := owncluster.Log(ctx, s.core.CoreV1(), c.pod, corev1.PodLogOptions{Container: c.spec.Name, TailLines: ptr.To[int64](200)})
	if err != nil {
		return err
	}
	if matches := collectionLine.FindAllStringSubmatch(log, -1); len(matches) > 0 {
		heap, _ := strconv.ParseFloat(matches[len(matches)-1][2], 64) // the group has only digits
		if subject == subjectStandby {
			instance += ", " + leadershipHistory(metrics)
		}
		s.journal.writeSample(heapGauge, subject, instance, heap)
	}
	return nil
}

// leadershipHistory says which caches a standby controller has filled. Its first term allocates the compressor and
// remembers the served certificates, and its first render keeps the last validated output. Later terms must add nothing.
func leadershipHistory(metrics string) string {
	// A missing counter counts as zero.
	renders, _ := owncluster.SumMetric(metrics, "holdfast_controller_renders_total")
	terms, _ := owncluster.SumMetric(metrics, "holdfast_controller_terms_total")
	switch {
	case renders > 0:
		return "has rendered"
	case terms > 0:
		return "has led"
	default:
		return "has never led"
	}
}

// scrape returns the metrics of a container, or "" if it serves none of the Go runtime.
func (s *soakSampler) scrape(ctx context.Context, c *containerMemory) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, soakRequestTimeout)
	defer cancel()
	target := func(port int) string { return net.JoinHostPort(c.pod.Status.PodIP, strconv.Itoa(port)) + "/metrics" }
	plain := &http.Transport{DisableKeepAlives: true, DisableCompression: true}
	switch c.part() {
	case partHAProxy, partAuth:
		return "", nil
	case partServer:
		return owncluster.GetOK(ctx, s.serverTransport.RoundTrip, "https://"+target(serverPort), "")
	case partAgent:
		return owncluster.GetOK(ctx, plain.RoundTrip, "http://"+target(9445), "")
	default:
		return owncluster.GetOK(ctx, plain.RoundTrip, "http://"+target(8081), "")
	}
}

// roleOf returns the subject of a container's samples, and its epoch if it is the leader.
func (s *soakSampler) roleOf(ctx context.Context, c *containerMemory, metrics string) (subject string, epoch float64, err error) {
	switch c.part() {
	case partController:
		epoch, err := owncluster.SumMetric(metrics, "holdfast_controller_epoch")
		if epoch == 0 {
			return subjectStandby, 0, err
		}
		return subjectLeader, epoch, nil
	case partIssuers:
		return subjectIssuer, 0, nil
	case partServer:
		if active, err := owncluster.LeaseHolder(ctx, s.core.CoordinationV1(), systemNamespace, deployment); active.Pod() != c.pod.Name {
			return subjectStandbyServer, 0, err
		}
	}
	return c.part(), 0, nil
}

func (s *soakSampler) checkRestarts(ctx context.Context, c *containerMemory) {
	before, known := s.restarts[c.name()]
	s.restarts[c.name()] = c.restarts()
	_, killed := s.killed.Load(c.name())
	if known && !killed && c.restarts() > before {
		s.journal.writeStep(ctx, "Unexpected restart", fmt.Errorf("container %s restarted", c.name()))
	}
}
