package wal

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/segment"
)

// indexEvery is how often index.json is written at most. It is a cache and a
// witness: a second of age costs a restart a little reading, and damage in that
// second's frames is told by the frames after them.
const indexEvery = time.Second

// busyIndexProducers is the largest producer table that index.json lists while the log is growing.
const busyIndexProducers = 256

// scheduleIndex has index.json written soon, off the committer's path. Under mu.
func (l *Log) scheduleIndex() {
	if l.indexTimer == nil && !l.closing {
		l.indexTimer = time.AfterFunc(indexEvery, l.indexDue)
	}
}

// stopIndex waits for a write that is under way: after it none begins.
func (l *Log) stopIndex() {
	l.mu.Lock()
	if l.indexTimer != nil {
		l.indexTimer.Stop()
		l.indexTimer = nil
	}
	l.mu.Unlock()
	l.index.Lock()
	defer l.index.Unlock()
}

// indexDue is the timer's. One that fired right before stopIndex stopped it comes by here
// after the directory was given back: it may be another log's by then.
func (l *Log) indexDue() {
	l.index.Lock()
	defer l.index.Unlock()
	l.mu.Lock()
	closing := l.closing // which writes the last one itself
	l.mu.Unlock()
	if !closing {
		l.writeIndexHeld()
	}
}

// writeIndex writes what is durable now to index.json. It comes after the fsync
// of those bytes and has none of its own; a poisoned log leaves it alone. A failure costs the next open a scan,
// so it is counted and logged and fails nobody.
func (l *Log) writeIndex() {
	l.index.Lock()
	defer l.index.Unlock()
	l.writeIndexHeld()
}

// writeIndexHeld holds index.
func (l *Log) writeIndexHeld() {
	l.mu.Lock()
	if l.indexTimer != nil {
		l.indexTimer.Stop()
	}
	l.indexTimer = nil
	final := l.poison != nil
	x := l.nextIndex()
	l.mu.Unlock()
	if final || x.Segment == 0 {
		return
	}
	if err := l.replaceIndex(&x); err != nil {
		l.metrics.indexFailures.Add(1)
		l.cfg.Logger.Warn("index.json not written; the next open reads the newest segment instead", "err", err, "dir", l.dir)
		return
	}
	l.metrics.indexWrites.Add(1)
}

// nextIndex returns what to write to index.json. A growing log outdates the file at once, and then
// only needs it as a witness, so a large producer table waits until the log is idle or closes.
// The caller holds mu.
func (l *Log) nextIndex() segment.Index {
	growing := l.indexed != l.durable.offset() && !l.closing
	l.indexed = l.durable.offset()
	large := l.carried.producers != nil && l.carried.producers.Len() > busyIndexProducers
	if !growing || !large || l.durable.start.Term == 0 {
		return l.durableIndex()
	}
	l.scheduleIndex()
	return l.witnessIndex()
}

// witnessIndex describes the durable end without the state there. It has no term, so no release
// opens a log from it; see trustIndex. The caller holds mu.
func (l *Log) witnessIndex() segment.Index {
	return segment.Index{
		NextSeq: l.durable.next, Segment: l.durable.start.ID, UUID: l.durable.uuid,
		Bytes: l.durable.end, Frames: l.durable.frames,
		Sealed: !l.durable.open, Digest: l.prefix.String(),
	}
}

// durableIndex describes the durable end of the log. The caller holds mu.
func (l *Log) durableIndex() segment.Index {
	x := l.witnessIndex()
	x.Term = l.durable.start.Term
	x.Consumers, x.Producers = l.carried.lists()
	x.Digests = l.carried.digests()
	return x
}

func (l *Log) replaceIndex(x *segment.Index) error {
	b, err := segment.EncodeIndex(x)
	if err != nil {
		return err
	}
	path := filepath.Join(l.dir, segment.IndexFile)
	if err := writeAside(l.fs, path, b, false); err != nil {
		return err
	}
	if err := l.fs.Rename(path+tmpSuffix, path); err != nil {
		return errors.Join(err, dropAside(l.fs, path, nil))
	}
	return nil
}
