# The variables and files that a container, its check and its hooks see.
start_cluster 1

mkdir -p layer/{bin,app} image
cp programs/report*.sh layer/app
cp /bin/busybox layer/bin
chroot layer /bin/busybox --install -s /bin
tar -c -f image/layer.tar -C layer --sort=name --mtime=@0 .
read -r digest _ < <(sha256sum image/layer.tar)
jq -n --arg layer "sha256:$digest" --arg machine "$(uname -m)" '{
  os: "linux",
  architecture: {x86_64: "amd64", aarch64: "arm64"}[$machine],
  rootfs: {type: "layers", diff_ids: [$layer]},
  config: {
    WorkingDir: "/app",
    Env: ["PATH=/bin", "IMAGE_SETTING=1"],
    Cmd: ["sh", "-c", "sh report-once.sh app && exec sleep 3600"]
  }
}' >image/config.json
jq -n '[{Config: "config.json", Layers: ["layer.tar"]}]' >image/manifest.json
tar -c -f image.tar -C image manifest.json config.json layer.tar

quietly app apply apps/image.hcl
artifact=$(SOURCE_DATE_EPOCH=1577836800 starling artifact push image.tar --app image --quiet)
id=$(starling deploy image --artifact "$artifact" --json 2>>commands.log | jq -er .id)

starling logs "$id" >worker.log
section worker-hook worker.log
for name in app check machine-hook; do
  await test -e "$APPS/image/data/$name.report"
  section "$name" "$APPS/image/data/$name.report"
done
modes data "$APPS/image/data"
