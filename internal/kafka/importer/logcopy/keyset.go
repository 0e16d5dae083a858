package logcopy

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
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

// take removes one side's records, and returns those from start on in the order of their offsets.
func (k *keySet) take(where side, start int64) (taken []loneRecord) {
	for key, r := range k.offsets {
		if r.where != where {
			continue
		}
		k.remove(key)
		if r.offset >= start {
			taken = append(taken, r)
		}
	}
	slices.SortFunc(taken, func(a, b loneRecord) int { return cmp.Compare(a.offset, b.offset) })
	return taken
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
