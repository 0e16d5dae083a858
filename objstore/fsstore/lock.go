package fsstore

import (
	"context"
	"fmt"
	"hash/fnv"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/internal/base/private"
	"github.com/strandline/strandline/objstore"
)

const (
	// stripeCount keeps unrelated keys apart well enough; the files are never removed.
	stripeCount = 64
	// lockPoll is how often another process's lock is tried again; a lock is held for
	// a rename and a few fsyncs.
	lockPoll = 2 * time.Millisecond
)

// lock holds the key against replaces and deletes of all processes. Within the
// process a channel comes first, so that goroutines wait without polling.
func (d *Driver) lock(ctx context.Context, op objstore.Op, key string) (release func(), err error) {
	h := fnv.New32a()
	h.Write([]byte(key)) // never fails, by hash.Hash's contract
	n := h.Sum32() % stripeCount
	select {
	case d.stripes[n] <- struct{}{}:
	case <-ctx.Done():
		return nil, fsError(string(op), key, ctx.Err())
	}
	stripe := private.LockFile(filepath.Join(d.root, locksDir, fmt.Sprintf("%02x", n)))
	if _, err := stripe.TryLockContext(ctx, lockPoll); err != nil {
		<-d.stripes[n]
		return nil, fsError(string(op), key, err)
	}
	return func() {
		_ = stripe.Unlock() // nothing was written
		<-d.stripes[n]
	}, nil
}
