package catalogrows

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Row is what the bounds need to know about a catalog row.
type Row struct {
	// Key is empty in tables whose rows are only counted.
	Key string
	// Age is the time since a state record was written, or since an intent last changed.
	Age time.Duration
	// Lifetime is the age at which an intent's marker is due, or nil if it has none.
	Lifetime *time.Duration
	// Amount is a slot's bytes, or a chain's term.
	Amount int64
}

// Census is one snapshot of a catalog.
type Census struct {
	Rows map[Kind][]Row
}

// Counts returns the number of rows of each kind. Every live kind is listed, even if it has no rows.
func (c *Census) Counts() (live, historic map[Kind]int64) {
	live, historic = map[Kind]int64{}, map[Kind]int64{}
	for _, k := range LiveKinds() {
		live[k] = int64(len(c.Rows[k]))
	}
	for k := range history {
		historic[k] = int64(len(c.Rows[k]))
	}
	return live, historic
}

// Check returns a finding for each kind that is unknown or beyond its bound.
func (c *Census) Check(run Run) map[Kind]error {
	findings := map[Kind]error{}
	for k, rows := range c.Rows {
		if !k.known() {
			findings[k] = fmt.Errorf("%d rows are of the unknown kind %q; add it to package catalogrows and to docs/internals/catalog-rows.md", len(rows), k)
		}
	}
	for k, b := range history {
		if err := b.check(c.Rows[k], c, run); err != nil {
			findings[k] = fmt.Errorf("%q is beyond its bound (%s): %w", k, b, err)
		}
	}
	return findings
}

// Listing returns a sorted line for each row. The difference between two listings locates a leak.
func (c *Census) Listing() (text []byte) {
	for _, k := range slices.Sorted(maps.Keys(c.Rows)) {
		var keys []string
		for _, r := range c.Rows[k] {
			keys = append(keys, r.Key)
		}
		slices.Sort(keys)
		for _, key := range keys {
			text = fmt.Appendf(text, "%s\t%q\n", k, key)
		}
	}
	return text
}
