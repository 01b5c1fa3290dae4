#!/bin/sh
# After an installation or an upgrade, by dpkg or rpm. It starts nothing that did not run.
set -e
systemd-sysusers starling.conf
[ -d /run/systemd/system ] || exit 0 # an image is being made

# From all files, so that the host's own values count.
/lib/systemd/systemd-sysctl --prefix=net.core.rmem_max --prefix=net.core.wmem_max ||
	echo "starling: the socket buffers stay as they are; in a container, set those of /usr/lib/sysctl.d/50-starling.conf on its host" >&2
/usr/bin/starling cluster refresh-units || echo "starling: the units in /etc/systemd/system stay as they are" >&2
systemctl daemon-reload
for unit in starling.service starling-machine.service; do
	case $(systemctl show --property=ExecStart "$unit") in
	*"path=/usr/bin/starling "*)
		if command -v deb-systemd-invoke >/dev/null; then # it obeys policy-rc.d
			deb-systemd-invoke try-restart "$unit"
		else
			systemctl try-restart "$unit"
		fi
		;;
	*path=*) echo "starling: $unit runs another program than /usr/bin/starling, and is left alone: see /usr/share/doc/starling/install.md" >&2 ;;
	esac
done
