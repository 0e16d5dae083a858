# Compatibility with releases. The Makefile includes this file.

# The commit whose API, command line and data must stay compatible.
RELEASE := de0f72b
RELEASED := .cache/released-$(RELEASE)

.PHONY: api-check released-data

api-check: $(RELEASED) ## check that the exported Go API is compatible with the release
	./tools/apidiff/run $(RELEASED)

released-data: $(RELEASED) ## regenerate cmd/strandline/testdata/released from the release (needs PostgreSQL)
	cp cmd/strandline/released_surface_test.go $(RELEASED)/cmd/strandline
	$(GO) -C $(RELEASED) test -vet=off ./cmd/strandline -run '^TestReleasedSurface$$' -write-surface="$(CURDIR)/cmd/strandline/testdata/released/surface.txt"
	$(GO) -C $(RELEASED) build -o strandline ./cmd/strandline
	NO_SKIPS=1 $(GOTEST) ./cmd/strandline -run '^TestReleased' -released-binary="$(CURDIR)/$(RELEASED)/strandline"

$(RELEASED):
	mkdir -p $@.partial
	set -o pipefail; git archive $(RELEASE) | tar -x -C $@.partial
	mv $@.partial $@
