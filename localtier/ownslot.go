package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// ownSlotPatience is how long a request waits for the first slot of a resumed term.
const ownSlotPatience = 5 * time.Second

// ownSlot holds back a resumed term until the chain has one of its slots, if necessary an empty one.
//
// A resume places no fence. If its directory is a copy, the writer of the original may have lost the catalog,
// and may still be storing slots. Without a slot of its own, this term could miss acknowledged rows, so it serves
// no read, delete or final refusal, and records no clean end. It is safe for concurrent use.
type ownSlot struct {
	*shardenv.Env
	shard    ownSlotShard
	progress *progress
	needed   atomic.Bool
	unsealed atomic.Bool // the disk was too full for the term's first segment
}

// ownSlotShard is what ownSlot needs from its shard.
type ownSlotShard interface {
	ChainRow() catalog.ChainRow
	Roll(ctx context.Context, id segment.ID) (rolled bool, err error)
}

func (o *ownSlot) missing() bool {
	if o.needed.Load() && o.shard.ChainRow().LastTerm >= o.Term() {
		o.needed.Store(false)
	}
	return o.needed.Load()
}

// await also returns nil if the shard stops, which its caller reports.
func (o *ownSlot) await(ctx context.Context) error {
	if !o.missing() {
		return nil
	}
	if o.unsealed.Load() && o.chainEndsHere(ctx) {
		return nil
	}
	limit := time.After(o.Delays().ForBoth(ownSlotPatience))
	for {
		changed := o.progress.nextChange()
		if !o.missing() || o.progress.isStopped() {
			return nil
		}
		select {
		case <-changed:
			wakeup.Yield(ctx)
		case <-limit:
			return fmt.Errorf("%w: the writer of shard %d has restarted, and has not finished its first upload; retry, or see strandline status", catalog.ErrUnavailable, o.Chain.Shard)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// chainEndsHere confirms the chain's end for one request, as a reader would. It keeps a full disk from stopping reads and deletes.
func (o *ownSlot) chainEndsHere(ctx context.Context) bool {
	next := o.shard.ChainRow().AbsorbedEnd
	_, err := o.Bucket.Set.First().Head(ctx, segment.SlotKey(o.Chain, next))
	return errors.Is(err, objstore.ErrNotFound) && checkNotCondemned(ctx, o.Env, next) == nil
}

// retry seals the term's first segment, if a full disk prevented that at the start. The next call retries after a failure.
func (o *ownSlot) retry(ctx context.Context) {
	if !o.unsealed.Load() || !o.missing() {
		return
	}
	if st := o.WAL().State(); st.Start.Term != o.Term() {
		if rolled, _ := o.shard.Roll(ctx, st.Segment); !rolled {
			return
		}
	}
	_, err := o.WAL().SealEmpty(ctx)
	o.unsealed.Store(err != nil)
}

func (p *progress) isStopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stopped != nil
}
