package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/server/isolation"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// Role is what a process does in the deployment.
type Role int

// The roles.
const (
	// RoleReader serves reads and changes nothing.
	RoleReader Role = iota
	// RoleWriter owns shards; see Broker.Serve.
	RoleWriter
	// RoleCommand is a short-lived process that changes the catalog itself and owns no shard.
	RoleCommand
	// RoleAuditor serves no rows.
	RoleAuditor
)

// DefaultFollowPoll is the default of Options.FollowPoll.
const DefaultFollowPoll = time.Second

// Options configure a Broker. The zero value serves every caller and forwards nothing.
type Options struct {
	Logger *slog.Logger
	// Tokens authorises callers. Without it, every caller has every scope.
	Tokens Authorizer
	// LocalUser is the principal in events if all callers are in this process.
	LocalUser string
	// Remote reaches other writers. Without it, requests for their shards fail with
	// localtier.ErrNotOwner. A reader uses it only to get local rows.
	Remote Remote
	// SpareOwners sends a shard's requests and followers to its owner only while that may have local rows.
	SpareOwners bool
	// AutoAddress is the address that an automatic writer advertises. It is empty for a static one.
	AutoAddress string
	// Reached, if set, keeps a writer unready while it returns an error.
	Reached func() error
	// Serving reports when a writer must send its clients elsewhere. The default is isolation.Never.
	Serving isolation.Signal
	// Hold is how long requests wait for a shard without a reachable owner. The default is HoldTime.
	Hold time.Duration
	// Reads configures reads from the bucket.
	Reads coldload.Config
	// Heap sizes the caches. The default is the limit of the process.
	Heap memlimit.Heap
	// FollowPoll is how often followers of the bucket poll the catalog. The default is a second.
	FollowPoll time.Duration
	// MinPoll lengthens the shorter polls of topics and groups. The simulator sets it.
	MinPoll time.Duration
	// NewID returns the ID of a new topic, change of topics or group member. The default is rand.Text.
	NewID func() string
	// ReadyCheck reports whether the catalog and bucket respond, for a process without a writer.
	ReadyCheck func(ctx context.Context) error
	// Process and Writers complete the status.
	Process health.Process
	Writers WriterProbe
	// Stopping is closed when the process begins to stop. Followers then end with ErrStopping.
	Stopping <-chan struct{}
}

func (o Options) heap() memlimit.Heap { return cmp.Or(o.Heap, memlimit.Current()) }

// Broker serves one process. It is safe for concurrent use.
type Broker struct {
	role     Role
	opts     Options
	parts    Parts
	catalog  catalog.Catalog
	reader   Reader
	erasures *erasure.Cache // that of reader, if there is one
	mirror   *mirror.Source
	rows     *chainread.Reader
	trimmer  Trimmer // nil if the process changes nothing
	streams  *streamops.Manager
	peers    *peers // nil without Options.Remote

	inspector Inspector
	events    catalog.Catalog
	witness   *witness.Guard // may be nil
	measure   func() latency.Report

	current atomic.Pointer[epoch]

	deployment  segment.UUID
	shardCounts shardCounts
	earlier     earlierEpochs
	feeds       *feed.Cache
	reads       *memlimit.Pool // see AdmitRead
	accounts    access.Accounts
	shares      appendShares
	deliveries  deliveries
	workers     workers
	queuedBytes atomic.Int64 // of all prefixQueues
	readiness   cachedCheck
	outcomes    *txn.Outcomes
	prefix      topic.PrefixCache
	directory   acl.Directory
	denials     denialLog
	revocations atomic.Uint64 // see ReadLease
}

// maxReads is far below the limit on followers, because each read may fetch ahead from the bucket.
const maxReads = 128

