package groups

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/cespare/xxhash/v2"
)

const (
	// These bound what consumers with generated group names can add to the catalog.
	newGroupBurst, newGroupEvery = 10_000, time.Second
	// Beyond that, each family of names has a reserve, so that one application cannot lock out the others.
	reserveBurst, reserveEvery = 100, time.Minute
	// Families share this many reserves by their hash.
	reserves = 256
)

// allowance is a token bucket. The zero value is full.
type allowance struct{ fullAt time.Time }

func (a *allowance) take(burst int, every time.Duration) bool {
	backlog := max(time.Until(a.fullAt), 0) + every
	if backlog > time.Duration(burst)*every {
		return false
	}
	a.fullAt = time.Now().Add(backlog)
	return true
}

// familyOf returns a group's name before its first word with a digit, where a generated part usually begins.
func familyOf(name string) string {
	digit := strings.IndexFunc(name, unicode.IsDigit)
	if digit < 0 {
		return name
	}
	return strings.TrimRightFunc(name[:digit], unicode.IsLetter)
}

// admitGroup limits the rate of new groups. Together with their expiry, that bounds their number.
func (c *Coordinator) admitGroup(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	reserve := &c.reserved[xxhash.Sum64String(familyOf(name))%reserves]
	if c.admitted.take(newGroupBurst, newGroupEvery) || reserve.take(reserveBurst, reserveEvery) {
		return nil
	}
	return fmt.Errorf("%w: after %d, a writer creates about one per second; retry, and reuse group names", ErrTooManyGroups, newGroupBurst)
}
