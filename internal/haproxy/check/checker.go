package check

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"os"
	"slices"
	"time"

	"k8s.io/klog/v2"
	"k8s.io/utils/lru"

	"github.com/holdfast-project/holdfast/internal/haproxy/inherit"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// checkTimeout limits one check. Slow DNS resolution is the usual cause of a long check, and -dr
// turns resolution failures into warnings.
const checkTimeout = 30 * time.Second

// Environment is the complete environment of a check. A configuration may only refer to these
// variables. Proxy pods set the same variables to different values.
var Environment = []string{
	"POD_IP=127.0.0.1", "POD_NAME=check", "POD_NAMESPACE=check", "POD_UID=00000000-0000-0000-0000-000000000000",
	"HOLDFAST_TRAFFIC_FD=9", "HOLDFAST_RING_PREFIX=ring-",
}

// Validity is the result of a check.
type Validity string

const (
	// Valid means that HAProxy exited with code 0.
	Valid Validity = "valid"
	// Refused means that HAProxy exited with a non-zero code, or that the output is unsafe.
	Refused Validity = "refused"
	// Unknown means that HAProxy could not be run or did not finish. The output may still be
	// valid.
	Unknown Validity = "unknown"
)

// Validation is the result of one check, with HAProxy's diagnostics.
type Validation struct {
	Outcome Validity
	// Unsafe is true if the output was refused without running HAProxy on it. See
	// Checker.AllowUnsafe.
	Unsafe bool
	// Message is HAProxy's error message, truncated to about 1 KiB. For Unknown it explains why
	// the check failed.
	Message string
	// Warnings holds up to 20 distinct HAProxy warnings, each truncated, and then a count of the
	// rest. A valid output can have warnings.
	Warnings []string
	// File is the runtime path of the file that HAProxy rejected: the configuration or an
	// auxiliary file. It is empty if HAProxy did not name a file.
	File string
	// Line is the line number in File, or 0 if HAProxy did not report one.
	Line int
	// Version is the version of the HAProxy binary.
	Version string
	// Cached is true if the verdict comes from an earlier check of the same output with the same
	// HAProxy version.
	Cached bool
	// Skipped is the number of crt-list lines that HAProxy did not load, because it had accepted them
	// with the same certificates and settings. Warnings about those lines are not repeated.
	Skipped int
	// SkippedRoutes is true if the backends and maps inherited the validation of an earlier output, with its warnings.
	SkippedRoutes bool
	// Rejected has the certificates, CAs and revocation lists of crt-lists and backends that HAProxy rejects on their own with
	// the output's settings. It maps the SHA-256 of a file to a reason that quotes no content, and may be incomplete. It is
	// nil unless the check of a rendered output has failed at such a file.
	Rejected map[[sha256.Size]byte]string
}

// isValidAsBefore reports whether the output is valid, and has no warning that an earlier one lacked.
func (v *Validation) isValidAsBefore(earlier Validation) bool {
	isNew := func(warning string) bool { return !slices.Contains(earlier.Warnings, warning) }
	return v.Outcome == Valid && !slices.ContainsFunc(v.Warnings, isNew)
}

// Checker validates outputs with HAProxy, one at a time. It is safe for concurrent use.
//
// It saves work in two ways. runCached reuses the verdict for identical content. checkDifference omits the parts that
// HAProxy has accepted in an earlier output, above all certificates, which are slow to load.
type Checker struct {
	// AllowUnsafe permits outputs with which HAProxy runs code or opens files outside the output,
	// with the permissions of this process. Set it before the first check.
	AllowUnsafe bool

	// binary is the path of HAProxy or a name to look up in PATH. dir is the parent of the
	// temporary directories.
	binary, dir string
	timeout     time.Duration
	batchSize   int
	queue       queue

	// cache holds recent verdicts by fingerprint.
	cache *lru.Cache

	// Only the running check uses the remaining fields.
	lastBinary  os.FileInfo
	lastVersion string
	// accepted holds the last valid output for each of the recent TLS settings, newest first.
	accepted []acceptedOutput
}

// acceptedOutput is an output, or its digests, with its Valid verdict.
type acceptedOutput struct {
	*crtLists
	verdict Validation
}

