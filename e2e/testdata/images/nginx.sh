cat >/tmp/nginx.conf <<END
daemon off; user www-data; pid /run/nginx.pid; error_log /dev/stderr;
events {}
http { access_log off; server { listen $PORT; root /app; } }
END
exec nginx -c /tmp/nginx.conf
