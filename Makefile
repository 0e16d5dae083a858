# The targets people use. `make help` lists them.
SHELL := /bin/bash
GO    ?= go
STORE ?= file
SEEDS ?= $(if $(filter test-sim,$@),100,2000)
# Packages, and tests per package, that run at once. Most wait for processes, disks and leases more
# than they compute, except under the race detector. With more than two cores: make test JOBS=16
JOBS ?= $(if $(filter test-long test-core test-cluster test-packages kafka-check,$@),6,4)

# With -trimpath, all checkouts share Go's build cache. Tests need no debugger information.
BUILD_GOFLAGS := $(shell $(GO) env GOFLAGS)
export GOFLAGS := $(BUILD_GOFLAGS) $(filter-out $(BUILD_GOFLAGS),-trimpath -gcflags=all=-dwarf=false)
build release: GOFLAGS := $(BUILD_GOFLAGS)

# go test starts packages in the order given, so the longest come first.
PKGS ?= ./catalog/postgres ./internal/cli ./internal/harness/cluster ./internal/harness/faultproxy ./localtier ./localtier/wal ./internal/harness/sim ./internal/kafka/topics ./settle ./internal/auditor ./internal/httpapi ./internal/kafka ./reap ./objstore/... ./...
# Only make test uses Go's test cache, and not in CI: the cache cannot see a change to an outside server.
GOTEST = "$(CURDIR)/tools/gotest" $@ -p $(JOBS) -parallel $(JOBS) $(if $(CI)$(filter-out test,$@),-count=1)

# SQLite's engine is C translated to Go. Its memory is outside the Go heap, where the race detector
# sees nothing, so it is not instrumented. Its database/sql driver is.
RACE_FLAGS = -race -gcflags='modernc.org/...=-race=false -dwarf=false' -gcflags=modernc.org/sqlite=-d=checkptr=0
# Nor are zstd's entropy coders, which took half of some packages' time. The rest of zstd, which reads
# the bytes to compress and writes the decompressed ones, is checked for races, but not for pointer arithmetic.
RACE_FLAGS += $(addprefix -gcflags=github.com/klauspost/compress/,huff0=-race=false fse=-race=false zstd=-d=checkptr=0)
# These run only without the race detector. This package and the first five tests exercise a separate,
# uninstrumented binary. The other tests are deterministic sweeps over code that TestSim and
# TestPowerCutsWithSpareFiles cover in make race.
NO_RACE_PKGS = /internal/harness/demo$$
NO_RACE_TESTS = ^Test(SIGKILL|Soak|SabotagedRun|FailOver|LostCommits|Plants|OneSeedOneRun|PowerCutAtEveryStepWithSpareFiles)$$
# By default, the detector maps new shadow memory for each large allocation, and then takes a
# page fault for every 2 KiB of it. It is much faster to clear that memory in place.
RACE_OPTIONS = atexit_sleep_ms=0 clear_shadow_mmap_threshold=134217728
RACE = GORACE='$(RACE_OPTIONS)' $(GOTEST) $(RACE_FLAGS) -skip '$(NO_RACE_TESTS)'
# CI runs the race detector on the packages that share state between requests, and the release check on all.
RACE_SHORT_PKGS = ./localtier/... ./internal/broker ./internal/chainread ./internal/kafka ./internal/kafka/groups/... ./internal/kafka/transactions \
	./internal/kafka/stored/partitions ./internal/httpapi ./internal/otlp ./internal/streams/... ./internal/mirror/... ./internal/assign \
	./internal/server/access ./internal/server/memlimit ./internal/objcache/... ./internal/base/... ./coldload ./objstore ./client .
# These take too long with the race detector. CI runs them without it, and the release check with it.
LARGE_TESTS = GroupWritePagesInAnyOrder CallersThatWaitSkipTheWindow ACLRequestsRoundTrip EveryRequestNeedsWhatItDeclares \
	OtherFormsOfRequestsFollowACLs LoginWithPassword GRPCErrors EveryRouteChargesItsBody LongLinesWithEveryByteAtEveryOffset

.PHONY: help build image release tools test test-long test-core test-cluster test-disk test-part test-postgres test-packages test-rest test-sim test-sim-long checks release-check compile race race-short
.PHONY: lint vulncheck macos-check fmt fuzz bench bench-local bench-s3 bench-kafka bench-gameday bench-outage bench-check manifests deploy-check kafka-check verifycopy-check demo sim soak soak-real e2e clean

help: ## list the targets
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build bin/strandline
	$(GO) build -trimpath -o bin/strandline ./cmd/strandline

image: ## build the container image IMAGE (default strandline), labelled with the version
	docker build -t $(or $(IMAGE),strandline) --build-arg REVISION=$$(git rev-parse HEAD) \
		$$(git describe --tags --dirty 2>/dev/null | sed 's/^/--build-arg VERSION=/') .

release: ## build the release archives in dist/ without publishing them (needs goreleaser)
	goreleaser release --snapshot --clean

tools: ## build MinIO, the only server that CI builds (slow the first time)
	@$(GO) run ./internal/harness/realstore/toolbin minio >/dev/null

