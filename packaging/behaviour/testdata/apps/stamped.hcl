# Its build uses git, but no tags. Every build has another output.
app "stamped" {
  source { git = "git://127.0.0.1/repository" }
  build {
    command = ["sh", "-c", "set -e; mkdir out; git rev-parse HEAD >out/commit; git log -1 >out/log; date +%s%N >out/built"]
    output  = "out"
  }
  deploy {}
}
