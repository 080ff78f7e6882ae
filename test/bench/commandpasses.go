package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	retained "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// keptCheckpoints is the number of checkpoints that a busy fleet keeps.
	keptCheckpoints = 12
	roundTripDelay  = 50 * time.Millisecond
	logNamespace    = "holdfast-log"
	// recordInterval spreads a full log over five weeks.
	recordInterval = 5 * time.Minute

	sharedGatewayYAML = `{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, spec: {gatewayClassName: ` + firstClass + `, listeners: [
  {name: https, protocol: HTTPS, port: 443, hostname: '*` + wildcardDomain + `', tls: {certificateRefs: [{name: wildcard}]},
  allowedRoutes: {namespaces: {from: All}}}]}}`
	ordinaryRouteYAML = `{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, spec: {parentRefs: [{namespace: ` + applicationNamespace + `, name: public}],
  hostnames: [%s], rules: [{matches: [{path: {value: /}}, {path: {value: /api/v1}}], backendRefs: [{name: %s, port: %d}]}]}}`
)

// prepareIngresses grows the fleet, and writes a manifest that edits one Ingress.
func (r *commandsRun) prepareIngresses(ctx context.Context, size int) error {
	r.size = size
	r.host = r.apps.oldest.host()
	if err := r.apps.growTo(ctx, size); err != nil {
		return err
	}
	if err := r.bindTeamUser(ctx); err != nil {
		return err
	}
	if err := r.storeCheckpoints(ctx, r.apps.renew); err != nil {
		return err
	}

	edited := r.apps.oldest.ingress(r.apps.class)
	edited.TypeMeta = metav1.TypeMeta{APIVersion: "networking.k8s.io/v1", Kind: "Ingress"}
	edited.Namespace = r.apps.oldest.namespace()
	edited.Spec.Rules[0].HTTP.Paths[1].Path = "/api/v2"
	manifest, err := yaml.Marshal(edited)
	return errors.Join(err, os.WriteFile(r.manifestPath(), manifest, 0o600))
}

// storeCheckpoints waits for the latest change, and then makes changes until the fleet has replaced its checkpoints.
func (r *commandsRun) storeCheckpoints(ctx context.Context, change func(context.Context) error) error {
	if err := r.onEveryProxy(ctx, r.apps.last, expectation.await); err != nil {
		return err
	}

	newest, err := r.awaitCheckpoint(ctx, r.fleet)
	for i := 0; i < keptCheckpoints && err == nil; i++ {
		older := newest
		r.olderCheckpoint = checkpoint.ViewName(older)
		err = errors.Join(change(ctx), r.onEveryProxy(ctx, r.apps.last, expectation.await))
		for err == nil && newest == older {
			newest, err = r.awaitCheckpoint(ctx, r.fleet)
			err = errors.Join(err, wait(ctx, viewInterval))
		}
	}
	if err != nil {
		return err
	}

	if _, err := awaitQuietEtcd(ctx); err != nil {
		return err
	}

	list, err := r.stored.RetainedV1alpha1().RetainedCheckpoints(r.fleet).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("listing checkpoints: %w", err)
	}

	logf("  the fleet has %d checkpoints", len(list.Items))
	return nil
}

func (r *commandsRun) actAsViewer(context.Context) error {
	r.extraFlags = []string{"--as=bench-viewer"}
	return nil
}

// addDelay makes the commands reach the cluster through a relay that adds roundTripDelay, until ctx ends.
func (r *commandsRun) addDelay(ctx context.Context) error {
	server, err := url.Parse(r.config.Host)
	if err != nil {
		return err
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}

	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}

			upstream, err := net.Dial("tcp", net.JoinHostPort(server.Hostname(), cmp.Or(server.Port(), "443")))
			if err != nil {
				_ = client.Close() // the command reports the failure
				continue
			}

			go copyLate(upstream, client)
			go copyLate(client, upstream)
		}
	}()

	r.extraFlags = []string{"--server=https://" + listener.Addr().String(), "--tls-server-name=" + server.Hostname()}
	return nil
}

// copyLate copies with half of roundTripDelay, without limiting the throughput, and then closes to.
func copyLate(to io.WriteCloser, from io.Reader) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 4096)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 64<<10)
		for {
			n, err := from.Read(buffer)
			chunks <- chunk{append([]byte(nil), buffer[:n]...), time.Now().Add(roundTripDelay / 2)}
			if err != nil {
				return
			}
		}
	}()

	defer to.Close()
	for c := range chunks {
		time.Sleep(time.Until(c.due))
		_, _ = to.Write(c.data) // after a failure, the other direction closes from
	}
}

// openLog loads the log of the only fleet, as a second replica of the API server would.
func (r *commandsRun) openLog(ctx context.Context) (log *store.Store, fleet record.Fleet, err error) {
	secrets, err := store.NewSecrets(r.config, logNamespace)
	if err != nil {
		return nil, fleet, err
	}

	log = store.New(store.Options{Secrets: secrets, Limits: record.DefaultLimits(), Now: time.Now})
	if err := log.Sync(ctx); err != nil {
		return nil, fleet, err
	}
	if len(log.Fleets()) != 1 {
		return nil, fleet, fmt.Errorf("found the logs %v, want one", log.Fleets())
	}
	return log, log.Fleets()[0], nil
}

