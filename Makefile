# The everyday commands. `make help` lists them.

GO       ?= go
VERSION  ?= $(shell bash scripts/version.sh)
GOLANGCI := bin/golangci-lint
NFPM     := bin/nfpm
NOTICES  := bin/cyclonedx-gomod
# The output of `make build`, and linker flags that leave its symbols out.
BINARY      := bin/sett
STRIP_FLAGS :=
# What `make release` builds, and where it puts it.
TARGETS := linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64
IMAGES  := sett sett-etcd
DIST    := dist
# Arguments of `make bench`; see docs/reference/benchmarks.md.
BENCH      ?= -clients 1,64 -value-size 256 -duration 10s
BENCH_ETCD ?= -duration 1.5s -rounds 5 -chart docs/images/bench-etcd.svg
# Arguments of `make soak`; `make soak SOAK=-h` lists them.
SOAK ?= -duration 3m
# `make check` tests what the difference from this commit can reach. With BASE= it tests all packages.
BASE ?= $(shell git merge-base HEAD '@{upstream}' 2>/dev/null || echo HEAD)
# The tests of `make check` and `make test-long` write and sync much.
# Their files are in memory if /dev/shm has 8 GiB free and may hold programs.
CHECK_TMPDIR ?= $(shell [ "$$(df --output=avail -k /dev/shm 2>/dev/null | tail -n 1)" -gt 8388608 ] 2>/dev/null && \
	! grep -q ' /dev/shm .*noexec' /proc/mounts && echo /dev/shm || echo "$${TMPDIR:-/tmp}")
# The packages of `make race`, `make test-long` and `make lint-packages`, and the tests of the first two.
PACKAGES := ./...
RUN      := .
# The other modules that have Go files.
MODULES := scripts/conformance scripts/badger scripts/bench/etcd scripts/bench/nats
WIDTH_SINCE := 4dfecf03
# The suites of `make conformance`, and the server that they test.
CONFORMANCE        ?= ./...
CONFORMANCE_SERVER ?= $(CURDIR)/bin/etcd

.DEFAULT_GOAL := help
.PHONY: help build release release-test publish ci lint-workflows package-test cross run check lint lint-packages test test-long seeds race fault soak conformance badger mutants smoke kube-test bench bench-etcd image clean

help: ## list the commands
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## compile bin/sett, static
	CGO_ENABLED=0 GOOS=$(GOOS) GOARCH=$(GOARCH) $(GO) build -trimpath -buildvcs=false -ldflags "$(STRIP_FLAGS) -X main.version=$(VERSION)" -o $(BINARY) ./cmd/sett

release: $(NFPM) $(NOTICES) ## binaries, archives, .deb, .rpm and images, and their checksums, in dist/
	GO="$(GO)" NFPM=$(NFPM) VERSION="$(VERSION)" TARGETS="$(TARGETS)" IMAGES="$(IMAGES)" DIST="$(DIST)" bash scripts/release.sh

release-test: ## run the archives and the images in dist/; needs root and Docker
	VERSION="$(VERSION)" DIST="$(DIST)" bash scripts/release-test.sh

publish: ## sign and upload the files in dist/; the release workflow calls it
	VERSION="$(VERSION)" DIST="$(DIST)" bash scripts/publish.sh

$(NOTICES): scripts/notices/go.mod
	CGO_ENABLED=0 GOOS= GOARCH= $(GO) -C scripts/notices build -trimpath -buildvcs=false -ldflags "-s -w" -o ../../bin/ tool

$(NFPM): scripts/nfpm/go.mod
	CGO_ENABLED=0 GOOS= GOARCH= $(GO) -C scripts/nfpm build -trimpath -buildvcs=false -ldflags "-s -w" -o ../../$(NFPM) github.com/goreleaser/nfpm/v2/cmd/nfpm

package-test: ## install, run, upgrade and remove the packages in a throw-away root; needs root
	TEST_LONG=1 bash scripts/package-test.sh

.PHONY: s3-test
s3-test: build ## back up to and restore from Ceph's S3 server, which it unpacks from Debian 12's packages
	bash scripts/s3-test.sh