test: ## the quick tests, which need only Go
	@$(GOTEST) -short $(PKGS)
	@echo 'The quick tests passed. For the long ones, real servers, the race detector and lint, run: make checks'

# Lint comes last, because it keeps every core busy once the other stages have ended.
checks: ## everything that CI runs after make test
	@tools/stages tools test-cluster test-rest -- test-sim-long test-sim lint

# The stages after + mostly wait, or use one core.
test-rest:
	@tools/stages test-core race-short test-disk + kafka-check

release-check: ## everything that CI leaves out, resuming where this commit stopped (hours; PARTS="stores kafka ...")
	@NO_RACE_PKGS='$(NO_RACE_PKGS)' tools/release-check $(PARTS) $(PART)

# Many of these packages start servers with real deadlines, so fewer run at once.
test-long: ## in full, the tests that make test skips or reduces, except those of clusters and the simulator
test-core: ## test-long for the commands, the console, the writer, the auditor, PostgreSQL and MinIO
test-core: PKGS = ./internal/cli ./catalog/postgres ./localtier/... ./coldload ./objstore/s3store ./objstore/miniostore ./internal/auditor ./settle ./reap ./orphan .
test-long test-core:
	$(GOTEST) -p $$((($(JOBS) * 2 + 1) / 3)) -long $$($(GO) list -e $(PKGS) | sed -e '\|/internal/harness/cluster$$|d' -e '\|/internal/harness/sim$$|d' -e "s|^$$($(GO) list -m)|.|")

# Each of these tests runs about ten processes with real deadlines, so they get the machine to themselves.
test-cluster: ## the long tests of whole clusters under faults
	$(GOTEST) -long ./internal/harness/cluster

test-part: ## the tests that CI leaves to PART of the release check: exhaustive, stores, collector, sweeps, kafka or upgrade
	EXHAUSTIVE=1 $(GOTEST) -p 2 -part=$(PART) $(PKGS)

test-postgres: ## the catalog's tests and the clusters that fail over, for tools/with-postgres
	$(GOTEST) ./catalog/postgres
	$(GOTEST) ./internal/harness/cluster -run '^Test(Soak|FailOver|LostCommits|MirroredRowsSurviveTheirDisk)$$' -modes=recommended

test-disk: ## the quick tests of the log and the file store on a real disk, with the plain fdatasync
	TMPDIR=$(or $(TMPDIR),/var/tmp) $(GOTEST) -short -tags nolinkname ./localtier/wal ./objstore/fsstore

test-packages: ## in full, all tests of PKGS
	$(GOTEST) $(PKGS)

# In CI, the simulator gets only the CPU time that other stages leave, so it may wait for all of them.
test-sim-long: ## the long tests of the simulator, such as its injected bugs
	$(GOTEST) -timeout=90m -long ./internal/harness/sim

test-sim: ## the simulator over SEEDS seeds (default 100) starting at FROM (default 1)
	$(GOTEST) -timeout=90m ./internal/harness/sim -run '^TestSim$$' -seeds=$(SEEDS) -from=$(or $(FROM),1)

race: ## in full and with the race detector, the tests of PKGS that run the product in-process
	$(RACE) $$($(GO) list -e $(PKGS) | grep -vE '$(NO_RACE_PKGS)')

# Fills the build cache for make test, while .ci/run installs packages.
compile:
	GOGC=400 $(GO) list -export -test ./... >/dev/null

# It computes all the time, and in CI shares the cores with other stages, so fewer packages run at once.
race-short: NO_RACE_TESTS := $(NO_RACE_TESTS)$(subst $() ,,$(LARGE_TESTS:%=|^Test%$$))
race-short: ## the quick tests of the packages that share state, with the race detector
	$(RACE) -p $$((($(JOBS) + 1) / 2)) -short $(RACE_SHORT_PKGS)

lint: ## gofumpt and golangci-lint, including vet and staticcheck, on the modules that changed since SINCE (default: the newest release)
	./tools/lint/run $(or $(SINCE),$(NEWEST))

vulncheck: ## check for known vulnerabilities with govulncheck
	@mkdir -p .cache
	$(GO) run ./internal/harness/vulncheck

macos-check: ## type-check every package and its tests for macOS
	$(GO) run -exec 'env GOOS=darwin GOARCH=arm64' ./internal/harness/typecheck ./...

fmt: ## format all Go files
	./tools/lint/run --fix

fuzz: ## every fuzz target for FUZZTIME (default 30s)
	./tools/fuzz $${FUZZTIME:-30s}

bench: ## benchmarks with allocations
	$(GO) test -run '^$$' -bench . -benchmem ./segment ./objstore/... ./catalog/... ./localtier/... ./settle ./coldload

bench-local: build ## compare the log, library and server with their peers on this disk, or in DIR (about 20 minutes; needs redis-server; FLAGS=-help)
	@mkdir -p .cache
	cd tools/bench && $(GO) run . $(if $(DIR),-dir $(abspath $(DIR))) -json $(CURDIR)/.cache/bench-local.json $(FLAGS)

