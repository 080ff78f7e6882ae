package apiserver

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/kubernetes"
	restclient "k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/apiserver/recorder"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
)

// ChangeLogOptions configures the change log.
type ChangeLogOptions struct {
	// Namespace holds the log. Empty disables the log.
	Namespace string
	// KeyFile is the path of the signing key. If it is empty, the key is generated.
	KeyFile string
	record.Limits
}

func (o *ChangeLogOptions) addFlags(fs *pflag.FlagSet) {
	fs.StringVar(&o.Namespace, "change-log-namespace", o.Namespace,
		"Namespace in which to store the change log and its signing key. Use it for nothing else. If empty, no log is recorded or served.")
	fs.StringVar(&o.KeyFile, "change-log-key-file", o.KeyFile,
		"File with the Ed25519 private key that signs the change log, in PEM format. If empty, a key is generated.")
	fs.DurationVar(&o.MaxAge, "change-log-max-age", o.MaxAge, "How long to keep change records.")
	fs.IntVar(&o.MaxRecords, "change-log-max-records", o.MaxRecords, "Number of change records to keep in each of a fleet's chains.")
	fs.Int64Var(&o.MaxBytes, "change-log-max-bytes", o.MaxBytes, "Stored size of the change log, for all fleets together.")
}

func (o *ChangeLogOptions) validate(served []string) (errs []error) {
	if o.Namespace == "" {
		return nil
	}

	for _, problem := range validation.IsDNS1123Label(o.Namespace) {
		errs = append(errs, fmt.Errorf("--change-log-namespace: %s", problem))
	}

	if slices.Contains(served, o.Namespace) {
		errs = append(errs, errors.New("--change-log-namespace must not be a served namespace, whose controller could erase the log"))
	}
	if o.MaxAge < time.Hour || o.MaxRecords < 100 || o.MaxBytes < 1<<20 {
		errs = append(errs, errors.New("--change-log-max-age, --change-log-max-records and --change-log-max-bytes must be at least 1h, 100 and 1048576"))
	}
	return errs
}

// newRecorder returns nil if the change log is disabled.
func (o *Options) newRecorder(cluster *restclient.Config, caches *viewfeed.Views, reg prometheus.Registerer) (*recorder.Recorder, error) {
	if o.ChangeLog.Namespace == "" {
		return nil, nil
	}

	// Separate clients keep the log from using up the feed's rate limit.
	client, err := kubernetes.NewForConfig(cluster)
	if err != nil {
		return nil, fmt.Errorf("creating the recorder's client: %w", err)
	}

	secrets, err := store.NewSecrets(cluster, o.ChangeLog.Namespace)
	if err != nil {
		return nil, fmt.Errorf("creating the change log's client: %w", err)
	}
	return recorder.New(recorder.Config{
		Secrets:     secrets,
		Leases:      client.CoordinationV1().Leases(o.ChangeLog.Namespace),
		Namespaces:  client.CoreV1().Namespaces(),
		Served:      o.Namespaces,
		Limits:      o.ChangeLog.Limits,
		LargeFleets: o.LargeFleets,
		KeyFile:     o.ChangeLog.KeyFile,
		Cache:       caches.Records,
		Output:      os.Stdout,
		Metrics:     reg,
	}), nil
}
