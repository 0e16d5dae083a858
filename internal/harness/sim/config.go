package sim

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/internal/streams/reflimit"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Config of a run. Default fills it for a seed; everything that happens follows from it.
type Config struct {
	Seed uint64
	// Steps and Span end the faulty part of a run: so many steps, or so much virtual time.
	Steps int
	Span  time.Duration
	// Events are how many crashes, stalls, outages, operator's acts and clock steps come in it.
	Events int
	// Trims are events that give rows of a stream up, on top of those.
	Trims int
	// Reshards are additional topology changes.
	Reshards int
	// Losses are events that lose objects or copies of them, or claim it, likewise.
	Losses int
	// Rollback: the catalog loses its last commits.
	Rollback bool
	// Drop: the catalog is destroyed, or rebuilt while it is in use.
	Drop bool
	// failoverAt names the operation whose commit the rollback loses, failoverSteps later.
	// If it is empty, both are drawn from the seed.
	failoverAt    string
	failoverSteps int
	maintenance   maintenanceLoad
	// window is zero, except for WithSmallWindow.
	window producerwindow.Limits
	// strict marks the recommended configuration; see Recommended.
	strict bool
	// lossless means that the operator has declared failovers lossless. With Rollback, that is false.
	lossless bool

	Writers, Auditors, Readers, Followers int
	Shards                                uint32
	Buckets                               int // of the class's set

	ReadGrace, OrphanGrace, Lease time.Duration
	SegmentAge                    time.Duration
	// Pace is the longest pause of a client between two appends.
	Pace time.Duration
	// PartSize makes slots of a few KiB multipart uploads.
	PartSize int64
	Rates    Rates

	// script replaces the random processes and events, unless it is nil.
	script func(*script)
	// endsWithScript skips the usual end of a run, so the script may destroy the deployment.
	endsWithScript bool
	// auto: writers share the shards among themselves.
	auto     bool
	incident incident // nil: none
	slow     slowness
	// outageOnly begins the one fault of a run of Outage.
	outageOnly func(*Sim)
	embedded   bool // see WithEmbeddedCatalog
	// brokers: writers serve HTTP to clients and to each other.
	brokers bool
	probes  bool // see WithProbes
	// topics: writers serve topics and a group.
	topics  bool
	load    topicLoad
	clean   cleanLoad
	txns    transactionLoad
	imports importLoad
	backups backupLoad
	// deletes: their clients are deleteCallers.
	deletes bool
	// prefixCursor replaces them with the members of a prefix cursor (WithPrefixCursor).
	prefixCursor bool
	idles        bool // see WithIdleExpiry
	erases       bool // see WithErasures
	forgets      bool // GCMaxAge is short in every seed
	// finishes is how often a stream is deleted and then left alone, so that it can be forgotten.
	finishes int
	// takerDelay widens the windows before and after a taker's claim.
	takerDelay time.Duration
	auditPause time.Duration // added to the pause between an auditor's passes
	localOnly  bool          // appends to streams never wait for the bucket
	extraDrain time.Duration // added to a reshard's drain
	// extraStreams raises the number of streams that seals a segment.
	extraStreams int
	// mirror: mirroring is enabled. mirrorMax replaces the writers' default limit.
	mirror    bool
	mirrorMax int64
	// calm: nothing goes wrong, and what it costs is counted.
	calm bool
	// gracesUnset leaves the catalog without graces, as a deployment with no flags has it.
	gracesUnset bool
	// sharedWindow replaces the writers' default.
	sharedWindow time.Duration
	// refLimits and batchMax are zero, except for WithFewRefs.
	refLimits reflimit.Limits
	batchMax  int64

	// Hooks plant faults, which the run has to notice.
	Hooks Hooks
	// Trace gets every step as it happens; nil: only a failure shows the last ones.
	Trace io.Writer
	// Log gets what the processes log; nil: nothing.
	Log *slog.Logger
}

