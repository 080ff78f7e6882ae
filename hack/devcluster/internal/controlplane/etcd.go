package controlplane

import (
	"context"
	"fmt"
	"net/url"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/pki"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

const (
	etcdClientURL = "https://127.0.0.1:2379"
	etcdPeerURL   = "http://127.0.0.1:2380"
)

// RunEtcd runs etcd until ctx is canceled. It requires client certificates, because pods share the
// loopback interface and could otherwise read Secrets directly from etcd.
func RunEtcd(ctx context.Context, dir state.Dir) error {
	files := pki.FilesIn(dir.Path("pki"))
	cfg := embed.NewConfig()
	cfg.Name = "devcluster"
	cfg.Dir = dir.Path("etcd")
	cfg.UnsafeNoFsync = true
	cfg.LogLevel = "warn"
	clients, err := url.Parse(etcdClientURL)
	if err != nil {
		return fmt.Errorf("parsing etcd client URL: %w", err)
	}
	peers, err := url.Parse(etcdPeerURL)
	if err != nil {
		return fmt.Errorf("parsing etcd peer URL: %w", err)
	}
	cfg.ListenClientUrls = []url.URL{*clients}
	cfg.AdvertiseClientUrls = []url.URL{*clients}
	cfg.ListenPeerUrls = []url.URL{*peers}
	cfg.AdvertisePeerUrls = []url.URL{*peers}
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	cfg.ClientTLSInfo = transport.TLSInfo{
		CertFile:       files.Etcd.CertFile,
		KeyFile:        files.Etcd.KeyFile,
		TrustedCAFile:  files.EtcdCA,
		ClientCertAuth: true,
	}
	server, err := embed.StartEtcd(cfg)
	if err != nil {
		return fmt.Errorf("starting etcd: %w", err)
	}
	defer server.Close()
	select {
	case err := <-server.Err():
		return fmt.Errorf("running etcd: %w", err)
	case <-ctx.Done():
		return nil
	}
}
