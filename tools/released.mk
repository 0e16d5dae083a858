# Compatibility with releases. The Makefile includes this file.

# The releases, oldest first. The data of each must open, and the documented interfaces of the newest
# must work. The tests read this line too. To add a release, append its commit and run make released-data.
RELEASES := de0f72b 59c419ed dacf8774 3d20cae4 2cb14fbf bb9627a6 657e8124

NEWEST := $(lastword $(RELEASES))

.PHONY: api-check released-data released-surface

api-check: ## check that the documented Go API is compatible with the newest release
	./tools/apidiff/run $(NEWEST)

released-data: released-surface ## record the newest release's interface and data sets (needs PostgreSQL)
	binary=$$(tools/released binary $(NEWEST)) && NO_SKIPS=1 $(GOTEST) ./internal/cli -run '^TestReleased' -released-binary="$$binary"

# The release's own copy of the test lists its interface.
released-surface:
	source=$$(tools/released source $(NEWEST)) && $(GO) -C "$$source" test -vet=off \
		./internal/cli -run '^TestReleasedSurface$$' -write-surface="$(CURDIR)/internal/cli/testdata/released/surface.txt"
