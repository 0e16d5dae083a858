package broker

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// A misspelt prefix, field or position matches nothing, which looks like a completed erasure. So a
// request is refused if it names something that the search has not found. An erasure can itself be
// the cause of that, so its receipt keeps hashes of what it has found, and a repeated request passes.

// judge follows the whole search, and precedes the commit.
func (e *erasing) judge(ctx context.Context) error {
	e.commit.Request.Named, e.receipts = nil, nil // of an earlier attempt
	for _, check := range []func(context.Context) error{e.checkSelectionExists, e.checkFieldsExist, e.checkPositionsExist, e.checkValuesMatch, e.checkReviewed} {
		if err := check(ctx); err != nil {
			return err
		}
	}
	if e.q.Judge == nil {
		return nil
	}
	return e.q.Judge(&e.found.Findings)
}

// unlessErasedBefore returns the refusal, unless a receipt shows that all the names have existed.
func (e *erasing) unlessErasedBefore(ctx context.Context, refusal error, names ...uint64) error {
	unknown, err := e.neverErased(ctx, names)
	if err != nil {
		return err
	}
	if len(unknown) > 0 {
		return refusal
	}
	return nil
}

func (e *erasing) neverErased(ctx context.Context, names []uint64) (_ []uint64, err error) {
	if e.receipts == nil {
		if e.receipts, err = erasure.Receipts(ctx, e.State()); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(slices.Clone(names), func(name uint64) bool {
		return slices.ContainsFunc(e.receipts, func(r erasure.Receipt) bool { return r.HasFound(name) })
	}), nil
}

// nameOf identifies a field or the positions within the selection.
func (e *erasing) nameOf(kind, name string) uint64 {
	return erasure.SelectionOf(kind, strconv.FormatUint(e.selection, 16), name)
}

func (e *erasing) checkSelectionExists(ctx context.Context) error {
	// A stream whose first rows are outside the log is not in the catalog yet.
	if e.found.Selected > 0 || e.found.Unseen > 0 {
		return nil
	}
	if e.q.Stream != "" {
		return e.unlessErasedBefore(ctx, chainread.NoStream(e.q.Stream), e.selection)
	}
	if e.q.Prefix == nil || *e.q.Prefix == "" {
		return nil
	}
	prefix := *e.q.Prefix
	missed, _, err := e.topicMissedBy(ctx, prefix)
	if err != nil {
		return err
	}
	if missed != "" {
		return fmt.Errorf("%w: no stream has the prefix %q, and it does not cover the Kafka topic %s, so nothing was erased; select the topic instead", ErrInvalid, prefix, missed)
	}
	return e.unlessErasedBefore(ctx, fmt.Errorf("%w: no stream has the prefix %q, so nothing was erased; see strandline streams", ErrInvalid, prefix), e.selection)
}

func (e *erasing) checkFieldsExist(ctx context.Context) error {
	if e.q.Fields == nil || e.found.Searched == 0 {
		return nil
	}
	seen, unseen := e.q.Fields()
	for _, path := range seen {
		e.commit.Request.Named = append(e.commit.Request.Named, e.nameOf("field", path))
	}
	e.missingFields = unseen
	// Rows that were not decoded can have any field. They are reported, so the request cannot pass silently.
	undecoded := e.found.Opaque + e.found.Unreadable() + e.found.Unseen
	noneDecided := e.found.Uncertain == e.found.Searched
	if len(unseen) == 0 || undecoded > 0 || noneDecided {
		return nil
	}
	names := make([]uint64, len(unseen))
	for i, path := range unseen {
		names[i] = e.nameOf("field", path)
	}
	unknown, err := e.neverErased(ctx, names)
	if err != nil {
		return err
	}
	if len(unknown) == 0 {
		e.missingFields = nil
		return nil
	}
	return fmt.Errorf("%w: no row has the field %q (%s searched), so nothing was erased; check its spelling and case, or leave it out",
		ErrInvalid, unseen[slices.Index(names, unknown[0])], printable.Count(e.found.Searched, "row"))
}

func (e *erasing) checkPositionsExist(ctx context.Context) error {
	if len(e.q.Positions) == 0 {
		return nil
	}
	name := e.nameOf("positions", strconv.FormatUint(digestOf(e.q.Positions), 16))
	e.commit.Request.Named = append(e.commit.Request.Named, name)
	if e.found.Unknown == 0 {
		return nil
	}
	places := e.found.FirstUnknown
	if more := e.found.Unknown - 1; more > 0 {
		places += " or at " + printable.Count(more, "other position")
	}
	return e.unlessErasedBefore(ctx, fmt.Errorf("%w: no row is or was at %s, so nothing was erased; check the positions and the selection", ErrInvalid, places), name)
}

// checkValuesMatch notes the values that have matched, so that the request can be repeated.
func (e *erasing) checkValuesMatch(ctx context.Context) error {
	for _, v := range e.q.MustMatch {
		name := e.nameOf("value", v.Hint)
		if e.found.Values[v.Value].Rows > 0 {
			e.commit.Request.Named = append(e.commit.Request.Named, name)
			continue
		}
		if err := e.unlessErasedBefore(ctx, v.Refusal, name); err != nil {
			return err
		}
	}
	return nil
}

// checkReviewed refuses a review of rows that no earlier request has listed.
func (e *erasing) checkReviewed(ctx context.Context) error {
	if !e.q.KeepReviewed {
		return nil
	}
	search := e.found.AddTo(e.commit.Search)
	err := erasure.CheckReview(ctx, e.State(), &e.commit.Request, &search)
	if chainread.IsAny(err, erasure.ErrOtherSearch, erasure.ErrNotListed) {
		return fmt.Errorf("%w: %w, so nothing was changed; send the request without the review, and review the rows that it lists", ErrInvalid, err)
	}
	return err
}

// digest identifies what the request searches, and for what.
func (e *erasing) digest() []byte {
	var digest []byte
	for _, part := range []uint64{e.selection, e.q.Digest, digestOf(e.q.Positions)} {
		digest = binary.BigEndian.AppendUint64(digest, part)
	}
	return digest
}

// digestOf does not depend on the order of the texts.
func digestOf(texts []string) (sum uint64) {
	for _, text := range texts {
		sum += xxhash.Sum64String(text)
	}
	return sum
}
