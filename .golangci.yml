# What new sources must pass beside vet and staticcheck; packaging/lint-new.sh says which are new.
version: "2"
run:
  build-tags: [hashicorpmetrics]
linters:
  default: none
  enable:
    - errcheck # errors that nobody looks at
    - bodyclose # answers that keep their connection
    - unparam # parameters and results that are never used, or always the same
    - modernize # what the language or the library has a shorter way for by now
  exclusions:
    presets: [std-error-handling] # errors of Close and Print seldom tell anything new
    rules:
      - path: ^server/httpapi/.*_test\.go$ # what asks there has read and closed the answer
        linters: [bodyclose]
formatters:
  enable:
    - gci # imports in one order
  settings:
    gci:
      sections: [standard, default, localmodule]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