// maxAcceptedOutputs limits Checker.accepted. Two sets of TLS settings alternate during a canary.
const maxAcceptedOutputs = 2

// maxCachedVerdicts limits the verdict cache. The cache serves outputs that are checked
// repeatedly: during the search for an invalid input, and in rehearsals.
const maxCachedVerdicts = 64

// New returns a Checker that creates its temporary directories in dir, or in os.TempDir if dir is
// empty. The binary is looked up for each check, so a missing binary yields an Unknown verdict
// instead of a startup failure.
func New(binary, dir string) *Checker {
	return &Checker{
		binary: binary, dir: cmp.Or(dir, os.TempDir()), timeout: checkTimeout, batchSize: defaultBatchSize,
		cache: lru.New(maxCachedVerdicts),
	}
}

// Check waits for its turn and validates output, using a cached verdict if possible. A check times
// out after 30 seconds. NewOutput, Isolation and Standby checks skip the certificates that HAProxy has already
// accepted with the same settings. All other checks load every certificate.
//
// It returns an error only if ctx is canceled or if a rehearsal or a Standby check is preempted by a more
// urgent check. Every other failure is reported as an Unknown verdict.
func (c *Checker) Check(ctx context.Context, output *checkpoint.Output, priority Priority) (Validation, error) {
	ctx, release, err := c.queue.acquire(ctx, priority, output.PlanID())
	if err != nil {
		return Validation{}, err
	}

	defer release()
	started := time.Now()
	verdict, err := c.check(ctx, output, priority)
	if err != nil {
		verdict = Validation{Outcome: Unknown, Message: err.Error(), Version: verdict.Version}
	}
	if err := ctx.Err(); err != nil {
		return Validation{}, err
	}

	klog.FromContext(ctx).V(2).Info("Checked configuration", "plan", output.PlanID(), "outcome", verdict.Outcome,
		"cached", verdict.Cached, "skippedCertificates", verdict.Skipped, "skippedRoutes", verdict.SkippedRoutes,
		"took", time.Since(started), "haproxy", verdict.Version)
	return verdict, nil
}

func (c *Checker) check(ctx context.Context, output *checkpoint.Output, priority Priority) (Validation, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.timeout, errTimeout)
	defer cancel()
	version, err := c.version(ctx)
	if err != nil {
		return Validation{}, err
	}
	if priority == NewOutput || priority == Isolation {
		verdict, err := c.checkRendered(ctx, version, output)
		if err == nil && verdict.Outcome == Refused && verdict.Rejected == nil {
			verdict.Rejected = c.findRejectedBackendCAs(ctx, output)
		}
		if err == nil && verdict.Outcome == Refused && verdict.Rejected == nil {
			verdict.Rejected = c.findRejectedClientCertificates(ctx, output)
		}
		return verdict, err
	}
	if priority == Standby {
		return c.checkForLater(ctx, version, output)
	}

	if priority == PeriodicRehearsal {
		if lists, ok := parseCRTLists(output, nil); ok {
			if verdict, valid := c.checkInBatches(ctx, version, lists); valid {
				return verdict, nil
			}
		}
	}
	return c.runCached(ctx, version, output)
}

// checkRendered validates an output that the leader has rendered, if possible without the certificates that are known to be valid.
func (c *Checker) checkRendered(ctx context.Context, version string, output *checkpoint.Output) (Validation, error) {
	var known map[entryKey]crtListEntry
	if len(c.accepted) > 0 {
		known = c.accepted[0].byKey
	}
	if lists, ok := parseCRTLists(output, known); ok {
		return c.checkChangedCertificates(ctx, version, lists, NewOutput)
	}
	return c.runCached(ctx, version, output)
}

// checkForLater validates an output only if that lets later checks skip its certificates.
func (c *Checker) checkForLater(ctx context.Context, version string, output *checkpoint.Output) (Validation, error) {
	lists, ok := parseCRTLists(output, nil)
	if !ok || c.AllowUnsafe {
		return Validation{}, errNothingToSkip
	}
	return c.checkChangedCertificates(ctx, version, lists, Standby)
}

