package apiserver

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

const (
	authConfigNamespace, authConfigName = "kube-system", "extension-apiserver-authentication"
	// frontProxyName is the common name in the aggregator's client certificate.
	frontProxyName = "front-proxy-client"
	// tokenPrefix followed by a user name is a valid token.
	tokenPrefix = "token-of-"
	// unauthorizedUser has no permissions.
	unauthorizedUser = "unauthorized-user"
	// reloadTimeout is how long the server may take to apply a changed authentication ConfigMap.
	reloadTimeout = time.Minute
)

// authFixture is an API server and a fake cluster that handles its TokenReviews and
// SubjectAccessReviews. It denies all requests of unauthorizedUser and allows all others.
type authFixture struct {
	*testing.T
	*recordingCluster
	url string

	lock sync.Mutex
	// reviewed holds the user, groups and extras of each SubjectAccessReview.
	reviewed []string
}

func newAuthFixture(t *testing.T) *authFixture {
	t.Helper()
	d := &authFixture{T: t, recordingCluster: newRecordingCluster(t)}
	d.reviews = http.HandlerFunc(d.review)
	return d
}

// serve starts the server and waits until it is ready.
func (d *authFixture) serve(change func(*Options)) {
	d.Helper()
	o, at := d.options(d.T)
	if change != nil {
		change(o)
	}
	d.url = at
	runUntilStopped(d.T, o)
	awaitReady(d.T, at)
}

func (d *authFixture) review(w http.ResponseWriter, req *http.Request) {
	body, _ := io.ReadAll(req.Body)
	var token authenticationv1.TokenReview
	var access authorizationv1.SubjectAccessReview
	var review any
	var err error
	if strings.HasSuffix(req.URL.Path, "tokenreviews") {
		err = json.Unmarshal(body, &token)
		token.Status.User.Username, token.Status.Authenticated = strings.CutPrefix(token.Spec.Token, tokenPrefix)
		token.Status.User.Groups = []string{"users"}
		review = &token
	} else {
		err = json.Unmarshal(body, &access)
		delete(access.Spec.Extra, user.CredentialIDKey) // differs for every certificate
		d.lock.Lock()
		d.reviewed = append(d.reviewed, fmt.Sprintf("%s %v %v", access.Spec.User, access.Spec.Groups, access.Spec.Extra))
		d.lock.Unlock()
		access.Status.Allowed = access.Spec.User != unauthorizedUser
		review = &access
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(review) // fails only if the client disconnected
}

// lastReviewed returns the user of the most recent SubjectAccessReview.
func (d *authFixture) lastReviewed() string {
	d.lock.Lock()
	defer d.lock.Unlock()
	if len(d.reviewed) == 0 {
		return ""
	}
	return d.reviewed[len(d.reviewed)-1]
}

func (d *authFixture) resetReviews() {
	d.lock.Lock()
	defer d.lock.Unlock()
	d.reviewed = nil
}

// authConfig returns the data of the extension-apiserver-authentication ConfigMap, as
// kube-apiserver writes it.
func authConfig(clients *certificates.Authority, frontProxyCAs ...*certificates.Authority) map[string]string {
	data := map[string]string{
		"requestheader-allowed-names":        `["` + frontProxyName + `"]`,
		"requestheader-username-headers":     `["X-Remote-User"]`,
		"requestheader-group-headers":        `["X-Remote-Group"]`,
		"requestheader-extra-headers-prefix": `["X-Remote-Extra-"]`,
	}
	if clients != nil {
		data["client-ca-file"] = string(clients.PEM)
	}
	for _, f := range frontProxyCAs {
		data["requestheader-client-ca-file"] += string(f.PEM)
	}
	return data
}

// setAuthConfig creates or updates the authentication ConfigMap.
func (d *authFixture) setAuthConfig(data map[string]string) {
	d.Helper()
	maps := kubernetes.NewForConfigOrDie(d.admin).CoreV1().ConfigMaps(authConfigNamespace)
	m := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: authConfigName}, Data: data}
	if _, err := maps.Get(d.Context(), authConfigName, metav1.GetOptions{}); err != nil {
		_, err = maps.Create(d.Context(), m, metav1.CreateOptions{})
		if err != nil {
			d.Fatal(err)
		}
	} else if _, err := maps.Update(d.Context(), m, metav1.UpdateOptions{}); err != nil {
		d.Fatal(err)
	}
}

func (d *authFixture) deleteAuthConfig() {
	d.Helper()
	err := kubernetes.NewForConfigOrDie(d.admin).CoreV1().ConfigMaps(authConfigNamespace).Delete(d.Context(), authConfigName, metav1.DeleteOptions{})
	if err != nil {
		d.Fatal(err)
	}
}

// testRequest is a request that is sent on a new connection. Header names are not canonicalized.
type testRequest struct {
	certificate *tls.Certificate
	headers     map[string][]string
	path        string
}

// proxiedAs returns the request that the aggregator would send on behalf of a user.
func proxiedAs(certificate *tls.Certificate, user string) testRequest {
	return testRequest{certificate: certificate, headers: map[string][]string{"X-Remote-User": {user}}}
}

func (d *authFixture) send(v testRequest) (send int, body string) {
	d.Helper()
	config := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13} // the server certificate is not under test
	if v.certificate != nil {
		// Send this certificate regardless of the CAs that the server advertises.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return v.certificate, nil }
	}
	if v.path == "" {
		v.path = checkpointsPath
	}
	req, err := http.NewRequestWithContext(d.Context(), http.MethodGet, d.url+v.path, nil)
	if err != nil {
		d.Fatal(err)
	}
	for name, values := range v.headers {
		req.Header[name] = slices.Clone(values)
	}
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: config}
	response, err := transport.RoundTrip(req)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	read, err := io.ReadAll(response.Body)
	if err != nil {
		return response.StatusCode, err.Error()
	}
	return response.StatusCode, string(read)
}

// waitForCode repeats a request until the response has the wanted status code.
func (d *authFixture) waitForCode(what string, v testRequest, want int) {
	d.Helper()
	took := polling.Fast.Eventually(d, what, reloadTimeout, func() error {
		code, body := d.send(v)
		return polling.Expect(code == want, "still %d, want %d: %.200s", code, want, body)
	})
	d.Logf("%s: %d after %d ms", what, want, took.Milliseconds())
}

type roundTripper func(req *http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// forbidden returns the response for a ConfigMap that RBAC does not allow to be read.
func forbidden(req *http.Request) *http.Response {
	status := apierrors.NewForbidden(corev1.Resource("configmaps"), authConfigName, errors.New("denied by RBAC")).Status()
	status.Kind = "Status"
	status.APIVersion = "v1"
	body, _ := json.Marshal(status)
	return &http.Response{
		StatusCode: http.StatusForbidden, Request: req, Body: io.NopCloser(bytes.NewReader(body)),
		Header: http.Header{"Content-Type": {"application/json"}},
	}
}
