# What one script that asks without a pause costs the other callers, with rate limits and without. About a minute.

repeat = 1

scenario "runaway" "ten times the usual load" {
  load = 10
}
