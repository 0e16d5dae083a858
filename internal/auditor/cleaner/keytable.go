package cleaner

import (
	"hash/maphash"
	"math/bits"
)

const entryBytes = 24

// keyTable maps the keys of several partitions to positions. It keeps only a 128-bit hash of each
// key, with seeds of its own. When it is full depends only on the number of keys.
type keyTable struct {
	seeds   [2]maphash.Seed
	entries []keyEntry
	used    int
}

type keyEntry struct {
	hash [2]uint64
	at   uint64 // 0 if the entry is free
}

// newKeyTable has room for keys, or for as many as fit maxBytes, and for at least one.
func newKeyTable(keys uint64, maxBytes int64) *keyTable {
	n := max(min(keys*2, uint64(maxBytes/entryBytes)), 2)
	return &keyTable{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, entries: make([]keyEntry, n)}
}

// find returns the key's entry, or a free one that has its hash.
func (t *keyTable) find(partition int, key []byte) *keyEntry {
	const spread = 0x9e3779b97f4a7c15 // odd, so that partitions stay distinct
	hash := [2]uint64{maphash.Bytes(t.seeds[0], key) + uint64(partition)*spread, maphash.Bytes(t.seeds[1], key)}
	n := uint64(len(t.entries))
	for i, _ := bits.Mul64(hash[0], n); ; i++ {
		if i == n {
			i = 0
		}
		if e := &t.entries[i]; e.at == 0 || e.hash == hash {
			e.hash = hash
			return e
		}
	}
}

// put reports false if the key is new and the table is full.
func (t *keyTable) put(partition int, key []byte, at uint64) bool {
	e := t.find(partition, key)
	if e.at == 0 {
		if t.used >= len(t.entries)*4/5 {
			return false
		}
		t.used++
	}
	e.at = at
	return true
}

func (t *keyTable) reset() {
	clear(t.entries)
	t.used = 0
}
