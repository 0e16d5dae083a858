version: 2
project_name: strandline

builds:
  - main: ./cmd/strandline
    env: [CGO_ENABLED=0]
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    flags: [-trimpath, -buildvcs=true]
    # Go stamps the version from the tag.
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - id: verifycopy
    binary: verifycopy
    dir: tools/verifycopy
    env: [CGO_ENABLED=0]
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    flags: [-trimpath]
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"

archives:
  - formats: [tar.gz]
    name_template: "{{ .ProjectName }}_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    files: [LICENSE, README.md, CHANGELOG.md, docs, deploy]

checksum:
  name_template: checksums.txt

changelog:
  disable: true # CHANGELOG.md has the upgrade notes

release:
  github: {owner: strandline, name: strandline}
  draft: true
