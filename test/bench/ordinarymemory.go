package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/procfs"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// The changes are made in memoryStages equal stages. With 300 changes, the live heap during changes 51 to 100 is
	// compared with that during changes 251 to 300.
	memoryStages = 6
	warmStage    = 1
	// A live heap is level if it grows by at most levelGrowth plus heapSlackMiB. The runtime logs whole MiB.
	levelGrowth  = 0.1
	heapSlackMiB = 2
)

// collectionLine matches a line of GODEBUG=gctrace=1. The groups are the number of the collection and the live heap.
var collectionLine = regexp.MustCompile(`(?m)^gc (\d+) @.* \d+->\d+->(\d+) MB`)

// containerMemory is the memory of one container, in MiB.
type containerMemory struct {
	pod  *corev1.Pod
	spec *corev1.Container
	// peak is the highest sample of the resident memory of all its processes.
	peak float64
	// heaps has the live heap of each stage. It is zero until the first garbage collection, and for HAProxy.
	heaps          [memoryStages]float64
	lastCollection int
}

func (c *containerMemory) name() string { return c.pod.Name + "/" + c.spec.Name }

func (c *containerMemory) limitMiB() float64 {
	return float64(c.spec.Resources.Limits.Memory().Value()) / (1 << 20)
}

// processName returns the name of the container's process, as the kernel truncates it.
func (c *containerMemory) processName() string {
	if slices.Contains(c.spec.Command, "haproxy") {
		return "haproxy" // holdfast-logs starts it
	}
	return fmt.Sprintf("%.15s", c.spec.Command[0])
}

func (c *containerMemory) part() string {
	if slices.Contains(c.spec.Args, "--recovery-only") {
		return partRecovery
	}
	return partByName[c.processName()]
}

func (c *containerMemory) restarts() int32 {
	return owncluster.ContainerStatus(c.pod, c.spec.Name).RestartCount
}

// measureMemory records the peak resident memory and the growth of the live heap of each container.
func (r *ordinaryRun) measureMemory(ctx context.Context) error {
	containers, restartsBefore, err := r.listContainers(ctx)
	if err != nil {
		return err
	}
	sample := func(ctx context.Context) error { return samplePeaks(ctx, containers) }
	err = alongside(ctx, sample, func() error { return r.runMemoryStages(ctx, containers) })
	for _, c := range containers {
		logf("    %s: peak %.0f MiB, live heap by stage %.0f MiB", c.name(), c.peak, c.heaps)
	}
	_, restarts, listErr := r.listContainers(ctx)
	if err := errors.Join(err, listErr); err != nil {
		return err
	}

	r.record(target{name: "restarts", value: float64(restarts - restartsBefore), relation: equal})
	for _, c := range containers {
		if c.peak == 0 {
			err = errors.Join(err, fmt.Errorf("found no process of %s", c.name()))
			continue
		}
		r.record(target{name: "peak-" + c.name(), value: c.peak, bound: c.limitMiB() * 2 / 3, unit: "MiB", relation: ceiling})
		if c.lastCollection > 0 {
			level := c.heaps[warmStage]*(1+levelGrowth) + heapSlackMiB
			r.record(target{name: "heap-" + c.name(), value: c.heaps[memoryStages-1], bound: level, unit: "MiB", relation: ceiling})
		} else if slices.Contains([]string{partController, partServer, partAgent}, c.part()) {
			err = errors.Join(err, fmt.Errorf("the log of %s shows no garbage collection", c.name()))
		}
	}
	return err
}

// listContainers returns all containers of the cluster, and the sum of their restarts.
func (c *cluster) listContainers(ctx context.Context) (containers []*containerMemory, restarts int32, err error) {
	pods, err := c.core.CoreV1().Pods("").List(ctx, metav1.ListOptions{FieldSelector: "status.phase=Running"})
	if err != nil {
		return nil, 0, fmt.Errorf("listing pods: %w", err)
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		for j := range pod.Spec.Containers {
			containers = append(containers, &containerMemory{pod: pod, spec: &pod.Spec.Containers[j]})
		}
		restarts += owncluster.Restarts(pod)
	}
	return containers, restarts, nil
}

func (r *ordinaryRun) runMemoryStages(ctx context.Context, containers []*containerMemory) error {
	count := max(1, r.ordinary.memoryChanges/memoryStages)
	for stage := range memoryStages {
		if err := r.changeEvery(ctx, r.ordinary.memoryInterval, count); err != nil {
			return err
		}
		for _, c := range containers {
			if err := r.readHeap(ctx, c, stage); err != nil {
				return err
			}
		}
		logf("    changes: %d of %d", (stage+1)*count, memoryStages*count)
	}
	return nil
}

// readHeap sets a stage's live heap to the median of the collections that are new in the log. If there are none, the
// last collection counts.
func (r *ordinaryRun) readHeap(ctx context.Context, c *containerMemory, stage int) error {
	log, err := owncluster.Log(ctx, r.core.CoreV1(), c.pod, corev1.PodLogOptions{Container: c.spec.Name})
	if err != nil {
		return err
	}
	c.parseHeap(stage, log)
	return nil
}

func (c *containerMemory) parseHeap(stage int, log string) {
	var live []float64
	for _, match := range collectionLine.FindAllStringSubmatch(log, -1) {
		number, _ := strconv.Atoi(match[1]) // both groups are digits
		heap, _ := strconv.ParseFloat(match[2], 64)
		c.heaps[stage] = heap
		if number > c.lastCollection {
			c.lastCollection = number
			live = append(live, heap)
		}
	}
	if len(live) > 0 {
		c.heaps[stage] = median(live)
	}
}

// samplePeaks updates the peaks of the containers until ctx is done.
func samplePeaks(ctx context.Context, containers []*containerMemory) error {
	for wait(ctx, 200*time.Millisecond) == nil {
		found, err := findProcesses("holdfast-", "haproxy")
		if err != nil {
			return err
		}
		for _, p := range found {
			if c := containerOf(p, containers); c != nil {
				c.peak = max(c.peak, found.family(p).residentMiB())
			}
		}
	}
	return nil
}

// containerOf returns the container whose command the process runs, or nil.
func containerOf(p procfs.ProcStat, containers []*containerMemory) *containerMemory {
	process, err := procfs.NewProc(p.PID)
	if err != nil {
		return nil // it has exited
	}
	environment, _ := process.Environ() // it may have exited
	for _, c := range containers {
		if p.Comm == c.processName() && slices.Contains(environment, "HOSTNAME="+c.pod.Name) {
			return c
		}
	}
	return nil
}
