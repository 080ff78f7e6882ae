# This Gateway and its routes replace an Ingress with TLS and a password. To try them, first do the setup in README.md.
# Then create that Ingress:
#
#   $ openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=wiki.example -addext subjectAltName=DNS:wiki.example -keyout wiki.key -out wiki.crt
#   $ kubectl -n examples create secret tls wiki-tls --cert=wiki.crt --key=wiki.key
#   $ hash=$(openssl passwd -6 change-me)
#   $ kubectl -n examples create secret generic wiki-users --from-literal=auth="ann:$hash"
#   $ kubectl -n examples create ingress wiki --class=holdfast --rule='wiki.example/*=hello:80,tls=wiki-tls' --annotation=nginx.ingress.kubernetes.io/auth-type=basic --annotation=nginx.ingress.kubernetes.io/auth-secret=wiki-users
#   $ kubectl -n examples wait servedroute/wiki --for=condition=Served --timeout=2m
#
# In its replacement, the HTTPS listener has the Ingress's Secret, and the route has its annotations. The route
# attaches only to https. Unlike an Ingress, it needs a second route to redirect plain HTTP.
#
# Apply it, and wait until the route reports that the Ingress still has its host. Then delete the Ingress:
#
#   $ kubectl apply -f examples/moved-site.yaml
#   $ kubectl -n examples wait httproute/wiki --for=jsonpath='{.status.parents[0].conditions[?(@.type=="Programmed")].reason}'=HostTaken --timeout=2m
#   $ kubectl -n examples delete ingress wiki
#   $ kubectl -n examples wait servedroute/httproute:wiki --for=condition=Served --timeout=2m
#
# The site still redirects to HTTPS, and still needs the password:
#
#   $ curl -sS -H 'Host: wiki.example' http://127.0.0.1:8080/ -o /dev/null -w '%{http_code} %{redirect_url}\n'
#   $ curl -sS --cacert wiki.crt --connect-to ::127.0.0.1:8443 https://wiki.example/ -o /dev/null -w '%{http_code}\n'
#   $ curl -sS --cacert wiki.crt --connect-to ::127.0.0.1:8443 -u ann:change-me https://wiki.example/
#   308 https://wiki.example/
#   401
#   hello from v1 at /
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: wiki
  namespace: examples
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: wiki.example}
  - name: https
    protocol: HTTPS
    port: 443
    hostname: wiki.example
    tls:
      certificateRefs:
      - name: wiki-tls
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: wiki
  namespace: examples
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: wiki-users
spec:
  parentRefs:
  - {name: wiki, sectionName: https}
  hostnames: [wiki.example]
  rules:
  - backendRefs:
    - {name: hello, port: 80}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: wiki-redirect
  namespace: examples
spec:
  parentRefs:
  - {name: wiki, sectionName: http}
  rules:
  - filters:
    - type: RequestRedirect
      requestRedirect: {scheme: https, statusCode: 308}
