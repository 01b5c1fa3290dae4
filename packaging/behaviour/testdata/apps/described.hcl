# Its build reads tags. Every build has another output.
app "described" {
  source { git = "git://127.0.0.1/repository" }
  build {
    command = ["sh", "-c", "set -e; mkdir out; git describe --always >out/version; date +%s%N >out/built"]
    output  = "out"
  }
  deploy {}
}
