# All sources must pass govet, staticcheck and unused. Only new ones must pass the rest: checks/lint.sh says which are new.
version: "2"
linters:
  default: none
  enable:
    - govet
    - staticcheck
    - unused
    - errcheck # errors that nobody looks at
    - bodyclose # answers that keep their connection
    - unparam # parameters and results that are never used, or always the same
    - modernize # what the language or the library has a shorter way for by now
  settings:
    staticcheck: # the defaults of the staticcheck command
      checks: [all, -QF*, -SA9003, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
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
  uniq-by-line: false # or a finding that an older file may keep would hide one that it may not
