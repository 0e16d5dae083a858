# Compatibility with releases. The Makefile includes this file.

# The commits whose API, command line and data must stay compatible, oldest first. The tests read
# this line too. To add a release, append its commit and run make released-data.
RELEASES := de0f72b 59c419ed

RELEASED_SOURCES := $(RELEASES:%=.cache/released-%)
NEWEST_SOURCE := $(lastword $(RELEASED_SOURCES))
NEWEST_DATA := $(CURDIR)/cmd/strandline/testdata/released/$(lastword $(RELEASES))

.PHONY: api-check released-data

api-check: $(RELEASED_SOURCES) ## check that the exported Go API is compatible with every release
	./tools/apidiff/run $^

released-data: $(NEWEST_SOURCE) ## record the newest release's interface and data sets (needs PostgreSQL)
	mkdir -p "$(NEWEST_DATA)"
	cp cmd/strandline/released_surface_test.go $</cmd/strandline
	$(GO) -C $< test -vet=off ./cmd/strandline -run '^TestReleasedSurface$$' -write-surface="$(NEWEST_DATA)/surface.txt"
	$(GO) -C $< build -o strandline ./cmd/strandline
	NO_SKIPS=1 $(GOTEST) ./cmd/strandline -run '^TestReleased' -released-binary="$(CURDIR)/$</strandline"

$(RELEASED_SOURCES): .cache/released-%:
	mkdir -p $@.partial
	set -o pipefail; git archive $* | tar -x -C $@.partial
	mv $@.partial $@
