package mirroring

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/stranded"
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
	next map[*Mirror]segment.Seq // after each shard's last row under the key
}

// add must precede the key's upload, which may take effect even if it fails.
func (k *keyUses) add(id mirrortable.KeyID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.forgetPublished()
	if len(k.keys) == trackedKeys {
		k.keys = slices.Delete(k.keys, 0, 1)
	}
	k.keys = append(k.keys, keyUse{id, map[*Mirror]segment.Seq{}})
}

// sending must precede the commit, because readers may see its pieces even if it fails.
func (k *keyUses) sending(id mirrortable.KeyID, pieces []mirrortable.Piece, senders []*Mirror) {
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
		maps.DeleteFunc(u.next, func(s *Mirror, next segment.Seq) bool { return s.receipts.PublishedNext() >= next })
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

// ProveCleanStop lets a rebuild without this catalog continue the offsets of partitions. Call it after
// Run has returned and the shards are closed. A failure is only logged, because it endangers no row.
func (m *Sender) ProveCleanStop(ctx context.Context) {
	if m.ended.Swap(true) || ctx.Err() != nil {
		return
	}
	err := latency.Within(ctx, proofTimeout, func(ctx context.Context) error {
		if err := m.prove(ctx, m.keys.uses.takePublished()); err != nil {
			return err
		}
		abandoned, err := m.revokeAbandonedKeys(ctx)
		if err != nil {
			return err
		}
		return m.prove(ctx, abandoned)
	})
	if err != nil {
		m.Logger.Warn("cannot finish recording the clean stop; a rebuild without this catalog may skip Kafka offsets", "error", err)
	}
}

func (m *Sender) prove(ctx context.Context, keys []mirrortable.KeyID) error {
	if len(keys) == 0 {
		return nil
	}
	// After a rebuild the proof comes too late, and only a sweep would find it.
	if late, err := m.Witness.Superseded(ctx); late || err != nil {
		return err
	}
	return mirror.ProvePublished(ctx, m.Table, m.Classes, keys)
}

// revokeAbandonedKeys returns the keys that other writers have left without a proof, once no row can
// depend on them. Nothing records which shards a key served, so it returns none until all are finished.
func (m *Sender) revokeAbandonedKeys(ctx context.Context) ([]mirrortable.KeyID, error) {
	if m.Table.Known() != mirrortable.Enabled {
		return nil, nil
	}
	session, err := m.Catalog.Session(ctx)
	if err != nil {
		return nil, err
	}
	ctx = catalog.Within(ctx, session)
	status, finished, err := m.mirrorFinished(ctx)
	if err != nil || !finished {
		return nil, err
	}
	var abandoned, usable []mirrortable.KeyID
	for _, key := range mirror.UnprovenKeys(&status) {
		abandoned = append(abandoned, key.ID)
		if key.Retired.IsZero() {
			usable = append(usable, key.ID)
		}
	}
	if len(abandoned) == 0 {
		return nil, nil
	}
	// A key's writer may be alive without a shard, and take one later.
	if err := m.Table.RevokeKeys(ctx, usable); err != nil {
		return nil, err
	}
	// This fails if the catalog has lost a mark, and keeps it from losing the revocation unnoticed.
	if err := m.Witness.Advance(ctx); err != nil {
		return nil, err
	}
	// That writer may also have taken a shard just before the revocation.
	if _, finished, err = m.mirrorFinished(ctx); err != nil || !finished {
		return nil, err
	}
	return abandoned, nil
}

// mirrorFinished reports whether no term can have unpublished mirrored rows. A term's mark remains
// until its rows are published, or a successor has journaled a gap for those in doubt.
func (m *Sender) mirrorFinished(ctx context.Context) (status mirrortable.Status, finished bool, _ error) {
	marks, err := stranded.AllMirrorMarks(ctx, m.Catalog)
	if err != nil {
		return status, false, err
	}
	for i := range marks {
		if marks[i].InDoubt {
			return status, false, nil
		}
		// A crash can leave a mark on a closed chain, where no successor retires it.
		if row, err := m.Catalog.Chain(ctx, marks[i].Chain()); err != nil || !row.Closed {
			return status, false, err
		}
	}
	status, err = m.Table.Status(ctx)
	return status, status.Enabled && len(status.Extents) == 0, err
}