cross: ## compile sett and the client for macOS and Windows; nothing is run
	for target in darwin/arm64 darwin/amd64 windows/amd64; do \
		CGO_ENABLED=0 GOOS=$${target%/*} GOARCH=$${target#*/} $(GO) build -trimpath -buildvcs=false -ldflags "-s -w" -o bin/cross/$$target/ ./cmd/sett || exit 1; \
	done

run: ## a cluster of three nodes on this machine; Ctrl-C ends it
	$(GO) run ./cmd/sett dev

check: lint-width ## what must hold before a commit, for the packages that the change can reach
	@test -z "$$(gofmt -l $$(git ls-files -co --exclude-standard '*.go'))" || { gofmt -d $$(git ls-files -co --exclude-standard '*.go'); exit 1; }
	$(GO) mod tidy -diff
	GO="$(GO)" MODULES="$(MODULES)" TMPDIR="$(CHECK_TMPDIR)" bash scripts/check.sh "$(BASE)"

ci: ## all checks before a merge
	bash .ci/run

.PHONY: ci-full lint-modules race-build
ci-full: ## all steps of CI at their full size, as every night
	bash .ci/run --full

# Only lines that have changed since WIDTH_SINCE are measured. This linter loads no types, so it takes seconds.
.PHONY: lint-width
lint-width: $(GOLANGCI)
	@git cat-file -e $(WIDTH_SINCE) 2>/dev/null || \
		{ echo "!!! SKIPPED: the width of new lines, because the commit $(WIDTH_SINCE) is missing"; exit; }; \
	status=0; for module in . $(MODULES); do \
		(cd $$module && "$(CURDIR)/$(GOLANGCI)" run --enable-only lll --new-from-rev $(WIDTH_SINCE)) || status=1; \
	done; exit $$status

lint-workflows: ## actionlint on the workflows for GitHub
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

lint: lint-packages lint-modules lint-width ## golangci-lint on all modules, with go vet and staticcheck

# The suites are linted with the flags of `make conformance`, so that Kubernetes is compiled only once.
lint-modules: $(GOLANGCI)
	status=0; for module in $(MODULES); do \
		(cd $$module && CGO_ENABLED=0 GOFLAGS="$(GOFLAGS) -trimpath" "$(CURDIR)/$(GOLANGCI)" run) || status=1; \
	done; exit $$status

lint-packages: $(GOLANGCI)
	$(GOLANGCI) run $(PACKAGES)

# The tools have a module of their own, so that they add nothing to Sett's.
$(GOLANGCI): scripts/tools/go.mod
	$(GO) -C scripts/tools build -ldflags "-s -w" -o ../../$(GOLANGCI) \
		github.com/golangci/golangci-lint/v2/cmd/golangci-lint

test: ## the quick tests of every package, as a newcomer runs them
	$(GO) test ./...

