package topics

import (
	"slices"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/objstore"
)

// lossMemory is how long a read of lost rows fails without asking the bucket again. Clients repeat
// it many times a second.
const lossMemory = 10 * time.Second

// Unreadable reports whether a read failed because its rows are lost or corrupt.
func Unreadable(err error) bool {
	return broker.IsAny(err, coldload.ErrLost, coldload.ErrCorrupt) || broker.IsAny(err, objstore.ErrNotFound) && !overtaken(err) && !broker.IsOutage(err)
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
