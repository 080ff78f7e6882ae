// Command certmanager runs cert-manager's controllers and its CA injector in one process, for the
// tests in test/integration/neighbors. cert-manager's own commands are not part of its Go module.
// There is no admission webhook. The Gateway API's CRDs must be installed.
//
//	certmanager controllers NAMESERVER   # uses KUBECONFIG; NAMESERVER resolves the hosts of challenges
//	certmanager solver FLAGS             # the container of an HTTP-01 solver pod; uses POD_IP
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"time"

	cmapi "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	"github.com/cert-manager/cert-manager/pkg/controller"
	"github.com/cert-manager/cert-manager/pkg/controller/cainjector"
	"github.com/cert-manager/cert-manager/pkg/issuer/acme/http/solver"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	// These packages register controllers and issuers.
	_ "github.com/cert-manager/cert-manager/pkg/controller/acmechallenges"
	_ "github.com/cert-manager/cert-manager/pkg/controller/acmeorders"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificate-shim/gateways"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificate-shim/ingresses"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificate-shim/listenerset"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/acme"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/approver"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/ca"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/selfsigned"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/issuing"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/keymanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/readiness"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/requestmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/trigger"
	_ "github.com/cert-manager/cert-manager/pkg/controller/clusterissuers"
	_ "github.com/cert-manager/cert-manager/pkg/controller/issuers"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/acme"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/ca"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/selfsigned"
)

// workers is the number of objects that each controller handles at once.
const workers = 10

func main() {
	var err error
	switch {
	case len(os.Args) == 3 && os.Args[1] == "controllers":
		err = runControllers(ctrl.SetupSignalHandler(), os.Args[2])
	case len(os.Args) > 1 && os.Args[1] == "solver":
		err = runSolver(os.Args[2:])
	default:
		err = errors.New("usage: certmanager controllers NAMESERVER | solver FLAGS")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runControllers(ctx context.Context, nameserver string) error {
	group, ctx := errgroup.WithContext(ctx)
	factory, err := controller.NewContextFactory(ctx, controller.ContextOptions{
		Kubeconfig:    os.Getenv("KUBECONFIG"),
		ConfigOptions: controller.ConfigOptions{EnableGatewayAPI: true, EnableGatewayAPIListenerSet: true},
		IssuerOptions: controller.IssuerOptions{ClusterResourceNamespace: "default"},
		ACMEOptions: controller.ACMEOptions{
			HTTP01SolverImage:       "acmesolver",
			HTTP01SolverNameservers: []string{nameserver},
			DNS01CheckRetryPeriod:   2 * time.Second, // also applies to HTTP-01
		},
		// As in production, a failed order is not retried soon, so it fails the test.
		CertificateOptions: controller.CertificateOptions{
			CertificateRequestMinimumBackoffDuration: time.Hour,
			CertificateRequestMaximumBackoffDuration: time.Hour,
			CopiedAnnotationPrefixes:                 []string{"*"},
		},
		SchedulerOptions: controller.SchedulerOptions{MaxConcurrentChallenges: workers},
	})
	if err != nil {
		return fmt.Errorf("connecting to the cluster: %w", err)
	}
	for name, construct := range controller.Known() {
		c, err := construct(factory)
		if err != nil {
			return fmt.Errorf("creating controller %s: %w", name, err)
		}
		group.Go(func() error { return c.Run(workers, ctx) })
	}
	shared, err := factory.Build()
	if err != nil {
		return fmt.Errorf("creating clients: %w", err)
	}
	shared.SharedInformerFactory.Start(ctx.Done())
	shared.KubeSharedInformerFactory.Start(ctx.Done())
	shared.GWShared.Start(ctx.Done())
	shared.HTTP01ResourceMetadataInformersFactory.Start(ctx.Done())
	group.Go(func() error { return runInjector(ctx, shared.RESTConfig) })
	return group.Wait()
}

// runInjector keeps the CA bundles of annotated APIServices up to date.
func runInjector(ctx context.Context, config *rest.Config) error {
	ctrl.SetLogger(klog.Background())
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), cmapi.AddToScheme(scheme), apiregistrationv1.AddToScheme(scheme)); err != nil {
		return err
	}
	manager, err := ctrl.NewManager(config, ctrl.Options{Scheme: scheme, Metrics: metricsserver.Options{BindAddress: "0"}})
	if err != nil {
		return fmt.Errorf("creating the CA injector: %w", err)
	}
	options := cainjector.SetupOptions{EnableCertificatesDataSource: true, EnabledReconcilersFor: map[string]bool{cainjector.APIServiceName: true}}
	if err := cainjector.RegisterAllInjectors(ctx, manager, options); err != nil {
		return fmt.Errorf("registering the CA injector: %w", err)
	}
	return manager.Start(ctx)
}

func runSolver(args []string) error {
	s := &solver.HTTP01Solver{ListenPort: -1}
	flags := flag.NewFlagSet("solver", flag.ContinueOnError)
	port := flags.String("listen-port", "", "port to listen on")
	flags.StringVar(&s.Domain, "domain", "", "host of the challenge")
	flags.StringVar(&s.Token, "token", "", "token of the challenge")
	flags.StringVar(&s.Key, "key", "", "response to the challenge")
	if err := flags.Parse(args); err != nil {
		return err
	}
	// Listen binds all addresses, but the development cluster's pods share one network namespace.
	// With an invalid port, it only sets up the handler.
	if err := s.Listen(klog.Background()); s.Handler == nil {
		return fmt.Errorf("setting up the solver: %w", err)
	}
	s.Addr = net.JoinHostPort(os.Getenv("POD_IP"), *port)
	return s.ListenAndServe()
}
