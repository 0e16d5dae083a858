package rebuild

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Report is what a rebuild recovered, or would recover.
type Report struct {
	DryRun     bool          `json:"dry_run"`
	Deployment segment.UUID  `json:"deployment"`
	Generation uint32        `json:"generation"`
	Epoch      segment.Epoch `json:"epoch"` // the new one
	Shards     uint32        `json:"shards"`
	Objects    int           `json:"objects"` // listed, in all buckets
	Streams    int           `json:"streams"`
	// Rows includes the deleted rows of a large chunk that was trimmed in the middle.
	Rows uint64 `json:"rows"`
	// Verified means that no row is missing, up to the last slot that the bucket mentions and
	// apart from the accepted losses.
	Verified bool      `json:"verified"`
	Missing  []Missing `json:"missing"`
	Accepted []Missing `json:"accepted"` // by an operator, before this rebuild
	Damaged  []Damaged `json:"damaged"`
	Notes    []string  `json:"notes"`
	// Unaccepted is what reads, fsck and status report until an operator accepts it. A run that only
	// verifies or indexes a bucket lists what the deployment has recorded.
	Unaccepted []lostrows.Finding `json:"unaccepted,omitempty"`
	// DeletedMayReturn means that deleted rows may be readable again. Notes says which.
	DeletedMayReturn bool `json:"deleted_may_return,omitempty"`
	// ExpiryHeld means that deletes or settings may have been undone, so nothing expires until an
	// operator confirms the retention rules.
	ExpiryHeld bool `json:"expiry_held,omitempty"`
	// InDoubt lists the Kafka transactions that were undone.
	InDoubt []InDoubt `json:"in_doubt,omitempty"`
	// OffsetGaps lists where Kafka offsets skip because rows may be missing. Notes describes them too.
	OffsetGaps []topic.ListedGap `json:"offset_gaps,omitempty"`
	// Unsearched lists the streams of a snapshot with rows that were already deleted when a later erasure ran.
	Unsearched []string `json:"unsearched,omitempty"`
	// ErasureDoubt is why rows that were erased after a snapshot may be readable.
	ErasureDoubt string `json:"erasure_doubt,omitempty"`

	lossesKnown bool          // no row is missing apart from those in Missing
	marked      *markedLosses // see findMarkedLosses
	evidence    evidence

	hasLaterErasures bool
}

// Missing is a range of a shard in which rows could not be recovered.
type Missing struct {
	Stream string        `json:"stream"` // empty if the bucket does not record it
	Epoch  segment.Epoch `json:"epoch"`
	Shard  segment.Shard `json:"shard"`
	First  segment.Seq   `json:"first"`
	Last   segment.Seq   `json:"last"`           // 0 if unknown
	Rows   uint64        `json:"rows,omitempty"` // 0 if unknown
	Key    string        `json:"key,omitempty"`  // the last object known to hold them
	Reason string        `json:"reason"`
	// Possible means that the rows may all have belonged to other streams.
	Possible bool `json:"possible,omitempty"`
	// OpenEnded means that the rows may have continued after Last, to an unknown end of the epoch.
	OpenEnded bool `json:"open_ended,omitempty"`
	// Mirrored means that the rows were never published: only the previous catalog had them.
	Mirrored bool `json:"mirrored,omitempty"`
}

func (m *Missing) chain() segment.Chain { return segment.Chain{Epoch: m.Epoch, Shard: m.Shard} }

// Damaged is an object that is corrupt, absent or in conflict with another.
type Damaged struct {
	Key    string `json:"key"`
	Reason string `json:"reason"`
}

// Incomplete reports whether rows are known to be missing.
func (r *Report) Incomplete() bool { return len(r.Missing) > 0 }

// Exact reports whether the bucket shows that no row is missing, and that no delete or setting was undone.
func (r *Report) Exact() bool { return r.Verified && !r.ExpiryHeld && !r.DeletedMayReturn }

func (r *run) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Notes = append(r.report.Notes, fmt.Sprintf(format, args...))
}

