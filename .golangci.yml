version: "2"
run:
  build-tags: [flink]
  allow-serial-runners: true # another checkout's is waited for
linters:
  default: none
  enable:
    - errcheck
    - govet
    - staticcheck
    - ineffassign
    - unused
    - errorlint
    - bodyclose
    - nilerr
    - misspell
    - unconvert
    - copyloopvar
  settings:
    staticcheck:
      checks:
        - all
        # golangci-lint's own defaults: package comments and names have rules of ours.
        - -ST1000
        - -ST1003
        - -ST1016
        - -ST1020
        - -ST1021
        - -ST1022
        - -QF1008 # row.Chain.String() says what row.String() hides
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
issues:
  # Tests written before the release do not check every error. tools/lint/run also checks older code.
  new-from-rev: de0f72b
  # All of them: the tool's own bounds hide the fourth of a kind until three are mended.
  max-issues-per-linter: 0
  max-same-issues: 0
