# This Ingress serves secure.example with the certificate in the Secret secure-tls.
#
# To try it, first do the setup in README.md. The Secret must be in the namespace of the Ingress, and its certificate
# must cover the host. For a test, a self-signed certificate is enough:
#
#   $ openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=secure.example -addext subjectAltName=DNS:secure.example -keyout tls.key -out tls.crt
#   $ kubectl -n examples create secret tls secure-tls --cert=tls.crt --key=tls.key
#   $ kubectl apply -f examples/tls.yaml
#   $ kubectl -n examples wait servedroute/secure --for=condition=Served --timeout=2m
#
# Send a request that trusts only this certificate:
#
#   $ curl -sS --cacert tls.crt --connect-to ::127.0.0.1:8443 https://secure.example/
#   hello from v1 at /
#
# Plain HTTP requests for the host are redirected to HTTPS:
#
#   $ curl -sS -H 'Host: secure.example' http://127.0.0.1:8080/ -o /dev/null -w '%{http_code} %{redirect_url}\n'
#   308 https://secure.example/
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: secure
  namespace: examples
spec:
  ingressClassName: holdfast
  tls:
  - hosts: [secure.example]
    secretName: secure-tls
  rules:
  - host: secure.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: hello
            port:
              number: 80