func (r *run) damaged(key, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Damaged = append(r.report.Damaged, Damaged{key, reason})
}

// causeOf describes an error without its advice, which is meant for users of other commands.
func causeOf(err error) string {
	var corrupt *segment.CorruptionError
	switch {
	case errors.As(err, &corrupt):
		return fmt.Sprintf("corrupt at offset %d: %s", corrupt.Offset, corrupt.Reason)
	case errors.Is(err, objstore.ErrCorrupt):
		return "the file is truncated or corrupt"
	case errors.Is(err, catalog.ErrCorrupt):
		return "it is corrupt"
	}
	cause, _, _ := strings.Cut(err.Error(), "; ")
	return cause
}

func (r *run) missing(c *chain, m Missing) {
	m.Epoch, m.Shard = c.Epoch, c.Shard
	r.report.Missing = append(r.report.Missing, m)
}

func (p *piece) acceptedLoss() Missing {
	t := p.track
	m := Missing{
		Stream: t.stream.name, Epoch: t.chain.Epoch, Shard: t.chain.Shard, First: max(p.First, t.live()), Last: p.Last,
		Reason: "marked as lost with accept-loss",
	}
	if m.First == p.First {
		m.Rows = p.Rows
	}
	return m
}

// recoveredRows omits the gaps of topic.LossGap offsets that a copied topic stores as removed rows.
func (s *stream) recoveredRows() uint64 {
	var rows, sparse uint64 // sparse counts those of chunks with more rows than bytes
	for _, t := range s.tracks {
		for _, p := range t.chosen {
			if p.object == nil {
				continue
			}
			rows += p.Rows - p.deadRows
			if p.Rows > uint64(p.raw) {
				sparse += p.Rows - p.deadRows
			}
		}
	}
	gaps := min(sparse+topic.LossGap/2, rows) / topic.LossGap // the end of a gap can be in an ordinary chunk
	return rows - gaps*topic.LossGap
}

func (r *run) finishReport() *Report {
	rep, next := r.report, r.nextEpoch()
	rep.DeletedMayReturn = r.caveats.DeletedMayReturn
	if r.Scratch || r.AcceptMarkedLosses {
		rep.Unaccepted = r.earlierFindings()
	} else {
		rep.Unaccepted = r.findings()
	}
	rep.DryRun, rep.Deployment, rep.Generation, rep.Epoch, rep.Shards = r.DryRun, r.deployment, r.generation, next.Epoch, next.Shards
	for _, s := range r.sorted {
		if s.deleted() || segment.CheckStream(s.name) != nil { // reserved streams are not the user's
			continue
		}
		rep.Streams++
		rep.Rows += s.recoveredRows()
		for _, t := range s.tracks {
			for _, p := range t.chosen {
				if p.object == nil && p.accepted != nil {
					rep.Accepted = append(rep.Accepted, p.acceptedLoss())
				}
			}
		}
	}
	rep.Notes = append(append(rep.Notes, r.notes...), r.caveats.Notes...)
	if rep.InDoubt = r.caveats.InDoubt; r.caveats.Unlisted > 0 {
		rep.Notes = append(rep.Notes, fmt.Sprintf("An interrupted rebuild undid %s than it could list.", printable.Count(r.caveats.Unlisted, "more transaction")))
	}
	if !r.previousCurrent && len(r.restoredCommits()) > 0 {
		rep.Notes = append(rep.Notes, restoredOffsetsNote)
	}
	slices.Sort(rep.Notes)
	slices.SortFunc(rep.Damaged, func(a, b Damaged) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Reason, b.Reason)) })
	rep.Notes, rep.Damaged = slices.Compact(rep.Notes), slices.Compact(rep.Damaged)
	slices.SortStableFunc(rep.Missing, func(a, b Missing) int {
		return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.First, b.First))
	})
	r.reportOffsetGaps(&rep)
	r.acceptMarkedLosses(&rep)
	return &rep
}