bench-s3: build ## speed and cost behind S3 latency, compared with SlateDB (ROWS=name,... SCALE=0.05 JITTER=0.2 DIR=...; ROWS=streams-1m or churn for a million streams)
	-cd tools/bench/slatedb && { npm ls >/dev/null 2>&1 || npm ci --ignore-scripts --no-audit --no-fund; }   # without Node, only the SlateDB rows fail
	$(GO) run ./internal/harness/e2e/figures s3 -rows '$(ROWS)' -scale $(or $(SCALE),1) -jitter $(or $(JITTER),0) $(if $(DIR),-dir '$(DIR)')

bench-kafka: $(if $(BINARY),,build) ## Kafka's Java client against Apache Kafka and Strandline (about 45 minutes, or 4 with ROWS='basic*'; SETUPS= ROUNDS= SCALE= DURATION= RATE= BINARY= DIR=)
	$(GO) run ./internal/harness/e2e/figures kafka -rows '$(ROWS)' -setups '$(SETUPS)' -rounds $(or $(ROUNDS),3) -scale $(or $(SCALE),1) \
		-duration $(or $(DURATION),0) -rate $(or $(RATE),0) $(if $(BINARY),-binary '$(BINARY)') $(if $(DIR),-dir '$(DIR)')

GAMEDAY_FLAGS = -events '$(EVENTS)' -scale $(or $(SCALE),1) -binary '$(abspath $(BINARY))' -dir '$(abspath $(DIR))'

bench-gameday: ## what a Java application sees of failures, on Strandline and Apache Kafka (Linux; about an hour; EVENTS= SETUPS= SCALE= BINARY= DIR=)
	$(GO) test ./internal/harness/cluster -run '^$$' -bench '^BenchmarkGameDay$$' -benchtime 1x -timeout 0 -setups '$(SETUPS)' $(GAMEDAY_FLAGS)

bench-outage: ## what HTTP, OTLP and Java producers see of database outages (Linux; about 15 minutes; EVENTS= SCALE= PARTITIONS= BINARY= DIR=)
	$(GO) test ./internal/harness/cluster -run '^$$' -bench '^BenchmarkOutage$$' -benchtime 1x -timeout 0 -partitions $(or $(PARTITIONS),2000) $(GAMEDAY_FLAGS)

bench-check: ## build and test the bench module
	cd tools/bench && $(GOTEST) ./...

manifests: ## render deploy/kubernetes from the Helm chart
	tools/render-manifests deploy/kubernetes

deploy-check: ## validate alert rules, dashboard, runbook, Helm chart, Kubernetes manifests and the Compose file
	cd tools/deploycheck && $(GOTEST) ./...

kafka-check: ## run real Kafka clients against the binary (EXHAUSTIVE=1 adds three more, and Apache Kafka's broker, tools and frameworks; KAFKA_PYTHON adds two clients; KAFKA_ENTRY=all repeats the suites through an entry)
	-[ -z '$(EXHAUSTIVE)' ] || { cd tools/kafkaclients/drivers && { npm ls >/dev/null 2>&1 || npm ci --ignore-scripts --no-audit --no-fund; }; }   # without Node, the KafkaJS tests skip
	cd tools/kafkaclients && $(GOTEST) ./... $(FLAGS)

verifycopy-check: ## test the verifier of MirrorMaker's copies
	cd tools/verifycopy && $(GOTEST) ./...

demo: ## append, settle, read and delete Go's source tree, 2.8 million rows (STORE=file or minio)
	$(GO) run ./internal/harness/demo --store $(STORE)

sim: ## the simulator over SEEDS seeds (default 2000) starting at FROM (default 1), and its injected bugs
	$(GO) test -c -o .cache/sim.test ./internal/harness/sim
	cd internal/harness/sim && $(CURDIR)/.cache/sim.test -test.run '^(TestSim|TestPlants)$$' -test.timeout 0 -seeds=$(SEEDS) -from=$(or $(FROM),1)

soak: ## the simulator over random seeds, until stopped or an invariant fails
	$(GO) test -c -o .cache/sim.test ./internal/harness/sim
	cd internal/harness/sim && $(CURDIR)/.cache/sim.test -test.run '^TestSim$$' -test.timeout 0 -seeds=0 -from=0

soak-real: ## inject faults into real processes for DURATION (default 10m; see docs/internals/testing.md for MODES, PACE and SEED)
	$(GO) test ./internal/harness/cluster -run '^TestSoak$$' -v -count=1 -timeout 0 -modes $(or $(MODES),recommended) -pace $(or $(PACE),400ms) -duration $(or $(DURATION),10m) -seed $(or $(SEED),0) $(GAMEDAY_FLAGS)

e2e: ## a longer run of the end-to-end fault test on MinIO and PostgreSQL (HOLD=15s between faults)
	$(GO) test ./internal/harness/cluster -run '^TestEndToEnd$$' -v -count=1 -timeout 15m -hold $(or $(HOLD),15s) -streams 4

include tools/released.mk

clean: ## remove what was built
	rm -rf bin .cache demo
