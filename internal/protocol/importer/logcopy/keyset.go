package logcopy

import (
	"context"
	"maps"
	"math"
)

// smallKeySet is the number of keys that need no slot.
const smallKeySet = 1024

// keySet has the lone records that no later record of their key has replaced yet. It takes only
// keys whose hashes are in [low, high], and halves that range when it is full. Further passes
// cover the other hashes.
type keySet struct {
	offsets   map[uint64]loneRecord
	low, high uint64
	limit     int
	large     slots
	hasSlot   bool
}

func (k *keySet) add(ctx context.Context, key uint64, r loneRecord) error {
	if key < k.low || key > k.high {
		return nil
	}
	if len(k.offsets) >= smallKeySet && !k.hasSlot {
		if err := k.large.acquire(ctx); err != nil {
			return err
		}
		k.hasSlot = true
	}
	k.offsets[key] = r
	for len(k.offsets) > k.limit {
		k.high = k.low + (k.high-k.low)/2
		maps.DeleteFunc(k.offsets, func(key uint64, _ loneRecord) bool { return key > k.high })
	}
	return nil
}

func (k *keySet) remove(key uint64) { delete(k.offsets, key) }

// first returns the lowest offset of one side's records, ignoring those before start.
func (k *keySet) first(where side, start int64) (offset int64, found bool) {
	offset = noOffset
	for _, r := range k.offsets {
		if r.where == where && r.offset >= start {
			offset = min(offset, r.offset)
		}
	}
	return offset, offset != noOffset
}

// nextRange prepares another pass, or reports that all hashes are covered.
func (k *keySet) nextRange() bool {
	if k.high == math.MaxUint64 {
		return false
	}
	clear(k.offsets)
	k.low, k.high = k.high+1, math.MaxUint64
	return true
}

func (k *keySet) close() {
	if k.hasSlot {
		k.large.release()
	}
}
