package cleaned

import (
	"time"

	"github.com/strandline/strandline/segment"
)

// maxGroups bounds a record whose tombstones cannot expire.
const maxGroups = 8

// Tombstones is a group of tombstones whose older values are cleaned. They expire together.
type Tombstones struct {
	Through segment.Pos `json:"through"`
	// Opened and Cleaned are the ends of the group's first and last cleaning.
	Opened  time.Time `json:"opened"`
	Cleaned time.Time `json:"cleaned"`
	// Hidden is when no read could return the older values any more, or zero.
	Hidden time.Time `json:"hidden,omitzero"`
}

// AddTombstones notes that the cleaning that just ended kept new tombstones, for about keep. Each
// group costs a rewrite, so cleanings within a quarter of that time share one.
func (p *Progress) AddTombstones(keep time.Duration, localNow time.Time) {
	group := Tombstones{Through: p.Through, Opened: p.At, Cleaned: p.At}
	if localNow.After(p.At) { // it is compared with the bucket's times, and the catalog's clock may be behind
		group.Cleaned = localNow
	}
	if n := len(p.Tombstones); n >= maxGroups || n > 0 && p.At.Sub(p.Tombstones[n-1].Opened) < keep/4 {
		group.Opened, p.Tombstones = p.Tombstones[n-1].Opened, p.Tombstones[:n-1]
	}
	p.Tombstones = append(p.Tombstones, group)
}
