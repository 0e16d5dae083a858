package topics

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// lossMemory is how long a read of lost rows fails without asking the bucket again. Clients repeat
// it many times a second.
const lossMemory = 10 * time.Second

// Unreadable reports whether a read failed because its rows are lost or corrupt.
func Unreadable(err error) bool {
	return chainread.IsAny(err, coldload.ErrLost, coldload.ErrCorrupt) || chainread.IsAny(err, objstore.ErrNotFound) && !overtaken(err) && !chainread.IsOutage(err)
}

// afterAcceptedLoss returns where a read can continue, if it failed on rows that are marked as lost.
func afterAcceptedLoss(err error) (_ segment.Pos, accepted bool) {
	if e, ok := errors.AsType[*coldload.ReadError](err); ok && e.Accepted() {
		return e.First, true
	}
	return segment.Pos{}, false
}

// firstKeptRow is firstRow, but passes the rows that are marked as lost.
func (v *partitionView) firstKeptRow(ctx context.Context, from segment.Pos) (bookmark, bool, error) {
	for !v.end.Last.Less(from) {
		at, _, found, err := v.firstRow(ctx, from, coldload.Bounds{})
		after, accepted := afterAcceptedLoss(err)
		if !accepted {
			return at, found, err
		}
		from = after
	}
	return bookmark{}, false, nil
}

// readKey is the offset of a fetch, or the timestamp of a lookup.
type readKey struct {
	lookup bool
	at     int64
}

type failedRead struct {
	readKey
	err  error
	time time.Time
}

// unlessLost runs a read, or repeats its recent failure on unreadable rows.
func (p *partition) unlessLost(key readKey, read func() error) error {
	p.mu.Lock()
	p.failed = slices.DeleteFunc(p.failed, func(f failedRead) bool { return time.Since(f.time) >= lossMemory })
	if i := slices.IndexFunc(p.failed, func(f failedRead) bool { return f.readKey == key }); i >= 0 {
		defer p.mu.Unlock()
		return p.failed[i].err
	}
	p.mu.Unlock()
	err := read()
	if err != nil && Unreadable(err) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.failed = append(p.failed[max(len(p.failed)-maxBookmarks, 0):], failedRead{key, err, time.Now()})
	}
	return err
}

// forgetLosses follows a deletion, which may have removed the unreadable rows.
func (p *partition) forgetLosses() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed = nil
}
