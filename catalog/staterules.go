package catalog

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Every implementation of StateStore calls these rules inside its own transaction. They do no I/O.

const updateStateVerb = "UpdateState"

// ValidateStateChanges checks a batch before any of it is applied.
func ValidateStateChanges(changes []StateChange) error {
	if len(changes) > MaxPage {
		return Invalid(updateStateVerb, "%d changes; send at most %d at a time", len(changes), MaxPage)
	}
	seen := make(map[string]bool, len(changes))
	for _, c := range changes {
		switch {
		case c.Key == "" || len(c.Key) > MaxStateKey:
			return Invalid(updateStateVerb, "key %.64q has %d bytes; use 1 to %d", c.Key, len(c.Key), MaxStateKey)
		case len(c.Value) > MaxStateValue:
			return Invalid(updateStateVerb, "the value of %q has %d bytes; the limit is %d", c.Key, len(c.Value), MaxStateValue)
		case c.Expect < AnyVersion:
			return Invalid(updateStateVerb, "key %q: expected version %d is negative", c.Key, c.Expect)
		case seen[c.Key]:
			return Invalid(updateStateVerb, "key %q is changed twice", c.Key)
		}
		seen[c.Key] = true
	}
	return nil
}

// CompareStateVersion checks a change against the stored version, which is 0 for a missing key.
func CompareStateVersion(c StateChange, stored int64) error {
	if c.Expect != AnyVersion && c.Expect != stored {
		return Conflict(updateStateVerb, "version of "+strconv.Quote(c.Key), c.Expect, stored)
	}
	return nil
}

// StateResult is the record that a change leaves. It has its own copy of the value, never nil for a put.
func StateResult(c StateChange, version int64, now time.Time) StateRecord {
	if c.Delete {
		return StateRecord{Key: c.Key}
	}
	return StateRecord{Key: c.Key, Value: append([]byte{}, c.Value...), Version: version, Updated: now.UTC()}
}

// StateRange returns the inclusive bounds of a listing.
func StateRange(prefix, after string) (first, last string) {
	return max(prefix, after+"\x00"), prefix + strings.Repeat("\xff", max(0, MaxStateKey-len(prefix)))
}

// StatePageSize is PageSize, except for Unpaged. Callers may add one to it.
func StatePageSize(limit int) int {
	if limit == Unpaged {
		return math.MaxInt - 1
	}
	return PageSize(limit)
}

// NewStatePage makes a page from up to StatePageSize(limit)+1 records.
func NewStatePage(records []StateRecord, limit int, now time.Time) StatePage {
	n := min(len(records), StatePageSize(limit))
	return StatePage{Records: records[:n], More: n < len(records), Now: now.UTC()}
}

// OneState returns the only record of a lookup by key.
func OneState(key string, page StatePage, err error) (StateRecord, error) {
	if err != nil {
		return StateRecord{}, err
	}
	if len(page.Records) == 0 {
		return StateRecord{}, fmt.Errorf("%w: state record %q", ErrNotFound, key)
	}
	return page.Records[0], nil
}
