package erasure

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// coverageKeys have the Coverage of the receipts that have or had gaps. It is a record of its own,
// because release 0.7.0 drops the fields that it does not know whenever it updates a receipt.
const coverageKeys = statetable.Erasure + "coverage/"

// The codes of the gaps for which a receipt is partial.
const (
	GapUncertain  = "uncertain"
	GapUnreadable = "unreadable"
	GapUnseen     = "outside-log"
	GapUnchecked  = "unchecked"
	GapLimited    = "limited-token"
)

// Search is what a request has searched, and what it could not. The zero value has no gaps.
type Search struct {
	// Digest identifies the selection as it was named, and every criterion. Without one, the
	// request repeats no earlier search.
	Digest []byte
	// Began is the catalog's time before the rows were published and searched.
	Began time.Time
	// LimitedTo has the searched prefixes, if the token covers only a part of the selection.
	LimitedTo []string
	// Uncertain rows were read, and may match. Unreadable ones are damaged or lost. Unseen ones
	// are outside the log, such as in a quarantine.
	Uncertain, Unreadable, Unseen uint64
	// Kept has the positions of some or all uncertain rows, and Erased those of the matches.
	Kept, Erased []Entry
	// DamagedTo has the last unreadable seq of each chain that has one.
	DamagedTo map[segment.Chain]segment.Seq
	// Reviewed means that the caller has reviewed the uncertain and unreadable rows, and keeps them.
	Reviewed bool
}

// Open reports whether the request leaves gaps, so that its receipt will be partial.
func (s *Search) Open() bool {
	c := s.coverage("", time.Time{})
	return c.open()
}

func (s *Search) coverage(by string, now time.Time) Coverage {
	c := Coverage{Unseen: s.Unseen, Limited: len(s.LimitedTo) > 0, LimitedTo: s.LimitedTo}
	if !s.Reviewed {
		c.Uncertain, c.Unreadable = s.Uncertain, s.Unreadable
	} else if rows := s.Uncertain + s.Unreadable; rows > 0 {
		c.Review = Review{By: by, At: now, Rows: rows}
	}
	return c
}

// fingerprint is short and differs between receipts, so that it can recognise a repeated search
// but reveals little about the values. With more bits, trying every phone number would find the value.
func (s *Search) fingerprint(receiptID string) uint32 {
	if len(s.Digest) == 0 {
		return 0
	}
	sum := sha256.Sum256(slices.Concat([]byte(receiptID), s.Digest))
	return max(uint32(binary.BigEndian.Uint16(sum[:])), 1)
}

// Review records that someone has reviewed rows that may match, and has kept them.
type Review struct {
	By   string    `json:"by,omitempty"`
	At   time.Time `json:"at"`
	Rows uint64    `json:"rows"`
}

// Coverage is what a receipt's request named but did not search, and how that was resolved.
type Coverage struct {
	// These count the rows that may still match, as in Search.
	Uncertain  uint64 `json:"uncertain,omitempty"`
	Unreadable uint64 `json:"unreadable,omitempty"`
	Unseen     uint64 `json:"unseen,omitempty"`
	// Unclassified rows were counted by release 0.7.0, which recorded neither their kind nor the search.
	Unclassified uint64 `json:"-"`
	// Limited means that the streams outside LimitedTo have not been searched.
	Limited   bool     `json:"limited,omitempty"`
	LimitedTo []string `json:"limited_to,omitempty"`

	Review Review `json:"review,omitzero"`
	// Listed is stored while rows await a review, and after one, which can be repeated.
	Listed Listing `json:"listed,omitzero"`
	// ResolvedBy is the receipt of the later request that closed the last gap, if that has its own.
	ResolvedBy string `json:"resolved_by,omitempty"`

	// These find and recognise a later request. They are stored only while there is a gap.
	Reference   string    `json:"reference,omitempty"`
	Fingerprint uint32    `json:"fingerprint,omitempty"`
	Searched    time.Time `json:"searched_at,omitzero"`
}

func (c *Coverage) classified() uint64 { return c.Uncertain + c.Unreadable + c.Unseen }

func (c *Coverage) open() bool { return c.classified()+c.Unclassified > 0 || c.Limited }

