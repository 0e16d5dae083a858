package erasure

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

const (
	receiptKeys  = statetable.Erasure + "receipts/"
	progressKeys = statetable.Erasure + "pending/"
	targetKeys   = statetable.Erasure + "targets/"
	// repeatKeys map the hash of a request with a reference to the ID of its newest receipt.
	repeatKeys = statetable.Erasure + "repeats/"

	// idTime starts an ID, so that IDs sort by time.
	idTime = "20060102T150405Z"

	// MaxReference is the longest reference, in bytes.
	MaxReference = 200

	// Unauthenticated follows the address of a caller that has no name.
	Unauthenticated = " (no authentication)"
	// TokenPrefix precedes the name of a token, which has no spaces. The operator's name may follow.
	TokenPrefix = "token "
)

// Kind is the request that a receipt is for.
type Kind string

// The kinds of receipts.
const (
	KindErase Kind = "erase"
	KindPurge Kind = "purge"
	KindTrim  Kind = "trim"
	KindTopic Kind = "topic-delete"
)

// State is whether the auditor has found the buckets free of a receipt's rows.
type State string

// The states of a receipt. A partial one has no copy of its rows left either, but has Gaps.
const (
	Pending  State = "pending"
	Partial  State = "partial"
	Complete State = "complete"
)

// Reason is why a receipt is pending or partial. Detail never names a stream.
type Reason struct {
	Code   string `json:"code"`
	Detail string `json:"detail"`
}

// ReasonNotCheckedYet is the code of a receipt that no auditor has checked since its last request.
const ReasonNotCheckedYet = "not-checked-yet"

// Receipt records an erasure or a purge. It has no value that was searched for, and names no
// stream except through the prefixes of a limited token.
type Receipt struct {
	ID          string `json:"id"`
	Reference   string `json:"reference,omitempty"`
	RequestedBy string `json:"requested_by,omitempty"`
	Kind        Kind   `json:"kind"`
	State       State  `json:"state"`

	Rows          uint64 `json:"rows"`
	Superseded    uint64 `json:"superseded,omitempty"`
	Unchecked     uint64 `json:"unchecked,omitempty"`
	RowsEstimated bool   `json:"rows_estimated,omitempty"`
	Streams       int    `json:"streams"`

	Requested time.Time `json:"requested_at"`
	Deadline  time.Time `json:"deadline"`
	Checked   time.Time `json:"checked_at,omitzero"`
	Completed time.Time `json:"completed_at,omitzero"`

	Reasons []Reason `json:"reasons,omitempty"`
	Buckets []string `json:"buckets,omitempty"`
	Caveats []string `json:"caveats,omitempty"`

	// Coverage has a record of its own. Unchecked is the sum of its rows that may still match.
	Coverage Coverage `json:"-"`

	// Selection is the SelectionOf the request. It is never shown, nor are the fields after it.
	Selection uint64 `json:"selection,omitempty"`
	// Unfinished means that the delete of a purge has begun, but is not known to have ended.
	Unfinished bool `json:"unfinished,omitempty"`
	// Accepted means that it waits only for versioning that the operator has accepted. It is then
	// never overdue, and is pruned like a complete receipt.
	Accepted bool `json:"accepted,omitempty"`
	// Events has the times of its requests' events, in Unix nanoseconds. A time identifies an event
	// after it has lost its name, and after a rebuild. A purge adds the earlier deletes that it covers.
	Events []int64 `json:"events,omitempty"`
	// Named has hashes of the fields and positions that its requests have found; see HasFound.
	Named []uint64 `json:"named,omitempty"`
}

// maxLinkedEvents bounds the size of a receipt whose request is repeated.
const maxLinkedEvents = 256

// LinkEvents adds to Events, and reports whether any was new.
func (r *Receipt) LinkEvents(times ...int64) (added bool) {
	before := len(r.Events)
	for _, t := range times {
		if len(r.Events) < maxLinkedEvents && !slices.Contains(r.Events, t) {
			r.Events = append(r.Events, t)
		}
	}
	return len(r.Events) > before
}

// HasFound reports whether its requests have found a selection, a field or positions, by their hash.
// The rows may be gone since, so a request that names them again is no typing error.
func (r *Receipt) HasFound(name uint64) bool {
	hadRows := r.Rows > 0 || r.Kind != KindErase
	return r.Selection == name && hadRows || slices.Contains(r.Named, name)
}

