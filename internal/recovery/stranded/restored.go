package stranded

import (
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// Restored looks up deletes in the state records that a rebuild has read from the bucket.
type Restored struct {
	state    map[string][]byte
	prefixes []catalog.StateRecord
}

// NewRestored takes the values of state records by key.
func NewRestored(state map[string][]byte) Restored {
	r := Restored{state: state}
	for key, value := range state {
		if strings.HasPrefix(key, prefixKeys) {
			r.prefixes = append(r.prefixes, catalog.StateRecord{Key: key, Value: value})
		}
	}
	return r
}

// MayBeDeletedAfter reports whether a stream, or a prefix of it, may have been deleted in a later epoch.
func (r Restored) MayBeDeletedAfter(stream string, epoch segment.Epoch) bool {
	var d Deleted
	key := statetable.Deleted + Hash(stream)
	if value, ok := r.state[key]; ok {
		record, err := decodeRecord(&catalog.StateRecord{Key: key, Value: value})
		if err != nil {
			return true
		}
		d.Deletion = record.Deletion
	}
	if err := d.addMatching(r.prefixes, stream); err != nil {
		return true
	}
	return max(d.Epoch, d.Possible.Epoch) > epoch
}
