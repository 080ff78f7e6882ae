package library

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/commands/preview"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// The namespace payments has the oldest Ingress of a host whose certificate is in shop.
func TestPreview_PrintedValuesKeepCertificateAndLimit(t *testing.T) {
	const nginx = "---\n{apiVersion: apps/v1, kind: Deployment, metadata: {name: nginx}, spec: {template: {spec: {containers: [{args: [/nginx-ingress-controller]}]}}}}\n"
	objects := ingressYAML(1, "payments", "checkout", "pay.example", pathToWeb("/checkout")+"}") +
		ingressYAML(2, "shop", "secure", "pay.example", rootToWeb+", tls: [{hosts: [pay.example], secretName: tls}]}") +
		ingressYAML(2, "shop", "login", "pay.example", pathToWeb("/login")+"}") +
		"---\n{apiVersion: v1, kind: Service, metadata: {namespace: payments, name: web}, spec: {ports: [{port: 80}]}}\n" + startApp(t, respondOK)
	objects = strings.ReplaceAll(objects, "ingressClassName: holdfast", "ingressClassName: nginx")

	in, err := preview.ReadFiles(&source.Files{Paths: []string{"-"}, Stdin: strings.NewReader(objects + nginx)})
	if err != nil {
		t.Fatal(err)
	}

	report, err := preview.Run(in, preview.Request{Class: "nginx", Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}

	values, err := json.Marshal(report.Values)
	if err != nil {
		t.Fatal(err)
	}

	certificate, key := rendertest.KeyPair(t, "pay.example")
	fields := string(values[1 : len(values)-1])
	out := renderEdited(t, withSettings(t, fields), objects, rendertest.TLSSecret("shop", "tls", certificate, key))

	proxy := startIngress(t, out.Output)
	for url, want := range map[string]string{
		"http://pay.example/login":     "https://pay.example/login",
		"http://pay.example/checkout":  "https://pay.example/checkout",
		"https://pay.example/login":    "shop_",
		"https://pay.example/checkout": "payments_",
	} {
		got, served := proxy.get(t, url)
		if !strings.HasPrefix(got, want) || (strings.HasPrefix(url, "https:") && served != "pay.example") {
			t.Errorf("%s: got %q with the certificate %q, want %q", url, got, served, want)
		}
	}

	address := startOnTCP(t, out.Output, string(out.Configuration), "127.0.0.1")
	if got := exchange(t, dialTCP(t, "", address), "POST / HTTP/1.1", "Host: shop.example", "Content-Length: 1048577"); got.status != http.StatusRequestEntityTooLarge {
		t.Errorf("status of a body above 1 MiB = %d, want 413", got.status)
	}
}
