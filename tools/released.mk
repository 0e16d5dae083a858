# Compatibility with releases. The Makefile includes this file.

# The commits whose API, command line and data must stay compatible, oldest first. The tests read
# this line too. To add a release, append its commit and run make released-data.
RELEASES := de0f72b 59c419ed dacf8774 3d20cae4 2cb14fbf bb9627a6

NEWEST := $(lastword $(RELEASES))
NEWEST_DATA := $(CURDIR)/internal/cli/testdata/released/$(NEWEST)

.PHONY: api-check released-data released-surface

api-check: ## check that the exported Go API is compatible with every release
	./tools/apidiff/run $(RELEASES)

released-data: released-surface ## record the newest release's interface and data sets (needs PostgreSQL)
	binary=$$(tools/released binary $(NEWEST)) && NO_SKIPS=1 $(GOTEST) ./internal/cli -run '^TestReleased' -released-binary="$$binary"

# The release's own copy of the test lists its interface.
released-surface:
	mkdir -p "$(NEWEST_DATA)"
	source=$$(tools/released source $(NEWEST)) && $(GO) -C "$$source" test -vet=off \
		./internal/cli -run '^TestReleasedSurface$$' -write-surface="$(NEWEST_DATA)/surface.txt"
