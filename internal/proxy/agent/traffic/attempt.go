package traffic

import (
	"net/http"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// attempt says how far one request came on its way to a pod.
type attempt struct {
	backend string
	began   time.Time
	// status is zero if the client has left before the response.
	status int
	// state is HAProxy's termination state. cause is its bc_err_name, which is "-" or empty if there is none.
	state, cause string
	retried      bool
	// authServer is the rows.Route.AuthServer of the request, or empty if no authentication server was asked.
	authServer  string
	authOutcome rows.AuthOutcome
}

// isAnswered reports whether a pod has sent a valid response, even if HAProxy then replaced it.
func (a attempt) isAnswered() bool { return a.state == "--" || a.state == "LH" }

// isUnanswered reports whether the request ended while HAProxy was connecting to a pod, or was waiting for a valid response.
func (a attempt) isUnanswered() bool {
	return !a.isAnswered() && (strings.HasSuffix(a.state, "C") || strings.HasSuffix(a.state, "H"))
}

// hasConnected reports whether the request got past the TLS handshake, if there is one, and was sent to a pod.
func (a attempt) hasConnected() bool {
	return a.isAnswered() || strings.HasSuffix(a.state, "H") && !strings.HasPrefix(a.cause, "SSL_")
}

// isServerError reports whether the client got a 5xx response, because of what a pod did or failed to do.
func (a attempt) isServerError() bool {
	return a.status >= http.StatusInternalServerError && (a.isAnswered() || a.isUnanswered())
}

// failedToConnect reports whether the request ended while HAProxy was connecting, and no client can have caused that.
func (a attempt) failedToConnect() bool {
	// Without a retry, either the backend had no server, or the client left before the first attempt could fail.
	if !a.retried {
		return false
	}

	switch a.state {
	case "sC": // a timeout
		return true
	case "SC", "CC": // an error, or the client has left
		// A pod may refuse the handshake for a host that a client has made up.
		precedesHandshake := a.cause == "EREFUSED" || a.cause == "EUNREACH"
		return precedesHandshake || !rows.SendsClientsHost(a.backend)
	}
	return false
}
