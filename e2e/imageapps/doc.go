// Package imageapps tests images that behave like the official ones of nginx, httpd, PostgreSQL, Redis, php-fpm, Node
// and Python. Each is deployed to `starling dev`, and then updated, restarted, killed and rolled back under load.
//
// It has only tests, which need root.
//
//   - apps_test.go: the flags, the apps and their app files. testdata/NAME: the files in each image's /app.
//   - unpack.sh: Debian's packages. images_test.go: the images that are made of them.
//   - steps_test.go: the steps and what is asserted. cluster_test.go: `starling dev`.
//   - clients_test.go: the protocols. load_test.go: the clients' loop and records.
package imageapps
