package health

import (
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// Status is the form of status --json.
type Status struct {
	Time           time.Time              `json:"time"`
	Deployment     segment.UUID           `json:"deployment"`
	ReadGrace      string                 `json:"read_grace"`
	OrphanGrace    string                 `json:"orphan_grace"`
	Chains         []Chain                `json:"chains"`
	Streams        int64                  `json:"streams"`
	DeletedStreams int64                  `json:"deleted_streams"`
	Refs           map[string]int64       `json:"refs"`
	Markers        map[string]Markers     `json:"markers"`
	Intents        map[string]int64       `json:"intents"`
	Objects        map[string]check.Count `json:"objects,omitzero"` // nil unless the buckets were listed
	Auditors       int                    `json:"auditors"`
	Epochs         []Epoch                `json:"epochs"`
	Alarms         []Alarm                `json:"alarms"` // the latest of the audit table
	// RetentionRules counts the rules by prefix, which override the epochs' retention.
	RetentionRules int `json:"retention_rules,omitempty"`
	// NoStateTable means that the catalog lacks the table for the witness and the journal.
	NoStateTable bool `json:"no_state_table,omitempty"`
	// ExpiryHeld means that a rebuild may have lost a rule, and nothing expires until they are confirmed.
	ExpiryHeld bool `json:"expiry_held,omitempty"`
	// RebuildLosses are what a rebuild found or could not rule out, and no operator has accepted.
	RebuildLosses []lostrows.Finding `json:"rebuild_losses,omitempty"`
	// Unregistered are the keys of uploaded segments that the catalog lacks.
	Unregistered []string `json:"unregistered,omitempty"`
	// Dead are the deleted rows that are still stored.
	Dead catalog.DeadTotals `json:"dead"`
	// DeadRemoval is when they leave the bucket.
	DeadRemoval DeadRemoval `json:"dead_removal,omitzero"`
	// Receipts counts the erasures and purges that are not complete.
	Receipts erasure.Totals `json:"receipts,omitzero"`
	// Cleaning covers the partitions of compacted topics in which an auditor has seen rows.
	Cleaning cleaned.Totals `json:"cleaning,omitzero"`
	// Lag is the latest sample of all groups and cursors, without its series, or nil.
	Lag *streamops.LagSample `json:"lag,omitempty"`
	// MinAck is the level to which writers raise every append.
	MinAck acklevel.Level `json:"min_ack,omitempty"`
	// CatalogFailover is what the operator has declared about the database's failovers.
	CatalogFailover lostcommits.Failover `json:"catalog_failover,omitempty"`
	// LostCommits is the evidence of a loss that no operator has dismissed, or nil.
	LostCommits *lostcommits.Evidence `json:"lost_commits,omitempty"`
	// Outage is nil unless the process is a writer whose database is unavailable.
	Outage *Outage `json:"outage,omitempty"`
	// Standby is nil unless the catalog is a PostgreSQL primary.
	Standby *Standby `json:"standby,omitempty"`
	// Dependencies are the measurements of the writers and of this process, sorted by address.
	Dependencies []Dependencies `json:"dependencies,omitempty"`
	// BucketProbe is the result of ProbeBucket, if it was called.
	BucketProbe time.Duration `json:"-"`
	// Incomplete is nil if everything was read.
	Incomplete *Incomplete `json:"incomplete,omitempty"`
	// OffsetGaps is nil unless Kafka offsets skip.
	OffsetGaps *OffsetGaps `json:"offset_gaps,omitempty"`
	// Mirror is nil unless mirroring is on, or a rebuild has kept its keys.
	Mirror *Mirror `json:"mirror,omitempty"`
	// Untaken are the shards of the open epoch that no living writer has; nil: each is taken.
	Untaken *Untaken `json:"untaken,omitempty"`
	// Members are the automatic writers.
	Members []Member `json:"members,omitempty"`
	// Volumes are the writers' data directories. Nothing is known about one that is not listed.
	Volumes []Volume `json:"volumes,omitempty"`
	// Stranded are the failovers that may have left acknowledged rows on the old disk.
	Stranded []stranded.Failover `json:"stranded,omitempty"`
	// ForcedDeletes are the shards in which a writer has yet to complete a forced delete of an older release.
	ForcedDeletes []segment.Shard `json:"forced_deletes,omitempty"`
	// LimitedCallers are those of this process and of the writers that were queried.
	LimitedCallers []LimitedCaller `json:"limited_callers,omitempty"`
	// Stalls are the shards and background jobs that are making no progress.
	Stalls []Stall `json:"stalls,omitempty"`
	// Shards as their writers see them, each asked over HTTP: those that answered.
	Shards []Shard `json:"shards"`
	// Silent are the addresses of living writers that did not answer, and why.
	Silent map[string]string `json:"silent,omitempty"`
	// Left are the shards that the disk of the writer that was asked (GET /v1/status) has
	// unpublished rows of, and it was not started with.
	Left []node.LeftShard `json:"left_behind,omitempty"`
	// RewritingHeld is why the auditor of an up settles nothing (GET /v1/status).
	RewritingHeld string `json:"rewriting_held,omitempty"`
	// Quarantine of --dir, if it has a writer's directory.
	Quarantine []Quarantine `json:"quarantine,omitempty"`
	// Kafka is nil unless a writer has or had a Kafka listener.
	Kafka *Kafka `json:"kafka,omitempty"`
	// KafkaEntries are those of the writers that were queried, sorted by writer.
	KafkaEntries []KafkaEntry `json:"kafka_entries,omitempty"`
	// UnknownEntries holds why a writer's entry could not be queried, by address.
	UnknownEntries map[string]string `json:"-"`
	// NotReady holds the readiness errors of writers, by address.
	NotReady map[string]string `json:"-"`
	// WithoutKafka holds the shards of writers that have no Kafka listener although another has one, by address.
	WithoutKafka map[string][]segment.Shard `json:"-"`
	// KafkaBrokers holds the addresses of the writers that have a listener, by its broker ID.
	KafkaBrokers map[int32][]string `json:"-"`

	alive        map[string]Liveness // by address
	absent       map[string]string   // by address, the runs of automatic writers that left the members without a clean stop
	fromServer   bool
	separate     bool                         // the catalog is a database server; set if the status is incomplete
	registering  []*witness.UnregisteredError // those of Unregistered whose owners may be catching up
	reached      bool                         // a read of the catalog has succeeded
	needToken    []string                     // addresses in Silent
	staticShards []segment.Shard              // leased to writers that are not automatic
	takenShards  []segment.Shard              // leased to forced deletes
	layout       acklevel.Layout
	chosen       acklevel.Choices
}

// Chain is a chain's row in the catalog.
type Chain struct {
	Epoch       segment.Epoch `json:"epoch"`
	Shard       segment.Shard `json:"shard"`
	Owner       segment.UUID  `json:"owner"`
	Address     string        `json:"address,omitempty"`
	Term        segment.Term  `json:"term"`
	LeaseEnd    time.Time     `json:"lease_end"`
	NextSeq     segment.Seq   `json:"next_seq"`
	AbsorbedEnd segment.ID    `json:"absorbed_end"`
	Rewritten   segment.ID    `json:"rewritten"`
	Condemned   segment.ID    `json:"condemned"`
	Trimmed     segment.ID    `json:"trimmed"`
	Watermark   segment.Seq   `json:"watermark_seq"`
	Consumers   []Consumer    `json:"consumers"` // as of the last absorbed slot
	Transit     int64         `json:"transit_bytes"`
	Closed      bool          `json:"closed"`
}

// Markers summarises the queued tasks of one duty.
type Markers struct {
	Standing  int64      `json:"standing"`
	Due       int64      `json:"due"`
	Oldest    *time.Time `json:"oldest_due,omitempty"`
	Attempts  int64      `json:"attempts"`
	LastError string     `json:"last_error,omitempty"`
}

func (st *Status) addCounts(counts *catalog.Status) {
	st.Deployment = counts.Settings.Deployment
	st.ReadGrace = counts.Settings.ReadGrace.Deleting(counts.Now, catalog.DefaultReadGrace).String()
	st.OrphanGrace = counts.Settings.OrphanGrace.Deleting(counts.Now, catalog.DefaultOrphanGrace).String()
	st.Streams, st.DeletedStreams, st.Auditors = counts.Streams, counts.Deleted, counts.Auditors
	for kind, n := range counts.Refs {
		st.Refs[string(kind)] = n
	}
	for state, n := range counts.Intents {
		st.Intents[string(state)] = n
	}
	for duty, m := range counts.Markers {
		mo := Markers{Standing: m.Standing, Due: m.Due, Attempts: m.Attempts, LastError: m.LastError}
		if !m.Oldest.IsZero() {
			oldest := m.Oldest.UTC()
			mo.Oldest = &oldest
		}
		st.Markers[string(duty)] = mo
	}
}

func chainOf(r *catalog.ChainRow) Chain {
	return Chain{
		Epoch: r.Epoch, Shard: r.Shard, Owner: r.Owner, Address: r.Address, Term: r.Term, LeaseEnd: r.LeaseEnd.UTC(),
		NextSeq: r.NextSeq, AbsorbedEnd: r.AbsorbedEnd, Rewritten: r.Rewritten, Condemned: r.Condemned, Trimmed: r.Trimmed,
		Watermark: r.WatermarkSeq, Consumers: consumersIn(r), Transit: r.TransitBytes, Closed: r.Closed,
	}
}
