package mirroring

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

const (
	// keyRotation leaves time to create the next key before an auditor may retire this one.
	keyRotation = mirrortable.KeyLife - 30*time.Second
	// keyRetry spaces the attempts to create the next key during a bucket outage.
	keyRetry = 10 * time.Second
)

// mirrorKeys holds a writer's current key. It is replaced only when it is used, so an idle writer
// makes no request. Only the sender calls its methods.
type mirrorKeys struct {
	opts    SenderOptions
	present atomic.Bool // key is set; any goroutine may read this
	uses    keyUses

	key      *mirror.Key
	rotateAt time.Time
	next     chan *mirror.Key // set while a key is being created; receives nil if that fails
	creating sync.WaitGroup
}

// current returns the key for new pieces. An old key is used until its replacement exists.
func (k *mirrorKeys) current(ctx context.Context) (*mirror.Key, error) {
	needed, ready := k.key == nil, len(k.next) > 0
	takeNext := needed || ready
	if k.next != nil && takeNext {
		k.use(<-k.next)
	}
	switch {
	case k.key == nil:
		key, err := k.create(ctx)
		k.use(key)
		return key, err
	case k.next == nil && !time.Now().Before(k.rotateAt):
		next := make(chan *mirror.Key, 1)
		k.next = next
		k.creating.Go(func() {
			key, err := k.create(ctx)
			if err != nil && ctx.Err() == nil {
				k.opts.Logger.Warn("cannot replace the mirror key; using the current one until a retry succeeds", "error", err)
			}
			next <- key
		})
	}
	return k.key, nil
}

func (k *mirrorKeys) use(key *mirror.Key) {
	k.next, k.rotateAt = nil, time.Now().Add(keyRetry)
	if key != nil {
		k.key, k.rotateAt = key, time.Now().Add(keyRotation)
		k.present.Store(true)
	}
}

func (k *mirrorKeys) create(ctx context.Context) (*mirror.Key, error) {
	id := k.opts.NewKeyID()
	k.uses.add(id)
	return mirror.CreateKey(ctx, k.opts.Table, k.opts.Classes, id)
}

// discard stops using a key that the catalog has refused.
func (k *mirrorKeys) discard(key *mirror.Key) {
	if k.key == key {
		k.key = nil
		k.present.Store(false)
	}
}

func (k *mirrorKeys) wait() { k.creating.Wait() }
