# A build whose output has several kinds of files.
set -e
sh report.sh build
mkdir -p out/empty
cp report.sh report-once.sh out
install -m 755 /dev/null out/executable
install -m 600 /dev/null out/private
ln -s executable out/link