// Hooks stand between a process and what it works on; each may be nil. name is the
// process's role: "w1", "a1", "r1", "op", or "end" for those that run after the faults.
//
// What a hook changes is planted: the scheduler's faults and the rules' checks stand on the
// other side of it, where the real bucket, catalog and disk are. So a Store hook that
// swallows a delete, a Disk hook whose Sync does not sync, and a Catalog hook that answers
// for the catalog each are a bug of the process.
type Hooks struct {
	// Store wraps the bucket's driver below the process's objstore.Store and below its steps.
	Store func(name string, d objstore.Driver) objstore.Driver
	// Requests wraps the process's driver above its steps, below objstore.Store: what it
	// makes of an answer, an injected fault's too, is what the process believes.
	Requests func(name string, d objstore.Driver) objstore.Driver
	// Catalog wraps the catalog below the process's steps.
	Catalog func(name string, c catalog.Catalog) catalog.Catalog
	// Above wraps the process's catalog above its steps: what it does not pass on never
	// becomes one.
	Above func(name string, c catalog.Catalog) catalog.Catalog
	// Disk wraps a writer's file system, below its steps.
	Disk func(name string, fs wal.FS) wal.FS
	// Reshard runs in place of r.Run.
	Reshard func(ctx context.Context, r *node.Reshard, c node.Change) error
	// Backlog changes which closed chains a consumer of c reads.
	Backlog func(p *broker.BacklogPlan, c segment.Chain)
	// Broker changes what a writer's broker is built on.
	Broker func(*broker.Parts, *httpapi.Remote)
	// Writer wraps the writer below a broker.
	Writer func(broker.Writer) broker.Writer
	// Fetched changes the result of a fetch.
	Fetched func(*topics.Fetched)
	// Key changes the key by which the product knows a record.
	Key func([]byte) []byte
	// Match changes the matcher of an erasure.
	Match func(erasesearch.Match) erasesearch.Match
	// Beat changes a heartbeat of the consumer protocol.
	Beat func(*membership.Beat)
	// NoConnectionAge gives each request of a transactional producer a new connection when it arrives.
	NoConnectionAge bool
	// NoGeneration leaves the member out of the offsets that a transaction sends.
	NoGeneration bool
	// UnlimitedIn names a function that overlooks the limits of tokens.
	UnlimitedIn string
	// SameTimelineIn names a function to which every failover looks like a restart.
	SameTimelineIn string
	// NewTimeline makes every restart look like a failover.
	NewTimeline bool
	// Undeclared keeps the operator's declaration that failovers are lossless from being stored.
	Undeclared bool
	// UnconfirmedReads shows processes the commits that the standby lacks.
	UnconfirmedReads bool
	// NoJournal leaves changes out of the recovery journal.
	NoJournal bool
	// NoRoundLimit lets the listings of a backup take any time.
	NoRoundLimit bool
	// Rebuilt wraps the catalog that a rebuild fills.
	Rebuilt func(catalog.Catalog) catalog.Catalog
	// Index changes the temporary catalog of a read that uses only the buckets.
	Index func(context.Context, catalog.StateStore) error
	// Skip names guards that the catalog does not ask.
	Skip map[memory.Guard]bool
}

func (h *Hooks) store(name string, d objstore.Driver) objstore.Driver {
	if h.Store == nil {
		return d
	}
	return h.Store(name, d)
}

func (h *Hooks) requests(name string, d objstore.Driver) objstore.Driver {
	if h.Requests == nil {
		return d
	}
	return h.Requests(name, d)
}

func (h *Hooks) catalog(name string, c catalog.Catalog) catalog.Catalog {
	if h.Catalog == nil {
		return c
	}
	return h.Catalog(name, c)
}

func (h *Hooks) above(name string, c catalog.Catalog) catalog.Catalog {
	if h.Above == nil {
		return c
	}
	return h.Above(name, c)
}

func (h *Hooks) writer(w broker.Writer) broker.Writer {
	if h.Writer == nil {
		return w
	}
	return h.Writer(w)
}

func (h *Hooks) match(m erasesearch.Match) erasesearch.Match {
	if h.Match == nil {
		return m
	}
	return h.Match(m)
}

func (h *Hooks) rebuilt(c catalog.Catalog) catalog.Catalog {
	if h.Rebuilt == nil {
		return c
	}
	return h.Rebuilt(c)
}

func (h *Hooks) disk(name string, fs wal.FS) wal.FS {
	if h.Disk == nil {
		return fs
	}
	return h.Disk(name, fs)
}

// Default is the run of a seed: small, and nasty.
func Default(seed uint64) Config {
	return Config{
		Seed: seed, Steps: 3000, Span: 6 * time.Minute, Events: 24,
		Writers: 2, Auditors: 2, Readers: 1, Followers: 1, Shards: 1 + uint32(seed%2), Buckets: 1 + int(seed%3/2), Rollback: seed%7 == 3, Drop: seed%7 == 6,
		ReadGrace: 20 * time.Second, OrphanGrace: time.Minute, Lease: 15 * time.Second,
		SegmentAge: 2 * time.Second, Pace: 4 * time.Second, PartSize: 2 << 10,
		Rates: DefaultRates().scaled(seed),
	}
}

// WithGracesUnset returns the run with no grace in the catalog: deletes wait for the default
// graces, and readers can rely only on the minimum.
func (c Config) WithGracesUnset() Config {
	c.gracesUnset, c.ReadGrace, c.OrphanGrace = true, catalog.DefaultReadGrace, catalog.DefaultOrphanGrace
	return c
}

// WithFewRefs returns the run with limits at which a few streams count as many: shards are compacted by
// their refs, packs outgrow a batch, and writers slow down when the auditors fall behind.
func (c Config) WithFewRefs() Config {
	c.refLimits, c.batchMax = reflimit.Limits{Refs: 3, Slots: 2, Streams: 2, Fan: 2}, 2<<10
	return c
}

// WithShortWindow returns the run with the window of a directory bucket, with which an upload
// starts before its segment is durable.
func (c Config) WithShortWindow() Config {
	c.sharedWindow = time.Millisecond
	return c
}
