package packaging

// unusualShell runs its arguments in German, with a strict umask, a PATH without sbin, and a proxy that refuses connections.
const unusualShell = `cp -rT /usr/lib/locale/C.utf8 /usr/lib/locale/de_DE.utf8
umask 077
export LC_ALL=de_DE.UTF-8 LANGUAGE=de PATH=/usr/bin
export {HTTP,HTTPS,ALL}_PROXY=http://127.0.0.1:9 {http,https,all}_proxy=http://127.0.0.1:9
exec "$@"`

// inUnusualShell returns a prefix that runs a command in unusualShell.
func (h *host) inUnusualShell() string {
	const prefix = "bash -e /root/unusual-shell "
	h.write("/root/unusual-shell", unusualShell)
	h.says(prefix+"ls --help", "Aufruf:")
	return prefix
}
