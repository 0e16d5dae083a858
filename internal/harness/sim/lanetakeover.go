package sim

import (
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// laneTakeovers follows the last step of a takeover. The previous coordinator can change a lane's open
// transactions until the shard's new owner has written the lane's head, which may be after its first slot.
type laneTakeovers struct {
	mu      sync.Mutex
	tenures map[segment.Chain]*tenure
	// interrupted has the lanes whose takeover was unfinished at a promotion.
	interrupted [txn.Lanes]bool
}

// tenure is one process's ownership of a shard.
type tenure struct {
	owner   *process
	written [txn.Lanes]bool // the owner knows that it has written these heads
}

// noteOwner follows an AcquireChain that has committed.
func (t *laneTakeovers) noteOwner(p *process, chain segment.Chain) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tenures == nil {
		t.tenures = map[segment.Chain]*tenure{}
	}
	t.tenures[chain] = &tenure{owner: p}
}

// noteAcknowledged follows a call whose success has reached p.
func (t *laneTakeovers) noteAcknowledged(p *process, v verbs.Verb) {
	records, ok := v.Result.(*[]catalog.StateRecord)
	if !ok || !v.Mutates {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range *records {
		lane, isHead := txn.LaneOfHead(r.Key)
		if !isHead {
			continue
		}
		for _, held := range t.tenures {
			held.written[lane] = held.written[lane] || held.owner == p
		}
	}
}

// noteFailover marks the lanes that have open transactions, and that their shard's owner has not written yet.
func (t *laneTakeovers) noteFailover(v memory.View, heads *[txn.Lanes]txn.Head) {
	var epoch segment.Epoch
	shards := map[segment.Epoch]uint32{}
	for row := range v.Chains() {
		epoch = max(epoch, row.Chain.Epoch)
		shards[row.Chain.Epoch]++
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for lane := range txn.Lane(txn.Lanes) {
		if len(heads[lane].Open) == 0 {
			continue
		}
		held := t.tenures[segment.Chain{Epoch: epoch, Shard: lane.Shard(shards[epoch])}]
		if held != nil && !held.written[lane] {
			t.interrupted[lane] = true
		}
	}
}

// wasInterrupted reports whether the primary failed during a takeover of a transactional ID's lane.
func (t *laneTakeovers) wasInterrupted(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.interrupted[txn.LaneOf(id)]
}
