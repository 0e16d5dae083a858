package wal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/strandline/strandline/segment"
)

// A large producer table is written to only some SegmentStarts, called snapshots. The
// others name the last snapshot, and the table is rebuilt by replaying from there.

const (
	// producersFile is a durable copy of index.json. It replaces the last snapshot, and
	// the segments after it, when those are unlinked.
	producersFile = "producers.json"
	// tableShare is the average number of bytes per segment to spend on the table.
	tableShare = 1 << 10
	// maxReplaySegments and maxReplayBytes bound what recovery and takeover read in
	// addition to the last segment.
	maxReplaySegments = 256
	maxReplayBytes    = 32 << 20
)

// producersFrom returns the snapshot that segment next refers to, or 0 if one is due.
// The caller holds mu.
func (l *Log) producersFrom(next segment.ID) segment.ID {
	if l.cfg.SnapshotUsable == nil || l.carried.producers == nil {
		return 0
	}
	from := l.head.start.ProducersFrom
	if from == 0 {
		from, l.replayBytes = l.head.start.ID, 0
	}
	l.replayBytes += l.head.end
	interval := segment.ID(min(l.carried.producers.Size()/tableShare, maxReplaySegments))
	if next-from >= interval || l.replayBytes > maxReplayBytes || !l.cfg.SnapshotUsable(from) {
		return 0
	}
	return from
}

// saveProducers makes recovery of the table independent of the segments up to through.
// If it fails, the segments from needed on must be kept. The caller holds side.
func (l *Log) saveProducers(through segment.ID) (needed segment.ID, err error) {
	l.mu.Lock()
	needed = l.durable.start.ProducersFrom
	if needed == 0 || through < needed {
		l.mu.Unlock()
		return 0, nil
	}
	x := l.durableIndex()
	l.mu.Unlock()
	b, err := segment.EncodeIndex(&x)
	if err != nil {
		return needed, err
	}
	path := filepath.Join(l.dir, producersFile)
	if err := ReplaceFile(l.fs, path, b); err != nil {
		return needed, fmt.Errorf("write %s: %w", path, l.freed(err))
	}
	return 0, nil
}

// restoreProducers rebuilds the table for the replay of the log's last segment. Missing
// or corrupt files shorten the deduplication window, as in a takeover, but do not prevent
// a start.
func (r *recovery) restoreProducers(ctx context.Context, last *segment.Start) error {
	from := last.ProducersFrom
	if from == 0 {
		return nil
	}
	quiet := &recovery{fs: r.fs, dir: r.dir, readOnly: r.readOnly, carried: carriedBy(segment.Start{})}
	_, lost := readSidecar(r.fs, r.dir, producersFile, func(b []byte) error {
		x, err := segment.DecodeIndex(b)
		if err == nil && from <= x.Segment && x.Segment <= last.ID {
			// The copy includes part of its segment. Replaying that part again is harmless.
			from, quiet.carried = x.Segment, carriedFrom(nil, x.Producers, x.Digests)
		}
		return err
	})
	if lost != nil && !segment.IsStructural(lost) {
		return lost
	}
	for id := from; id < last.ID; id++ {
		err := fmt.Errorf("segment %d: %w", id, fs.ErrNotExist)
		if i := slices.IndexFunc(r.older, func(s standing) bool { return s.id == id }); i >= 0 {
			err = quiet.replayOlder(ctx, r.older[i])
		}
		switch {
		case segment.IsStructural(err), errors.Is(err, fs.ErrNotExist):
			// Entries from before a gap may be out of date.
			lost, quiet.carried = err, carriedBy(segment.Start{})
		case err != nil:
			return err
		}
	}
	if lost != nil && !r.readOnly {
		r.cfg.Logger.Warn("cannot restore all producers; retries of older appends may be stored twice", "dir", r.dir, "err", lost)
	}
	r.carried = quiet.carried
	return nil
}
