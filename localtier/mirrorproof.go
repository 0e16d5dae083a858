package localtier

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/state/mirror"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/segment"
)

const (
	// trackedKeys is ten hours of keys. An auditor deletes them much sooner.
	trackedKeys = 64
	// proofTimeout bounds how long an outage delays a shutdown that has nothing left to publish.
	proofTimeout = 3 * time.Second
)

// keyUses remembers which rows a writer has sent under its latest keys. It is safe for concurrent use.
type keyUses struct {
	mu   sync.Mutex
	keys []keyUse // oldest first
}

type keyUse struct {
	id   mirrortable.KeyID
	next map[*shardLog]segment.Seq // after each shard's last row under the key
}

// add must precede the key's upload, which may take effect even if it fails.
func (k *keyUses) add(id mirrortable.KeyID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.forgetPublished()
	if len(k.keys) == trackedKeys {
		k.keys = slices.Delete(k.keys, 0, 1)
	}
	k.keys = append(k.keys, keyUse{id, map[*shardLog]segment.Seq{}})
}

// sending must precede the commit, because readers may see its pieces even if it fails.
func (k *keyUses) sending(id mirrortable.KeyID, pieces []mirrortable.Piece, senders []*shardLog) {
	k.mu.Lock()
	defer k.mu.Unlock()
	at := slices.IndexFunc(k.keys, func(u keyUse) bool { return u.id == id })
	if at < 0 {
		return // a forgotten key gets no proof
	}
	next := k.keys[at].next
	for i, s := range senders {
		next[s] = max(next[s], pieces[i].Next)
	}
}

// forgetPublished needs k.mu.
func (k *keyUses) forgetPublished() {
	for _, u := range k.keys {
		maps.DeleteFunc(u.next, func(s *shardLog, next segment.Seq) bool { return s.acked.publishedNext() >= next })
	}
}

// takePublished forgets all keys, and returns those whose rows this writer has published.
func (k *keyUses) takePublished() (ids []mirrortable.KeyID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.forgetPublished()
	for _, u := range k.keys {
		if len(u.next) == 0 {
			ids = append(ids, u.id)
		}
	}
	k.keys = nil
	return ids
}

// proveCleanStop lets a rebuild without this catalog continue the offsets of partitions. Call it after
// run has returned and the shards are closed. A failure is only logged, because it endangers no row.
func (m *mirrorSender) proveCleanStop(ctx context.Context) {
	keys := m.keys.uses.takePublished()
	if len(keys) == 0 || ctx.Err() != nil {
		return
	}
	err := within(ctx, proofTimeout, func(ctx context.Context) error {
		// After a rebuild the proof comes too late, and only a sweep would find it.
		if late, err := m.opts.witness.Superseded(ctx); late || err != nil {
			return err
		}
		return mirror.ProvePublished(ctx, m.opts.mirror, m.opts.Classes, keys)
	})
	if err != nil {
		m.opts.Logger.Warn("cannot finish recording the clean stop; a rebuild without this catalog may skip Kafka offsets", "error", err)
	}
}