// checkChangedCertificates validates an output relative to the last valid one with the same TLS settings.
func (c *Checker) checkChangedCertificates(ctx context.Context, version string, lists *crtLists, priority Priority) (Validation, error) {
	sameSettings := func(a acceptedOutput) bool { return a.verdict.Version == version && a.settings == lists.settings }
	base := acceptedOutput{crtLists: &crtLists{output: &checkpoint.Output{}}} // empty, so nothing is skipped

	// With AllowUnsafe, a certificate can depend on code and files outside the output, so no earlier output is a base.
	if at := slices.IndexFunc(c.accepted, sameSettings); at >= 0 && !c.AllowUnsafe {
		base = c.accepted[at]
	}

	verdict, err := c.checkDifference(ctx, version, base, lists)
	if err == nil && verdict.Outcome == Valid {
		if priority == Standby {
			lists = lists.onlyDigests()
		}

		others := slices.DeleteFunc(c.accepted, sameSettings)
		c.accepted = append([]acceptedOutput{{lists, verdict}}, others[:min(len(others), maxAcceptedOutputs-1)]...)
	}
	return verdict, err
}

// checkDifference validates an output without the parts that HAProxy has accepted in base. Omitting parts must not
// make a valid output fail. A Refused verdict therefore either lists the invalid files in Rejected, or comes from a
// check of the complete output.
func (c *Checker) checkDifference(ctx context.Context, version string, base acceptedOutput, lists *crtLists) (Validation, error) {
	accepted := lists.sharedWith(base.crtLists)
	reduced, skipped := lists.without(accepted)

	// 1. If the rest of the output needs no new validation, check the new crt-list lines without the routes (backends
	// and map rows). Omitting the routes can itself cause a warning, so any new warning leads to step 2.
	if inherit.Validation(&base.remainingPlan, base.output.Configuration, &lists.remainingPlan, lists.output.Configuration) {
		verdict, err := c.runCached(ctx, version, lists.withoutRoutes(reduced))
		if err != nil || verdict.isValidAsBefore(base.verdict) {
			verdict.Warnings = base.verdict.Warnings
			verdict.Skipped = skipped
			verdict.SkippedRoutes = true
			return verdict, err
		}
	}

	// 2. Otherwise check with the whole configuration and all maps.
	if skipped == 0 {
		if verdict, valid := c.checkInBatches(ctx, version, lists); valid {
			return verdict, nil
		}
	}

	verdict, err := c.runCached(ctx, version, reduced)
	verdict.Skipped = skipped
	if err != nil || verdict.Outcome != Refused {
		return verdict, err
	}

	verdict.Rejected = c.findRejected(ctx, lists, verdict.File, accepted)

	// 3. If no file explains a failure, the omitted lines may have caused it, so check the complete output.
	if verdict.Rejected == nil && skipped > 0 {
		return c.runCached(ctx, version, lists.output)
	}
	return verdict, nil
}

// runCached runs HAProxy on an output, unless its verdict is cached.
func (c *Checker) runCached(ctx context.Context, version string, output *checkpoint.Output) (Validation, error) {
	key := fingerprint(version, output)
	if found, ok := c.cache.Get(key); ok {
		verdict := found.(Validation)
		verdict.Cached = true
		return verdict, nil
	}

	verdict, err := c.run(ctx, output, &logParser{})
	verdict.Version = version
	if err == nil {
		c.cache.Add(key, verdict)
	}
	return verdict, err
}

var (
	errTimeout       = errors.New("HAProxy check timed out")
	errNothingToSkip = errors.New("not checked, because a later check could skip no certificate")
)

// fingerprint hashes the HAProxy version and every path and file of the output, each with a length
// prefix. The output's own checksum is unsuitable as a cache key because it is short and has no
// separators.
func fingerprint(version string, output *checkpoint.Output) [sha256.Size]byte {
	h := sha256.New()
	hashFields(h, []byte(version), output.Configuration)
	for _, a := range output.Artifacts {
		hashFields(h, []byte(a.RuntimePath), a.Content)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// hashFields writes each field to h with a length prefix.
func hashFields(h hash.Hash, fields ...[]byte) {
	for _, field := range fields {
		// Writing to a hash never fails.
		_, _ = h.Write(binary.AppendUvarint(nil, uint64(len(field))))
		_, _ = h.Write(field)
	}
}