// New returns the broker of a node. Call Serve or Refresh before it serves rows.
func New(n *node.Node, role Role, o Options) (*Broker, error) {
	parts := Parts{Inspector: nodeInspector{n, &health.AlarmLog{}, &health.TopicSummary{}}, Catalog: n.Catalog, Events: n.Catalog, Classes: n.Reads}
	if isSnapshot := !n.AsOf.IsZero(); isSnapshot {
		// Its catalog learns of no delete, so cached rows would outlast their purge.
		o.Reads.CacheBytes = 0
	}
	if role != RoleAuditor {
		o.Reads.CallerConfirmsEnd = true // chainread confirms the end
		reader, err := coldload.New(n.Catalog, n.Reads, o.Reads)
		if err != nil {
			return nil, err
		}
		parts.Reader, parts.Streams = reader, streamops.New(n.Catalog, n.Reads, reader)
		parts.Streams.SizeCaches(o.heap().StreamCaches())
	}
	if role == RoleWriter || role == RoleCommand {
		parts.Trimmer, parts.WriterOptions = parts.Streams.Trimmer(), n.WriterOptions
	}
	if role == RoleWriter {
		parts.Cuts = n.NewCuts()
	}
	o.Logger = cmp.Or(o.Logger, n.Logger)
	b := parts.New(role, o)
	b.deployment, b.witness, b.measure = n.Deployment, n.Witness, n.Latency
	b.rows.Indexed = n.Indexed
	return b, nil
}

// New is the package's New for tests that replace parts.
func (p Parts) New(role Role, o Options) *Broker {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.FollowPoll = cmp.Or(o.FollowPoll, DefaultFollowPoll)
	o.Hold = cmp.Or(o.Hold, HoldTime)
	if o.Serving == nil {
		o.Serving = isolation.Never
	}
	if o.NewID == nil {
		o.NewID = rand.Text
	}
	if p.Catalog != nil && p.Cuts == nil {
		p.Cuts = journal.NewCuts(p.Catalog, p.Classes)
	}
	b := &Broker{role: role, opts: o, parts: p, catalog: p.Catalog, reader: p.Reader, trimmer: p.Trimmer, streams: p.Streams, reads: memlimit.NewSlots(maxReads, access.Reads)}
	b.erasures = p.erasures()
	b.inspector, b.events, b.mirror = p.Inspector, p.Events, mirror.NewSource(p.Catalog, p.Classes)
	b.measure = func() latency.Report { return latency.Report(b.Delays()) }
	b.outcomes = txn.NewOutcomes(p.Catalog)
	b.outcomes.Poll = o.MinPoll
	b.rows = b.newRowReader()
	b.feeds = feed.NewCache(b.rows, o.heap(), o.Stopping)
	if o.Remote != nil {
		b.peers = newPeers(b)
	}
	b.current.Store(&epoch{Broker: b})
	return b
}

// Role returns the role that the broker was created with.
func (b *Broker) Role() Role { return b.role }

// Deployment returns the ID of the deployment.
func (b *Broker) Deployment() segment.UUID { return b.deployment }

// Catalog returns the catalog, for listings that involve no row.
func (b *Broker) Catalog() catalog.Catalog { return b.catalog }

// State returns the catalog's state table.
func (b *Broker) State() catalog.StateStore { return b.catalog }

// Stale returns an error while the catalog is known to need a rebuild. It makes no request.
func (b *Broker) Stale() error {
	if b.witness == nil {
		return nil
	}
	return b.witness.Stale()
}

// CheckCatalog compares the catalog with the bucket's witness. If it is stale, that becomes the process's verdict.
func (b *Broker) CheckCatalog(ctx context.Context) error {
	if b.witness == nil {
		return witness.New(b.State(), b.Parts().Classes).Check(ctx)
	}
	return b.witness.Check(ctx)
}

// Outcomes returns the process's cache of how Kafka transactions ended.
func (b *Broker) Outcomes() *txn.Outcomes { return b.outcomes }

// Parts returns what the broker is built on.
func (b *Broker) Parts() *Parts { return &b.parts }

// Options returns the options, with their defaults applied.
func (b *Broker) Options() Options { return b.opts }

// ManagesStreams reports whether the broker serves cursors, retention rules and bulk deletes.
func (b *Broker) ManagesStreams() bool { return b.streams != nil }

// Automatic reports whether the process is an automatic writer that serves HTTP.
func (b *Broker) Automatic() bool { return b.opts.AutoAddress != "" }

// Stats describes the work that followers share, and forwarding.
type Stats struct {
	CachedBytes int   // of shared pages
	Polls       int64 // catalog queries for followers so far
	CatchUps    int   // reads of a backlog in flight
	Outages     int   // shards whose requests are waiting for an owner
}

// Stats returns a snapshot.
func (b *Broker) Stats() Stats {
	st := Stats{Polls: b.rows.Polls()}
	st.CachedBytes, st.CatchUps = b.feeds.Usage()
	if p := b.peers; p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		st.Outages = len(p.outages)
	}
	return st
}
