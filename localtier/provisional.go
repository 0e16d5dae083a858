package localtier

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/internal/ackrecord"
	"github.com/strandline/strandline/localtier/internal/marks"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// provisionalFor is how long a writer may try to delete a quarantined directory before it is reported.
const provisionalFor = 10 * rejudgeEvery

func pendingInGrace(p ackrecord.Pending, now time.Time) bool {
	return inGrace(time.Unix(p.Since, 0), now)
}

// inGrace also ends if the clock has been set far back.
func inGrace(since, now time.Time) bool { return now.Sub(since).Abs() < provisionalFor }

// segmentLog is a shard directory's log, open for writing or for reading.
type segmentLog interface {
	State() wal.State
	Sealed() []wal.SealedSegment
	LastCheckpoint() (wal.Offset, bool)
}

// coveringAckRecord returns a directory's record if it covers every row that may be unpublished, or nil.
func coveringAckRecord(fsys wal.FS, dir string, writer segment.UUID, log segmentLog) *ackrecord.Record {
	r, err := ackrecord.Read(fsys, dir)
	if err != nil || !r.Describes(writer, log.State().Start.Term) || checkpointedNext(log) < r.From {
		return nil
	}
	if unmarked, err := marks.IsUnmarked(fsys, dir); unmarked || err != nil {
		return nil
	}
	return r
}

// Provisional reports whether all the directory's unpublished rows were written under a minimum
// acknowledgement, so that none was acknowledged on the strength of this disk alone.
func (r *ReadOnly) Provisional() bool {
	return coveringAckRecord(wal.OSFS(false), r.dir, r.Owner(), r.log) != nil
}

// markProvisional starts the time limit of a directory that is about to be quarantined.
func (s *shardLog) markProvisional() (marked bool) {
	r := coveringAckRecord(s.fs(), s.dir, s.owner, s.wal)
	if r == nil {
		return false
	}
	r.Pending = ackrecord.Pending{Since: s.now().Unix(), Rows: uint64(s.wal.State().Next - checkpointedNext(s.wal))}
	return r.Write(s.fs(), s.dir) == nil // without it, the directory is reported at once
}

// readPending returns the zero value if a directory was not marked, or its record is unreadable.
func readPending(fsys wal.FS, dir string) ackrecord.Pending {
	r, err := ackrecord.Read(fsys, dir)
	if err != nil || r == nil {
		return ackrecord.Pending{}
	}
	return r.Pending
}

// isProvisional computes Quarantine.Provisional. The verdict may be nil.
func isProvisional(fsys wal.FS, dir string, v *verdict, now time.Time) bool {
	if v != nil {
		return v.isHeld(now) || len(v.Left) == 0 && inGrace(v.Since, now)
	}
	return pendingInGrace(readPending(fsys, dir), now)
}

// logSetAside warns, unless the directory will probably be deleted. Its verdict then warns if it is not.
func (s *shardLog) logSetAside(to string, provisional bool, why error) {
	log := s.log.With("chain", s.chain.String(), "writer", s.owner.String(), "to", to, "reason", why)
	if provisional {
		log.Debug("checking a superseded shard directory")
		return
	}
	log.Warn("shard directory quarantined")
}

// rejudgeEvery is how often a writer retries a verdict that an outage or a full disk prevented.
const rejudgeEvery = 30 * time.Second

// rejudgeLoop ensures that unacknowledged rows do not wait for a restart, reviews held rows, and
// keeps the records of quarantines current.
func rejudgeLoop(ctx context.Context, o Options) {
	o.Shards = nil // so that judgeOthers skips none
	reviewHeld(ctx, o)
	reviewed, rejudged := time.Now(), time.Now()
	records := quarantineRecords{o: o}
	updateRecords := func() {
		if err := records.update(ctx); err != nil && ctx.Err() == nil {
			o.Logger.Debug("cannot record the quarantined directories; retrying", "error", err)
		}
	}
	updateRecords()
	wakeup.Poll{Every: asideEvery}.Repeat(ctx, func() {
		updateRecords()
		if time.Since(rejudged) < rejudgeEvery {
			return
		}
		rejudged = time.Now()
		if o.witness.MinAck() != "" && awaitsVerdict(o) {
			reconcileEnded(ctx, o)
		}
		if time.Since(reviewed) >= reviewEvery {
			reviewed = time.Now()
			reviewHeld(ctx, o)
		}
	})
}

// awaitsVerdict reports whether a directory with an ackrecord.Record is of an earlier epoch, or is
// quarantined without rows to salvage. The next call retries what cannot be read.
func awaitsVerdict(o Options) bool {
	fsys := o.fs()
	names, _ := fsys.ReadDir(o.Dir)
	for _, name := range names {
		chain, ok := parseChain(name)
		if ok && chain.Epoch < o.Topology.Epoch && ackrecord.Exists(fsys, filepath.Join(o.Dir, name)) {
			return true
		}
	}
	entries, _ := aside(fsys, o.Dir)
	return slices.ContainsFunc(entries, func(q Quarantine) bool {
		v, err := readVerdict(fsys, q.Dir)
		if v != nil {
			return len(v.Left) == 0
		}
		return err == nil && ackrecord.Exists(fsys, q.Dir)
	})
}

// checkpointedNext returns the first seq that the directory does not record as published.
func checkpointedNext(log segmentLog) segment.Seq {
	st := log.State()
	checkpoint, _ := log.LastCheckpoint()
	for _, seg := range log.Sealed() {
		if seg.ID > checkpoint.Segment {
			return seg.Base
		}
	}
	if st.Segment > checkpoint.Segment {
		return st.Start.Base
	}
	return st.Next
}