// fillLog appends backdated deployments until the log is nearly at its limit. Their content counts as pruned.
func (r *commandsRun) fillLog(ctx context.Context) error {
	log, fleet, err := r.openLog(ctx)
	if err != nil {
		return err
	}

	existing := log.Records(fleet)
	const room = 10 // for the changes that follow
	entries := make([]store.Entry, record.DefaultLimits().MaxRecords-len(existing)-room)
	for i := range entries {
		at := time.Now().Add(-time.Duration(len(entries)-i) * recordInterval)
		entries[i].Change = ordinaryApp(i%r.size).editAt(at, existing[0].Status.Template)
	}
	if err := log.Append(ctx, fleet, entries...); err != nil {
		return err
	}

	// The API server loads the records before it writes the next one.
	if err := errors.Join(r.apps.renew(ctx), r.awaitLastChange(ctx)); err != nil {
		return err
	}

	err = owncluster.Poll(ctx, "waiting for the full log", peerTimeout, func(ctx context.Context) error {
		list, err := r.stored.RetainedV1alpha1().ChangeRecords(r.fleet).List(ctx, metav1.ListOptions{Limit: 1})
		if err == nil && (list.RemainingItemCount == nil || int(*list.RemainingItemCount) < len(entries)) {
			return errors.New("the new records are not served")
		}
		return err
	})
	if err == nil {
		_, err = awaitQuietEtcd(ctx)
	}
	return err
}

// editAt returns the deployment of an edit of the application's Ingress.
func (n ordinaryApp) editAt(at time.Time, template retained.TemplateReference) retained.Change {
	checksum := fmt.Sprintf("%016x", at.UnixNano())
	diff := &retained.RoutingDiff{Routes: retained.ChangeCounts{Changed: 1}, Hosts: []string{n.host()}}
	cause := retained.ChangedObject{Kind: "Ingress", Namespace: n.namespace(), Name: n.name(), FieldManager: "argocd-controller"}
	return retained.Change{
		Type: retained.ChangeDeployed, Time: metav1.NewMicroTime(at), Template: template, Summary: "1 route changed",
		Checksum: checksum, Outcome: retained.OutcomeRetained, Diff: diff,
		Content:  &retained.RecordedContent{Checksum: checksum, Digest: record.Digest([]byte(checksum))},
		Reported: &retained.ReportedChange{Time: metav1.NewTime(at), Epoch: 1, Diff: diff, Causes: []retained.ChangedObject{cause}},
	}
}

// moveToHTTPRoutes replaces each Ingress with an HTTPRoute on a Gateway with a wildcard certificate.
func (r *commandsRun) moveToHTTPRoutes(ctx context.Context) error {
	k := &kindTrial{trial: &trial{cluster: r.cluster}}
	route := func(ctx context.Context, n ordinaryApp, host string) error {
		path := fmt.Sprintf("%s/namespaces/%s/httproutes/%s", gatewayAPI, n.namespace(), n.name())
		return k.apply(ctx, path, fmt.Sprintf(ordinaryRouteYAML, host, n.name(), backendPort))
	}

	// 1. Create the routes. They wait for their Gateway, so the fleet never has twice its size.
	var writers errgroup.Group
	writers.SetLimit(applicationWriters)
	for n := r.apps.oldest; n < r.apps.next; n++ {
		writers.Go(func() error {
			return errors.Join(route(ctx, n, n.name()+wildcardDomain),
				r.core.NetworkingV1().Ingresses(n.namespace()).Delete(ctx, n.name(), metav1.DeleteOptions{}))
		})
	}

	secret, err := newTLSSecret("wildcard", "*"+wildcardDomain)
	if err := errors.Join(err, writers.Wait(), k.apply(ctx, "/api/v1/namespaces/"+applicationNamespace, namespaceYAML)); err != nil {
		return err
	}

	// 2. Create the Gateway.
	_, err = r.core.CoreV1().Secrets(applicationNamespace).Create(ctx, secret, metav1.CreateOptions{})
	if err := errors.Join(err, k.apply(ctx, gatewayPath, sharedGatewayYAML)); err != nil {
		return err
	}

	// 3. Replace the checkpoints, by moving one route from host to host.
	app := r.apps.oldest
	r.host = (app + 1).name() + wildcardDomain
	r.apps.last = expectation{host: (r.apps.next - 1).name() + wildcardDomain}
	err = r.storeCheckpoints(ctx, func(ctx context.Context) error {
		r.apps.changes++
		r.apps.last = expectation{host: fmt.Sprint("moved-", r.apps.changes, wildcardDomain)}
		return route(ctx, app, r.apps.last.host)
	})

	edited := fmt.Sprintf(ordinaryRouteYAML, "edited"+wildcardDomain, app.name(), backendPort)
	manifest := fmt.Sprintf("# An edited route.\n{metadata: {namespace: %s, name: %s}, %s", app.namespace(), app.name(), edited[1:])
	return errors.Join(err, os.WriteFile(r.manifestPath(), []byte(manifest), 0o600))
}
