# Small updates, as root. It compares the machines' files with the source, but is too small for useful figures.

scenario "update" {
  shapes   = "tree,file"
  percent  = 1
  rounds   = 1
  machines = 2
}

scenario "update" "pushed" {
  shapes   = "tree"
  percent  = 1
  rounds   = 1
  machines = 1
  push     = true
  rate     = 1000
}
