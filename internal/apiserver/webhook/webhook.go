// Package webhook answers kube-apiserver's admission reviews of Ingresses. It has two entries:
//   - "warn" gets real writes and ordinary dry runs. It returns warnings, and never denies: a refused edit may be the one
//     that protects a site.
//   - "gate" gets only the dry runs that ask for it, usually from CI. It denies an Ingress that would not work, or that
//     could not be checked.
//
// kube-apiserver calls both through its aggregator, so the API server's filters authenticate and authorize the caller.
// Nothing of an Ingress is logged.
package webhook

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	admissionv1 "k8s.io/api/admission/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/precheck"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// warnWait and gateWait limit the wait for a turn. They are half of the entries' timeoutSeconds.
const warnWait, gateWait = time.Second, 5 * time.Second

// CheckFunc judges an edit. old is nil for a new Ingress.
type CheckFunc func(edit, old *networkingv1.Ingress) []precheck.Finding

// Handler serves both entries.
type Handler struct {
	check   CheckFunc
	turns   *turns
	metrics *metrics
}

// New returns a Handler, and registers its metrics.
func New(check CheckFunc, reg prometheus.Registerer) *Handler {
	return &Handler{check: check, turns: newTurns(), metrics: newMetrics(reg)}
}

// entry is one of the two webhooks.
type entry struct {
	name    string
	maxWait time.Duration
	respond func(findings []precheck.Finding, isDryRun bool) admissionv1.AdmissionResponse
}

var entriesByPath = map[string]entry{
	views.WarnPath: {name: "warn", maxWait: warnWait, respond: warn},
	views.GatePath: {name: "gate", maxWait: gateWait, respond: gate},
}

func warn(findings []precheck.Finding, _ bool) admissionv1.AdmissionResponse {
	return admissionv1.AdmissionResponse{Allowed: true, Warnings: precheck.Warnings(findings)}
}

// gate only warns about a real write, in case somebody has edited the entry's matchConditions.
func gate(findings []precheck.Finding, isDryRun bool) admissionv1.AdmissionResponse {
	if denial := precheck.Denial(findings); isDryRun && denial != "" {
		return admissionv1.AdmissionResponse{Result: &metav1.Status{Message: denial}}
	}
	return warn(findings, isDryRun)
}

// Wrap returns a handler that answers the reviews, and passes all other requests to next.
func (h *Handler) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		// Other methods are authorized as other verbs, which readers of the views may have.
		if e, found := entriesByPath[req.URL.Path]; found && req.Method == http.MethodPost {
			h.serve(w, req, e)
		} else {
			next.ServeHTTP(w, req)
		}
	})
}

func (h *Handler) serve(w http.ResponseWriter, req *http.Request, e entry) {
	started := time.Now()
	r, err := readHead(req.Body)
	if err != nil {
		http.Error(w, "expected an AdmissionReview with a UID and a namespace", http.StatusBadRequest)
		return
	}

	findings, err := h.judge(req.Context(), r, e.maxWait)
	if err != nil {
		findings = []precheck.Finding{{Kind: precheck.KindNotChecked, Text: "not checked, because " + err.Error(), GateOnly: true}}
	}

	h.metrics.checks.WithLabelValues(e.name, resultOf(findings, err)).Inc()
	h.metrics.duration.Observe(time.Since(started).Seconds())

	// The aggregator can lose the response while it is still sending the request.
	_, _ = io.CopyN(io.Discard, req.Body, maxDiscardedBytes) // a shorter body is no error

	response := e.respond(findings, r.isDryRun)
	response.UID = r.uid
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(admissionv1.AdmissionReview{ // fails only if the caller has given up
		TypeMeta: metav1.TypeMeta{APIVersion: admissionv1.SchemeGroupVersion.String(), Kind: "AdmissionReview"},
		Response: &response,
	})
}

// judge waits for the namespace's turn, and only then reads and checks the Ingress.
func (h *Handler) judge(ctx context.Context, r *review, maxWait time.Duration) ([]precheck.Finding, error) {
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	release, err := h.turns.acquire(ctx, r.namespace)
	if err != nil {
		return nil, err
	}
	defer release()

	edit, old, err := r.readIngresses()
	if err != nil {
		return nil, err
	}
	return h.check(edit, old), nil
}
