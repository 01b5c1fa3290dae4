# Traefik's static configuration for all apps: see "Set up Traefik" in docs/production.md. Replace starling.example, the token and the email address.
global:
  checkNewVersion: false
  sendAnonymousUsage: false

providers:
  http:
    endpoint: "https://starling.example:7470/v1/ingress?format=traefik"
    headers:
      Authorization: "Bearer @TOKEN@"
    tls:
      ca: /etc/traefik/ca.pem # the cluster's CA; Traefik reads it only when it starts

entryPoints:
  web:
    address: ":80"
    http:
      redirections:
        entryPoint:
          to: websecure
  websecure:
    address: ":443"
    # Starling's routers name no entry point and no certificate, so they get these.
    asDefault: true
    http:
      tls:
        certResolver: acme

certificatesResolvers:
  acme:
    acme:
      caServer: "https://acme-v02.api.letsencrypt.org/directory"
      email: admin@example.com
      storage: /etc/traefik/acme.json # private keys and certificates; keep it across restarts
      httpChallenge:
        entryPoint: web
