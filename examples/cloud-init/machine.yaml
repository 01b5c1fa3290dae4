#cloud-config
# Joins a Debian or Ubuntu host as a machine: see "Autoscaling" in docs/machines.md. Replace TOKEN, the package's URL and SHA256.
packages: [curl]
write_files:
  - path: /run/starling-token
    permissions: "0600"
    content: TOKEN
runcmd:
  - |
    set -eu
    trap 'rm -f /run/starling-token /root/starling.deb' EXIT
    curl -fsSL --retry 5 -o /root/starling.deb https://files.example/starling.deb
    echo 'SHA256  /root/starling.deb' | sha256sum --check
    apt-get install -y -o DPkg::Lock::Timeout=300 /root/starling.deb
    starling cluster join - </run/starling-token
