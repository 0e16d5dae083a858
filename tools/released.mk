# Compatibility with releases. The Makefile includes this file.

# The commits whose API, command line and data must stay compatible, oldest first. The tests read
# this line too. To add a release, append its commit and run make released-data.
RELEASES := de0f72b 59c419ed dacf8774

NEWEST := $(lastword $(RELEASES))
NEWEST_DATA := $(CURDIR)/cmd/strandline/testdata/released/$(NEWEST)
SURFACE_TEST := cmd/strandline/released_surface_test.go
# Adapts the surface test to a release whose packages are directly under internal/.
SURFACE_EDIT_dacf8774 := s|internal/protocol/|internal/|; s|"internal/harness"|$(foreach dir,auditbench/both audittest browsertest \
	catalogbench/both child cluster crashpoints demo e2e gotest logtest pgserver powercut realstore rules sim tiertest tlsfiles/tlstest vulncheck,"internal/$(dir)",)|

.PHONY: api-check released-data released-surface

api-check: ## check that the exported Go API is compatible with every release
	./tools/apidiff/run $(RELEASES)

released-data: released-surface ## record the newest release's interface and data sets (needs PostgreSQL)
	binary=$$(tools/released binary $(NEWEST)) && NO_SKIPS=1 $(GOTEST) ./cmd/strandline -run '^TestReleased' -released-binary="$$binary"

# The overlay runs today's test in the released source, without changing the cached copy.
released-surface:
	mkdir -p "$(NEWEST_DATA)" .cache
	sed '$(SURFACE_EDIT_$(NEWEST))' $(SURFACE_TEST) >.cache/surface.overlay
	echo '{"Replace": {"$(SURFACE_TEST)": "$(CURDIR)/.cache/surface.overlay"}}' >.cache/surface.json
	source=$$(tools/released source $(NEWEST)) && $(GO) -C "$$source" test -vet=off -overlay "$(CURDIR)/.cache/surface.json" \
		./cmd/strandline -run '^TestReleasedSurface$$' -write-surface="$(NEWEST_DATA)/surface.txt"
