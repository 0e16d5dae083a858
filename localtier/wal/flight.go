package wal

import "time"

// flight is a run between its write and its acknowledgement. Its steps are announce, the fdatasync and finish.
type flight struct {
	log     *Log
	run     *run
	end     int64 // of the run in the file
	seal    sealFrame
	digests <-chan struct{} // see digestRun
	copied  bool
}

// write puts a run into the open file. On an error the file is as it was, or the failure is final.
func (l *Log) write(r *run) (f flight, err error) {
	l.placeFrames(r)
	l.next = l.digest
	f = flight{log: l, run: r, digests: l.digestRun(r)}
	if f.end, f.seal, err = l.writeRun(r); err != nil {
		f.awaitDigest()
	}
	return f, err
}

func (f *flight) awaitDigest() {
	if f.digests != nil {
		<-f.digests
	}
}

// announce starts the work that can overlap the fdatasync.
func (f *flight) announce() {
	l, r := f.log, f.run
	f.copied = l.offerCopy(r, f.end)
	if r.seal && l.cfg.OnSealWritten != nil {
		l.cfg.OnSealWritten(l.sealedSegment(f.seal.Seal, f.end), Ticket{run: r})
	}
}

// finish takes the result of the fdatasync. It wakes the run's callers, unless it returns an error.
// A crash before it can lose the run, which nobody has acknowledged.
func (f *flight) finish(syncErr error, took time.Duration) error {
	l, r := f.log, f.run
	l.metrics.synced(took)
	f.awaitDigest()
	if syncErr != nil {
		return &failure{op: "fdatasync", path: segmentPath(l.dir, l.durable.start.ID), err: syncErr, final: true}
	}
	// A crash from here on loses only the acknowledgement, and the callers retry.
	l.siblings.lastSync = took
	l.digest = l.next
	if r.seal {
		hash(&l.digest, f.seal.frame)
	}
	l.advance(r, f.end)
	if r.seal {
		return l.finishSegment(r, f.seal.Seal)
	}
	l.done(r)
	if f.copied {
		l.cfg.Copier.Synced()
	}
	return nil
}
