# 150 real agents through every step. It fails on wrong files, counts that stay wrong, and false failures.

scenario "cell" {
  machines = 150
  steps    = ["all"]
}