# The tests of whole clusters have timers, and one such package fills two cores, so those run one at a time. faulttest
# limits the memory of nodes, so its files must be on a disk. FAULT_SIZES is more environment for it.
CLUSTERS := -e /compat$$ -e /etcdapi$$ -e /takeover$$ -e /guides$$ -e /testcluster$$
test-long: ## all tests at their full size; some need root
	packages=$$($(GO) list $(PACKAGES)) || exit; status=0; \
	pick() { echo "$$packages" | grep "$$@"; }; \
	run() { [ $$# -eq 1 ] || TEST_LONG=1 $(GO) test -count=1 -timeout 30m -run '$(RUN)' "$$@"; }; \
	(export TEST_LONG=1 $(FAULT_SIZES); run -p=1 $$(pick /faulttest)) || status=1; \
	export TMPDIR="$(CHECK_TMPDIR)"; \
	run -p=1 $$(pick $(CLUSTERS)) || status=1; \
	run -p=2 $$(pick -v $(CLUSTERS) -e /faulttest) || status=1; \
	exit $$status

seeds: ## every seeded test with 100 seeds, a slow one with ten; SEEDS=N changes the number
	TMPDIR="$(CHECK_TMPDIR)" bash scripts/seeds.sh

# The real processes of faulttest are built without the detector. The package that takes longest starts first, so that the
# others run beside it. By default the detector sleeps for a second when a process exits, and some tests start dozens.
# Its checks of unsafe pointers find no races, and add a quarter to the CPU time of Badger's tests.
RACE_FLAGS := -race -gcflags=all=-d=checkptr=0
race race-build: export CGO_ENABLED = 1
race: export GORACE ?= atexit_sleep_ms=0
race: ## the quick tests under the race detector
	packages=$$($(GO) list -race $(PACKAGES)) || exit; \
	packages=$$(echo "$$packages" | grep /testcluster; echo "$$packages" | grep -v -e /testcluster -e /faulttest); \
	[ -z "$$packages" ] || $(GO) test $(RACE_FLAGS) -vet=off -timeout 20m -run '$(RUN)' $$packages

# Compiles for `make race`, and runs nothing.
race-build:
	$(GO) list $(RACE_FLAGS) -export -test $(PACKAGES) >/dev/null

fault: ## kill -9 on real processes, fifty times
	TEST_LONG=1 SETT_FAULT_KILLS=50 $(GO) test -count=1 -v -timeout 15m ./test/faulttest

# The overlay lets the soak test shift the wall clock of its own build of sett.
soak: ## random faults on real processes under load; most kinds need root
	$(MAKE) build BINARY=bin/sett-soak GOFLAGS="$(GOFLAGS) -overlay=scripts/soak/testdata/overlay.json"
	$(GO) build -o bin/soak ./scripts/soak
	CGO_ENABLED=0 $(GO) -C scripts/conformance build -trimpath -ldflags "-s -w" -o ../../bin/robustness ./robustness
	bin/soak $(SOAK)

# The suites mostly wait, so many of their tests run at a time.
conformance: export TEST_LONG ?= 1
conformance: build ## the etcd API against etcd itself, the tests of etcd and Kubernetes, kube-apiserver, kubeadm and Patroni
	ln -sf sett bin/etcd
	CONFORMANCE_SERVER=$(CONFORMANCE_SERVER) CGO_ENABLED=0 GOFLAGS="$(GOFLAGS) -trimpath" $(GO) -C scripts/conformance test -tags e2e -vet=off -ldflags "-s -w" -count=1 -p 2 -parallel 4 -timeout 60m $(CONFORMANCE)

badger: export TEST_LONG ?= 1
badger: build ## a million keys from Badger's own programs into a cluster, and back
	CGO_ENABLED=0 GOFLAGS="$(GOFLAGS) -trimpath" $(GO) -C scripts/badger test -count=1 -v -timeout 30m .

mutants: ## break the code on purpose; the tests must notice
	bash scripts/mutants.sh

smoke: ## the cluster in containers, through a bad day
	bash scripts/compose-smoke.sh

kube-test: ## kubeadm and the Helm chart on three hosts with real kubelets; needs root
	bash scripts/kube-test/run.sh $(KUBE_TEST)

bench: build ## throughput and latency of three real processes
	$(GO) run ./scripts/bench $(BENCH)

# etcd and NATS come from modules of their own, so that they add nothing to Sett's.
bench-etcd: ## a plain build of Sett in turn with etcd: the table of ratios, and the chart
	$(GO) build -o bin/plain/sett ./cmd/sett
	$(GO) -C scripts/bench/etcd build -o ../../../bin/bench-etcd .
	$(GO) -C scripts/bench/nats build -o ../../../bin/bench-nats .
	$(GO) -C scripts/conformance build -o ../../bin/bench-etcdutl go.etcd.io/etcd/etcdutl/v3
	$(GO) run ./scripts/bench -sett bin/plain/sett -etcd bin/bench-etcd -etcdutl bin/bench-etcdutl \
		-nats bin/bench-nats $(BENCH_ETCD)

image: build ## the container image, from bin/sett
	docker build --target prebuilt --tag sett:$(VERSION) --tag sett:dev .

clean: ## remove what was built
	rm -rf bin dist
