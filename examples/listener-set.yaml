# A team adds a host and a certificate to the Gateway of shared-gateway.yaml. It needs only an HTTPS listener, and one
# for HTTP would use more capacity.
#
# cert-manager creates the Secret if the solver of the ClusterIssuer acme names the Gateway. To try the example
# without it, create the Secret yourself:
#
#   $ kubectl apply -f examples/shared-gateway.yaml
#   $ kubectl apply -f examples/listener-set.yaml
#   $ openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=news.teams.example -addext subjectAltName=DNS:news.teams.example -keyout news.key -out news.crt
#   $ kubectl -n examples-team create secret tls news-tls --cert=news.crt --key=news.key
#   $ kubectl -n examples-team wait servedroute/httproute:news --for=condition=Served --timeout=2m
#
# The proxies serve the new site without a reload:
#
#   $ curl -sS -H 'Host: news.teams.example' http://127.0.0.1:8080/ -o /dev/null -w '%{http_code} %{redirect_url}\n'
#   $ curl -sS --cacert news.crt --connect-to ::127.0.0.1:8443 https://news.teams.example/
#   308 https://news.teams.example/
#   hello from v1 at /
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata:
  name: news
  namespace: examples-team
  annotations:
    cert-manager.io/cluster-issuer: acme
spec:
  parentRef: {namespace: examples, name: shared}
  listeners:
  - name: https
    protocol: HTTPS
    port: 443
    hostname: news.teams.example
    tls:
      certificateRefs:
      - name: news-tls
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: news
  namespace: examples-team
spec:
  parentRefs:
  - {kind: ListenerSet, name: news}
  hostnames: [news.teams.example]
  rules:
  - backendRefs:
    - {namespace: examples, name: hello, port: 80}
