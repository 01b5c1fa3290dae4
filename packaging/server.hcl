# A server: copy this to /etc/starling/agent.hcl. All fields: /usr/share/doc/starling/agent-file.md.

# Both as in its certificate. Without a name it has the host's.
region = "us-east"
# name = "s1"

data_dir = "/var/lib/starling"

# Where it listens, and where others reach it.
bind      = "0.0.0.0"
advertise = "10.0.0.2"

# Some servers of the region.
join = ["10.0.0.2:7472", "10.0.0.3:7472", "10.0.0.4:7472"]

# Some servers of every other region.
# regions = { "eu-west" = ["10.1.0.2:7471"], "ap-south" = ["10.2.0.2:7471"] }

server {
  enabled = true

  # So many begin the region together: 3 or 5, 1 for a trial. 0 for one that is added later.
  bootstrap_expect = 3

  # The lifetime of tokens that are created without --ttl.
  default_token_ttl = "90d"
}

# From `starling tls cert create`. Names of files start at this file's folder.
tls {
  ca   = "ca.pem"
  cert = "node.pem"
  key  = "node-key.pem"

  # For the HTTP API and the page.
  http_cert = "http.pem"
  http_key  = "http-key.pem"

  # From `starling tls ca enrol`: it signs the machines that enrol.
  enrol_cert = "enrol.pem"
  enrol_key  = "enrol-key.pem"

  # From `starling tls ca renewal`: it renews the certificates of servers, caches and workers.
  renew_cert = "renew.pem"
  renew_key  = "renew-key.pem"
}

# The same in the whole region.
gossip {
  key_file = "gossip.key"
}
