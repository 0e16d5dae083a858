package catalog

import (
	"context"
	"math"
	"time"
)

// StateRecord is one keyed, versioned record of a StateStore.
type StateRecord struct {
	Key   string
	Value []byte
	// Version is positive and rises with every put, also across a delete of the key.
	Version int64
	// Updated is the catalog's clock at the last put.
	Updated time.Time
}

// AnyVersion as StateChange.Expect makes a change unconditional.
const AnyVersion int64 = -1

// Size limits of a state record, in bytes. A key must fit a PostgreSQL index entry.
const (
	MaxStateKey   = 2048
	MaxStateValue = 1 << 20
)

// StateChange puts or deletes one record.
type StateChange struct {
	Key   string
	Value []byte
	// Expect is the version the record must have: 0 if it must not exist, or AnyVersion.
	Expect int64
	Delete bool
}

// StatePage is part of a listing, read from one snapshot.
type StatePage struct {
	Records []StateRecord
	More    bool
	// Now is the catalog's clock at the read.
	Now time.Time
}

// StateStore holds small records that need no table of their own. Keys are arbitrary bytes
// in byte order; each feature uses its own prefix.
type StateStore interface {
	// GetState returns ErrNotFound if the key does not exist.
	GetState(ctx context.Context, key string) (StateRecord, error)
	// GetStates returns the records that exist, by key.
	GetStates(ctx context.Context, keys []string) (map[string]StateRecord, error)
	// NamedStates returns, by key, the records of every owner that have one of the names. After the
	// prefix, all keys must have the form OWNER/NAME or OWNER/NAME#PAGE. Those parts are printable ASCII
	// without "/", "#" or a backslash.
	NamedStates(ctx context.Context, prefix string, names []string) ([]StateRecord, error)
	// ListState returns up to PageSize(limit) records with the prefix and a key above after.
	// If limit is Unpaged, it returns all of them.
	ListState(ctx context.Context, prefix, after string, limit int) (StatePage, error)
	// UpdateState applies up to MaxPage changes to distinct keys, all or none, and returns one
	// record per change (version 0 for a delete). A version mismatch is ErrConflict. After
	// ErrAmbiguous, read the records to learn the outcome.
	UpdateState(ctx context.Context, changes ...StateChange) ([]StateRecord, error)
	// Journal returns the recovery journal that records the changes made through this value, or nil.
	Journal() Journal
}

// Unpaged as the limit of ListState returns every record, from one snapshot.
const Unpaged = math.MinInt

// AllState lists every record with the prefix. Separate pages are separate snapshots.
func AllState(ctx context.Context, s StateStore, prefix string) ([]StateRecord, error) {
	var all []StateRecord
	for after := ""; ; after = all[len(all)-1].Key {
		page, err := s.ListState(ctx, prefix, after, 0)
		if err != nil {
			return nil, err
		}
		if all = append(all, page.Records...); !page.More {
			return all, nil
		}
	}
}
