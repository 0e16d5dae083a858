package sim

import (
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// A read without the catalog keeps ruleBackupRows and ruleBackupDeletes as of the moment that it reports, and these.
const (
	ruleIndexRuns      Rule = "index runs"      // it succeeds, or fails retryably
	ruleIndexCommitted Rule = "index committed" // it returns the committed rows before the first undecided one
	ruleIndexResumes   Rule = "index resumes"   // successive reads return each row once
)

func (k *checker) writtenStreams() []string {
	streams := map[string]bool{}
	k.update(func() {
		for _, r := range k.model.records {
			streams[r.stream] = true
		}
	})
	return sortedKeys(streams)
}

func (k *checker) bucketReadFailed(p *process, err error) {
	p.log().Info("read without the catalog", "error", err)
	p.hit("indexed in vain")
	if errors.Is(err, bucketindex.ErrOutdated) {
		p.hit("indexed an object that was then deleted")
	}
	if errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, errInjected) || k.sim.refusedShortListing(err) {
		return
	}
	k.update(func() {
		if !k.excusedByLostObject() {
			k.violated(ruleIndexRuns, "%s: the error is not retryable: %v", p.name, err)
		}
	})
}

// bucketReadEnded gives the last row the token that the deployment would, if it has registered that row.
func (k *checker) bucketReadEnded(r *bucketRead) {
	k.backups.reads = append(k.backups.reads, r)
	if len(r.whole) == 0 {
		return
	}
	at := r.whole[len(r.whole)-1].at
	r.last = segment.Token{Epoch: at.Epoch, Seq: at.Seq}
	if r.previous == nil || !at.Less(r.previous.last.Pos()) {
		k.backups.furthest[r.stream] = r
	}
	top := catalog.EpochIn(k.sim.epochs(), at.Epoch)
	if top == nil {
		return
	}
	if row := k.rows[segment.Chain{Epoch: at.Epoch, Shard: segment.ShardOf(r.stream, top.Shards)}]; at.Seq < row.NextSeq {
		r.last.Term = row.LastTerm
	}
}

// checkBucketReads comes last, so that it knows how each transaction ended.
func (k *checker) checkBucketReads() {
	for _, r := range k.backups.reads {
		if k.broken() || k.excused(exemptRebuildIncomplete, !r.end.intact) {
			return
		}
		r.count("a stream", true)
		r.count("a stream with a filter", r.filtered && len(r.whole) > 0)
		r.checkReturned(r.stream)
		r.checkComplete(r.stream)
		if !k.broken() {
			r.checkOutcomes()
			r.checkDelivered()
			r.checkResumed()
		}
	}
}

func (r *bucketRead) checkOutcomes() {
	for _, row := range r.rows[r.stream] {
		t := r.check.model.byPayload[row.payload].transaction()
		if t == nil || row.number == 0 {
			continue
		}
		outcome := r.outcomes.Of(row.number)
		commits := t.committed() && t.decision.number == row.number
		r.count("a row that is "+outcome.String(), true)
		r.count("an open row that commits later", outcome == txn.Open && commits)
		switch {
		case outcome == txn.Committed && !r.end.committed[t]:
			r.violated(ruleIndexCommitted, "%q has a visible row at %s, but %s had not committed", r.stream, row.id.at, t.name)
		case outcome.Hidden() && commits:
			r.violated(ruleIndexCommitted, "%q skips the row at %s, but %s commits", r.stream, row.id.at, t.name)
		case outcome == txn.Open && commits && r.start.committed[t]:
			r.violated(ruleIndexCommitted, "%q stops at %s, although the bucket had the commit of %s", r.stream, row.id.at, t.name)
		}
	}
}

func (r *bucketRead) checkDelivered() {
	var want []got
	for _, row := range r.rows[r.stream] {
		if r.outcomes.Of(row.number) == txn.Open {
			break
		}
		if row.visible {
			want = append(want, row.id.got)
		}
	}
	if !slices.Equal(r.whole, want) {
		r.violated(ruleIndexCommitted, "a read of %q returned %v, want %v", r.stream, r.whole, want)
	}
}

func (r *bucketRead) checkResumed() {
	if r.previous == nil {
		return
	}
	after := r.previous.last.Pos()
	var want []got
	for _, row := range r.whole {
		if after.Less(row.at) {
			want = append(want, row)
		} else if !slices.Contains(r.previous.whole, row) && r.previous.end.isLive(r.stream, row) {
			r.violated(ruleIndexResumes, "an earlier read of %q ended at %s without the row at %s", r.stream, after, row.at)
		}
	}
	if r.refusal != nil {
		r.count("a stream whose position was deleted", true)
		if r.end.isLive(r.stream, r.previous.whole[len(r.previous.whole)-1]) {
			r.violated(ruleIndexResumes, "%q cannot resume after its live row at %s: %v", r.stream, after, r.refusal)
		}
		return
	}
	r.count("new rows after a token", len(want) > 0 && r.previous.last.Term != 0)
	r.count("new rows in a later epoch", len(want) > 0 && want[len(want)-1].at.Epoch > after.Epoch)
	if !slices.Equal(r.resumed, want) {
		r.violated(ruleIndexResumes, "a read of %q after %s returned %v, want %v", r.stream, after, r.resumed, want)
	}
	r.checkNoSilentGap(after)
}

// checkNoSilentGap requires an error from a resumed read whose next rows were deleted before it got them.
func (r *bucketRead) checkNoSilentGap(after segment.Pos) {
	history, entries := r.check.model.streams[r.stream], r.check.entriesByID(r.stream)
	if history == nil {
		return
	}
	for i, at := range history.at {
		id := rowID{r.stream, got{at, history.total[i+1] - history.total[i]}}
		skipped := after.Less(at) && r.start.uploaded[id] && !r.has[id]
		if skipped && !r.end.cleaned[entries[id]] && r.check.erasableAt(r.stream, at) == nil {
			r.violated(ruleIndexResumes, "a read of %q after %s reports no gap, but lacks the row at %s", r.stream, after, at)
			return
		}
	}
}