// recorded reports whether there is anything to store.
func (c *Coverage) recorded() bool {
	return c.classified() > 0 || len(c.LimitedTo) > 0 || c.Review.Rows > 0 || c.ResolvedBy != ""
}

// Gaps returns why the receipt is partial, or will be once its rows have left the buckets.
func (r *Receipt) Gaps() (gaps []Reason) {
	c := &r.Coverage
	add := func(rows uint64, code, detail string) {
		if rows > 0 {
			gaps = append(gaps, Reason{code, printable.Count(int(rows), "row") + " " + detail})
		}
	}
	add(c.Uncertain, GapUncertain, "may match; use this reference to erase the rest, or to record a review")
	add(c.Unreadable, GapUnreadable, "could not be read; repair the damage and repeat the request, or record a review")
	add(c.Unseen, GapUnseen, "or more could not be searched in a quarantine or on a failed writer's disk; salvage or delete them, and repeat the request. A salvaged quarantine keeps its bytes until you run strandline quarantine rm")
	add(c.Unclassified, GapUnchecked, "could not be read or parsed; repeat the request, and record a review")
	if c.Limited {
		gaps = append(gaps, Reason{GapLimited, "the token covers only a part of the selection; repeat the request with a token that covers all of it"})
	}
	return gaps
}

// Finish sets the final state. Call it once no bucket has a copy of the receipt's rows.
func (r *Receipt) Finish() {
	r.State = Complete
	if r.Coverage.open() {
		r.State = Partial
	}
}

// decode reads a receipt and its coverage, which may be missing. The gaps decide the final state,
// because release 0.7.0 stores every finished receipt as complete.
func (r *Receipt) decode(receipt, coverage catalog.StateRecord) error {
	if err := statetable.Decode(receipt, r); err != nil {
		return err
	}
	if err := statetable.Decode(coverage, &r.Coverage); err != nil {
		return err
	}
	r.Coverage.Unclassified = r.Unchecked - min(r.Unchecked, r.Coverage.classified())
	if r.State == Complete {
		r.Finish()
	}
	return nil
}

// setCoverage returns the changes that store c and the kept rows. They are guarded by those of Save.
func (t *Task) setCoverage(c Coverage, kept []Entry) ([]catalog.StateChange, error) {
	if !c.open() {
		c.Reference, c.Fingerprint, c.Searched = "", 0, time.Time{}
	}
	if c.Uncertain == 0 {
		kept = nil
	}
	if c.Uncertain+c.Unreadable+c.Review.Rows == 0 {
		c.Listed = Listing{}
	}
	hadRecords := t.Coverage.recorded()
	t.Coverage, t.Unchecked = c, c.classified()+c.Unclassified
	if !c.recorded() && !hadRecords {
		return nil, nil
	}
	if !c.recorded() {
		return t.deleteCoverage(), nil
	}
	value, err := json.Marshal(&c)
	if err != nil {
		return nil, fmt.Errorf("encode the gaps of receipt %s: %w", t.ID, err)
	}
	positions, err := keptChange(t.ID, kept)
	return []catalog.StateChange{{Key: coverageKeys + t.ID, Value: value, Expect: catalog.AnyVersion}, positions}, err
}

func (t *Task) deleteCoverage() []catalog.StateChange {
	return []catalog.StateChange{
		{Key: coverageKeys + t.ID, Expect: catalog.AnyVersion, Delete: true},
		{Key: keptKeys + t.ID, Expect: catalog.AnyVersion, Delete: true},
	}
}

// listCoverage returns the records by the ID of their receipt.
func listCoverage(ctx context.Context, state catalog.StateStore) (map[string]catalog.StateRecord, error) {
	records, err := catalog.AllState(ctx, state, coverageKeys)
	if err != nil {
		return nil, fmt.Errorf("list the gaps of the receipts: %w", err)
	}
	byID := make(map[string]catalog.StateRecord, len(records))
	for _, r := range records {
		byID[strings.TrimPrefix(r.Key, coverageKeys)] = r
	}
	return byID, nil
}

// CountPartial reads every receipt.
func CountPartial(ctx context.Context, state catalog.StateStore) (int, error) {
	all, err := Receipts(ctx, state)
	if err != nil {
		return 0, err
	}
	return len(slices.DeleteFunc(all, func(r Receipt) bool { return r.State != Partial })), nil
}
