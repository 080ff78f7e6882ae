package controller

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/capacity"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// BenchmarkCapacity measures the capacity figures of the documentation: how many applications fit
// below the lowest high-water mark. Run it with -benchtime=1x.
func BenchmarkCapacity(b *testing.B) {
	raw, err := os.ReadFile("../../manifests/examples/ingress.yaml")
	if err != nil {
		b.Fatal(err)
	}
	template := &v1alpha1.HAProxyTemplateConfig{}
	if err := yaml.Unmarshal(raw, template); err != nil {
		b.Fatal(err)
	}
	template.Spec.Controller.ConfigPublishing.CompressionThreshold = new(int64(4 << 10))
	for _, shape := range []applicationShape{{1, 0, true}, {1, 0, false}, {1, 2, true}, {1, 10, true}, {1, 2, false}, {1, 10, false}, {10, 2, false}} {
		template.Spec.Recovery.Strict = shape.endpoints > 0 // streamed endpoints take no space
		b.Run(fmt.Sprintf("paths=%d,endpoints=%d,tls=%t", shape.paths, shape.endpoints, shape.tls), func(b *testing.B) {
			mark := capacity.Limit(publish.MaxCheckpointBytes).LowestMark()
			count := 1000
			for range 3 { // the size is nearly linear in the count
				count = count * mark / measureUsedBytes(b, template, shape.objects(b, template, count))
			}
			b.ReportMetric(float64(count), "applications")
		})
	}
}

func measureUsedBytes(b *testing.B, template *v1alpha1.HAProxyTemplateConfig, objects render.Snapshot) int {
	renderer, err := render.Compile(template)
	if err != nil {
		b.Fatal(err)
	}
	rendered, err := renderer.Render(b.Context(), objects, render.Options{})
	if err != nil {
		b.Fatal(err)
	}
	publisher := publish.New(publish.SettingsFor(template), publish.Clients{}, nil, nil, publish.NewMetrics(prometheus.NewRegistry()))
	builder := build.Builder{Limit: publish.MaxCheckpointBytes, StoredSize: publisher.CheckSize}
	bytes, err := builder.Usage(&build.Output{Prepared: &fleet.Prepared{Output: rendered.Output}})
	if e, ok := errors.AsType[*publish.SizeError](err); ok {
		return e.Bytes
	} else if err != nil {
		b.Fatal(err)
	}
	return bytes
}

// applicationShape describes an application with its own host, Service and, if tls is true, certificate.
type applicationShape struct {
	paths, endpoints int
	tls              bool
}

// objects returns count applications, ten in each namespace, with random addresses in one /16.
func (a applicationShape) objects(b testing.TB, template *v1alpha1.HAProxyTemplateConfig, count int) render.Snapshot {
	snapshot := render.Snapshot{}
	random := rand.New(rand.NewPCG(1, 1))
	authority := certificates.NewAuthority(b, "authority")
	for name := range template.Spec.WatchedResources {
		snapshot[name] = render.Kind{}
	}
	type fields = map[string]any
	for i := range count {
		name := fmt.Sprint("app-", i)
		add := func(resource, apiVersion, kind string, o fields) {
			o["apiVersion"] = apiVersion
			o["kind"] = kind
			o["metadata"] = fields{"namespace": fmt.Sprint("team-", i/10), "name": name, "labels": fields{"kubernetes.io/service-name": name}}
			snapshot[resource] = render.Kind{Objects: append(snapshot[resource].Objects, &unstructured.Unstructured{Object: o})}
		}
		var paths, endpoints, tls []any
		for p := range a.paths {
			paths = append(paths, fields{"path": fmt.Sprint("/v", p), "pathType": "Prefix", "backend": fields{"service": fields{"name": name, "port": fields{"number": int64(80)}}}})
		}
		for range a.endpoints {
			endpoints = append(endpoints, fields{"addresses": []any{fmt.Sprintf("10.244.%d.%d", random.IntN(256), random.IntN(256))}})
		}
		host := name + ".example.org"
		if a.tls {
			certificate, key := authority.Issue(host, nil)
			encode := base64.StdEncoding.EncodeToString
			add("certificates", "v1", "Secret", fields{"type": "kubernetes.io/tls", "data": fields{"tls.crt": encode(certificate), "tls.key": encode(key)}})
			tls = []any{fields{"secretName": name}}
		}
		add("ingresses", "networking.k8s.io/v1", "Ingress", fields{"spec": fields{
			"ingressClassName": "holdfast", "tls": tls, "rules": []any{fields{"host": host, "http": fields{"paths": paths}}},
		}})
		add("services", "v1", "Service", fields{"spec": fields{"ports": []any{fields{"port": int64(80)}}}})
		add("endpoints", "discovery.k8s.io/v1", "EndpointSlice", fields{"addressType": "IPv4", "ports": []any{fields{"port": int64(8080)}}, "endpoints": endpoints})
	}
	return snapshot
}
