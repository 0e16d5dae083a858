package staterules

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
)

const verb = "UpdateState"

// Validate checks a batch before any of it is applied.
func Validate(changes []catalog.StateChange) error {
	if len(changes) > catalog.MaxPage {
		return catalog.Invalid(verb, "%d changes; send at most %d at a time", len(changes), catalog.MaxPage)
	}
	seen := make(map[string]bool, len(changes))
	for _, c := range changes {
		switch {
		case c.Key == "" || len(c.Key) > catalog.MaxStateKey:
			return catalog.Invalid(verb, "key %.64q has %d bytes; use 1 to %d", c.Key, len(c.Key), catalog.MaxStateKey)
		case len(c.Value) > catalog.MaxStateValue:
			return catalog.Invalid(verb, "the value of %q has %d bytes; the limit is %d", c.Key, len(c.Value), catalog.MaxStateValue)
		case c.Expect < catalog.AnyVersion:
			return catalog.Invalid(verb, "key %q: expected version %d is negative", c.Key, c.Expect)
		case seen[c.Key]:
			return catalog.Invalid(verb, "key %q is changed twice", c.Key)
		}
		seen[c.Key] = true
	}
	return nil
}

// Compare checks a change against the stored version, which is 0 for a missing key.
func Compare(c catalog.StateChange, stored int64) error {
	if c.Expect != catalog.AnyVersion && c.Expect != stored {
		return catalog.Conflict(verb, "version of "+strconv.Quote(c.Key), c.Expect, stored)
	}
	return nil
}

// Result is the record that a change leaves. It has its own copy of the value, never nil for a put.
func Result(c catalog.StateChange, version int64, now time.Time) catalog.StateRecord {
	if c.Delete {
		return catalog.StateRecord{Key: c.Key}
	}
	return catalog.StateRecord{Key: c.Key, Value: append([]byte{}, c.Value...), Version: version, Updated: now.UTC()}
}

// Range returns the inclusive bounds of a listing.
func Range(prefix, after string) (first, last string) {
	return max(prefix, after+"\x00"), prefix + strings.Repeat("\xff", max(0, catalog.MaxStateKey-len(prefix)))
}

// PageSize is catalog.PageSize, except for catalog.Unpaged. Callers may add one to it.
func PageSize(limit int) int {
	if limit == catalog.Unpaged {
		return math.MaxInt - 1
	}
	return catalog.PageSize(limit)
}

// Page makes a page from up to PageSize(limit)+1 records.
func Page(records []catalog.StateRecord, limit int, now time.Time) catalog.StatePage {
	n := min(len(records), PageSize(limit))
	return catalog.StatePage{Records: records[:n], More: n < len(records), Now: now.UTC()}
}

// One returns the only record of a lookup by key.
func One(key string, page catalog.StatePage, err error) (catalog.StateRecord, error) {
	if err != nil {
		return catalog.StateRecord{}, err
	}
	if len(page.Records) == 0 {
		return catalog.StateRecord{}, fmt.Errorf("%w: state record %q", catalog.ErrNotFound, key)
	}
	return page.Records[0], nil
}
