package telemetry

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/kafka"
	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/objcache/instance"
	"github.com/strandline/strandline/internal/otlp"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/lag"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
)

// Sources are what a process gives to be looked at. A nil one is not there, and its
// metrics are not served. Each may be called at any time, by several at once, and asks
// neither the bucket nor the catalog, but for Chains, Stranded, LostCommits, Transactions and Mirror.
type Sources struct {
	// Ready is what /readyz says.
	Ready func() error
	// Stale returns an error while the catalog is known to have lost commits.
	Stale func() error
	// Writer of the epoch that is served now; it may return nil.
	Writer func() Shards
	Disk   *Disk
	// Outage is that writer's catalog outage, or nil.
	Outage func() *localtier.Outage
	// OTLP is what came in.
	OTLP func() otlp.Counts
	// Kafka is the listener's counters.
	Kafka func() kafka.Stats
	// Hops and Links describe the Kafka connections that are relayed between writers.
	Hops  func() relay.RouterStats
	Links func() relay.Stats
	// Topics is this writer's share of each topic's traffic and size.
	Topics func() topics.Metrics
	// Callers is what each token and user has used of this server.
	Callers func() []access.Usage
	// Lag is the latest sample, or nil.
	Lag func() *lag.Metrics
	// RewritingHeld is why the auditor rewrites nothing for want of room; "": it does.
	RewritingHeld func() string
	// Auditor is its summary so far.
	Auditor func() auditor.Summary
	// Chains and Stranded read the catalog; each is called at most every 15 seconds.
	Chains   func(ctx context.Context) ([]catalog.ChainRow, error)
	Stranded func(ctx context.Context) ([]stranded.Failover, error)
	// LostCommits reports whether there is undismissed evidence of a loss. It is called as often.
	LostCommits func(ctx context.Context) (bool, error)
	// Transactions is called as often.
	Transactions func(ctx context.Context) (*txn.Heads, error)
	// Mirror is asked for its status as often, and only if Chains is set and mirroring is enabled.
	Mirror mirrortable.Store
	// Latency is the recent latency to the catalog and the bucket.
	Latency func() latency.Report
	// Pool of the catalog's connections.
	Pool func() catalog.Pool
	// Stores are all that this process asks. Several around one bucket are one store.
	Stores func() []*objstore.Store
	Cache  func() instance.Stats
	Backup func() BackupStats
}

// AddAuditor adds the sources of a process that runs an auditor.
func (src *Sources) AddAuditor(cat catalog.Catalog, aud *auditor.Auditor) {
	src.Auditor, src.Chains = aud.Summary, cat.Chains
	src.Transactions = func(ctx context.Context) (*txn.Heads, error) { return txn.ReadHeads(ctx, cat) }
	src.LostCommits = func(ctx context.Context) (bool, error) {
		evidence, err := lostcommits.ReadEvidence(ctx, cat)
		return evidence != nil, err
	}
	src.Stranded = func(ctx context.Context) ([]stranded.Failover, error) {
		return stranded.List(ctx, cat)
	}
}

// Shards is what is read of a writer; a *localtier.Writer is one.
type Shards interface {
	Status() []localtier.ShardStatus
	Quarantined() (int64, error)
	Assignment() localtier.Assignment
}

// Disk is where a writer's segments are, and when it is full.
type Disk struct {
	Dir           string
	MinFree       int64 // negative: not checked
	QuarantineMax int64
	// Left are the shards of which it has unpublished rows that nobody serves, and the rows;
	// nil: none.
	Left func() (shards int, rows uint64)
}

// Watch gives the process's sources, once it has them.
func (p *Provider) Watch(s Sources) { p.sources.Store(&s) }

// age of a moment; 0 for none, and for one that a clock has not reached.
func age(now, at time.Time) float64 {
	if at.IsZero() {
		return 0
	}
	return max(now.Sub(at).Seconds(), 0)
}

// stamp of a moment, as Prometheus has it; 0 for none.
func stamp(at time.Time) float64 {
	if at.IsZero() {
		return 0
	}
	return float64(at.UnixMilli()) / 1000
}