// addNamed keeps the newest hashes, and reports whether any was new.
func (r *Receipt) addNamed(names []uint64) bool {
	const maxNamed = 256
	added := slices.DeleteFunc(slices.Clone(names), func(name uint64) bool { return slices.Contains(r.Named, name) })
	r.Named = append(r.Named, added...)
	r.Named = r.Named[max(0, len(r.Named)-maxNamed):]
	return len(added) > 0
}

// Totals counts the pending receipts.
type Totals struct {
	Pending int `json:"pending"`
	Overdue int `json:"overdue"`
}

// Overdue reports whether the receipt should have been complete by now.
func (r *Receipt) Overdue(now time.Time) bool {
	return r.State == Pending && !r.Accepted && now.After(r.Deadline)
}

// SelectionOf identifies what a request selects, without its names.
func SelectionOf(kind string, names ...string) uint64 {
	var text []byte
	for _, part := range append([]string{kind}, names...) {
		text = append(binary.AppendUvarint(text, uint64(len(part))), part...)
	}
	return xxhash.Sum64(text)
}

// repeatKey is the same for the requests that continue each other.
func (r *Receipt) repeatKey() string {
	caller := r.RequestedBy
	if strings.HasSuffix(caller, Unauthenticated) { // a retry can come from another address
		caller = ""
	}
	if rest, ok := strings.CutPrefix(caller, TokenPrefix); ok { // or from another machine with the same token
		name, _, _ := strings.Cut(rest, " ")
		caller = TokenPrefix + name
	}
	return fmt.Sprintf("%s%016x%016x", repeatKeys, r.Selection, SelectionOf(string(r.Kind), r.Reference, caller))
}

// CheckReference accepts the empty reference, and up to MaxReference bytes of printable UTF-8.
func CheckReference(reference string) error {
	if len(reference) > MaxReference {
		return fmt.Errorf("%w: the reference has %d bytes; use at most %d", catalog.ErrInvalid, len(reference), MaxReference)
	}
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	if !utf8.ValidString(reference) || strings.ContainsFunc(reference, unprintable) {
		return fmt.Errorf("%w: the reference must be printable UTF-8 on one line, such as a ticket number", catalog.ErrInvalid)
	}
	return nil
}

// IsReceiptKey reports whether a key of the state table is that of a receipt or its gaps.
func IsReceiptKey(key string) bool {
	return strings.HasPrefix(key, receiptKeys) || strings.HasPrefix(key, coverageKeys) || strings.HasPrefix(key, keptKeys)
}

// isID reports whether a text has the form of a whole ID.
func isID(text string) bool {
	stamp, random, _ := strings.Cut(text, "-")
	_, err := time.Parse(idTime, stamp)
	return err == nil && random != ""
}

// Find returns the receipt with an ID, or else all with that reference, newest first.
func Find(ctx context.Context, state catalog.StateStore, idOrReference string) ([]Receipt, error) {
	if idOrReference == "" {
		return nil, nil
	}
	if isID(idOrReference) {
		tasks, err := loadTasks(ctx, state, idOrReference)
		if err != nil {
			return nil, err
		}
		if len(tasks) > 0 {
			return []Receipt{tasks[0].Receipt}, nil
		}
	}
	all, err := Receipts(ctx, state)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(r Receipt) bool { return r.Reference != idOrReference }), nil
}

// Receipts returns every receipt, newest first.
func Receipts(ctx context.Context, state catalog.StateStore) ([]Receipt, error) {
	// The gaps are read first, because a receipt is pending again when its last gap is closed.
	coverage, err := listCoverage(ctx, state)
	if err != nil {
		return nil, err
	}
	records, err := catalog.AllState(ctx, state, receiptKeys)
	if err != nil {
		return nil, fmt.Errorf("list the receipts: %w", err)
	}
	all := make([]Receipt, len(records))
	for i := range records {
		id := strings.TrimPrefix(records[i].Key, receiptKeys)
		if err := all[i].decode(records[i], coverage[id]); err != nil {
			return nil, err
		}
	}
	// An ID has only whole seconds.
	slices.SortStableFunc(all, func(a, b Receipt) int { return b.Requested.Compare(a.Requested) })
	return all, nil
}
