# Builds of the demo's app on a worker that never saw it, beside one that did. From the repository's root; about two minutes.

repeat = 1

scenario "build" "the program alone" {
}

scenario "build" "with the demo's data" {
  bytes = 50331648
}
