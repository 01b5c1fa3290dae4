# Requests and responses through the proxy, also while the app's check fails. The body of a response is the request
# as the app received it.
start_cluster 0
quietly app apply apps/proxied.hcl
artifact=$(push proxied one)
succeeds deploy deploy proxied --artifact "$artifact"

head='HTTP/1.1\r\nHost: shop.example\r\nConnection: close\r\n'
exchange get 8080 "GET /?a=1&b=%20 ${head}x-request-CASE: 1\r\nX_Underscore: 2\r\nCookie: a=1\r\nCookie: b=2\r\n\r\n"
grep -io '^x-re[a-z]*-case' observations/get.http | save header-names.txt
exchange head 8080 "HEAD / $head\r\n"
exchange path 8080 "GET //a/../b%2Fc|d $head\r\n"
exchange forwarded 8080 "GET / ${head}X-Forwarded-For: 192.0.2.1\r\nX-Forwarded-Proto: https\r\n\r\n"
exchange hop-by-hop 8080 "GET / ${head}Keep-Alive: timeout=5\r\nTE: gzip\r\nPragma: no-cache\r\n\r\n"
exchange post 8080 "POST / ${head}Content-Length: 5\r\n\r\nbody\n"
exchange post-chunked 8080 "POST / ${head}Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n"
exchange http-1.0 8080 'GET / HTTP/1.0\r\nHost: shop.example\r\n\r\n'
exchange upgrade 8080 'GET /upgrade HTTP/1.1\r\nHost: shop.example\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n'
for path in chunked redirect error; do
  exchange "$path" 8080 "GET /$path $head\r\n"
done

# The agent tells the proxy after two results at most. Checks do not overlap, so it has done that when the third arrives.
last_checks() {
  [ "$(tail -n 3 shared/checks | grep -c "$1")" = 3 ]
}

touch shared/unhealthy
await last_checks failed
await answers /v1/apps/proxied/endpoints '"ailing"'
await answers /v1/ailments '"proxied"'
shows unhealthy-endpoints app endpoints proxied
await field /v1/status/apps '.apps[0].census.converged != true'
observe unhealthy-status starling status
exchange unhealthy 8080 "GET / $head\r\n"
awk 'NR == 1 { print $2 }' observations/unhealthy.http | save unhealthy.status

rm shared/unhealthy
await last_checks passed
await healthy proxied
exchange recovered 8080 "GET / $head\r\n"

# These come last, because `status` reports the proxy's own errors after a varying delay.
exchange no-response 8080 "GET /no-response $head\r\n"
exchange invalid-length 8080 "POST / ${head}Content-Length: many\r\n\r\n"
