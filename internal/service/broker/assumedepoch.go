package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/segment"
)

// A seq or a shard without an epoch is in the session's epoch, so a reader never gets old rows
// twice. If it could also mean live rows of an earlier epoch, the caller gets a warning. The request
// is refused only if the seq does not exist in the session's epoch: a program that has finished the
// earlier epochs passes such seqs and shards too, and its results are right.

const (
	// epochCheckTime bounds the check, because an owner can serve its rows without the catalog.
	epochCheckTime = 2 * time.Second
	// epochCheckPause follows a check that timed out, so that not every poll waits for a hung catalog.
	epochCheckPause = 10 * time.Second
	// maxNamedChains keeps a warning short enough for an HTTP header.
	maxNamedChains = 8
)

var errEpochCheckTime = fmt.Errorf("check the earlier epochs: %w", context.DeadlineExceeded)

// BareSeq is a seq that was given without an epoch. The zero value is none.
type BareSeq struct {
	segment.Pos      // in the assumed epoch
	After       bool // it precedes the first wanted row
	End         bool // it is the last wanted row, which need not exist
}

// BareSeq returns the position if it was given without an epoch.
func (p Position) BareSeq() BareSeq {
	if !p.Bare {
		return BareSeq{}
	}
	return BareSeq{Pos: p.Pos}
}

// passed returns the seq before the row that b selects.
func (b BareSeq) passed() segment.Seq {
	if b.After || b.Seq == 0 {
		return b.Seq
	}
	return b.Seq - 1
}

// BareStart returns the bare seq that decides where the range begins, if there is one. A bare
// end includes all earlier epochs, unless rows are counted back from it.
func (r *Range) BareStart() BareSeq {
	if r.BareFrom.Seq == 0 && r.FromEnd {
		return BareSeq{Pos: r.BareTo.Pos, End: true}
	}
	return r.BareFrom
}

// NamesEpoch reports whether a bound of the range was given with its epoch.
func (r *Range) NamesEpoch() bool {
	return r.From.Epoch != r.BareFrom.Epoch || r.To.Epoch != r.BareTo.Epoch
}

// CheckStreamEpoch returns a warning or ErrInvalid if a bare seq could mean a stream's live rows in
// an earlier epoch.
func (s *Session) CheckStreamEpoch(ctx context.Context, stream string, seq BareSeq) (warning string, _ error) {
	return s.checkStreamEpoch(ctx, access.View, stream, seq)
}

// CheckResetEpoch is CheckStreamEpoch for ResetCursor, whose caller needs no right to read.
func (s *Session) CheckResetEpoch(ctx context.Context, stream string, seq BareSeq) (warning string, _ error) {
	return s.checkStreamEpoch(ctx, access.Admin, stream, seq)
}

func (s *Session) checkStreamEpoch(ctx context.Context, scope, stream string, seq BareSeq) (warning string, _ error) {
	if err := s.AuthorizeStream(scope, stream); err != nil {
		return "", err
	}
	if seq.Epoch <= 1 {
		return "", nil
	}
	if err := CheckReadable(stream); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, epochCheckTime, errEpochCheckTime)
	defer cancel()
	return s.checkEpoch(ctx, assumedEpoch{
		seq: seq, chain: segment.Chain{Epoch: seq.Epoch, Shard: s.ChainOf(stream).Shard},
		precedes: func(shards uint32) []segment.Shard { return []segment.Shard{segment.ShardOf(stream, shards)} },
		spelling: func(old *catalog.ChainRow) (string, error) { return s.streamSpelling(ctx, stream, seq, old) },
		explicit: seq.String(),
	})
}

// CheckShardEpoch is CheckStreamEpoch for a range of a shard, if neither names an epoch.
func (s *Session) CheckShardEpoch(ctx context.Context, ref ShardRef, r Range) (warning string, _ error) {
	if err := s.Authorize(access.View); err != nil {
		return "", err
	}
	if ref.Epoch != 0 || r.NamesEpoch() || s.number <= 1 {
		return "", nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, epochCheckTime, errEpochCheckTime)
	defer cancel()
	return s.checkEpoch(ctx, assumedEpoch{
		seq: r.BareFrom, chain: s.Chain(ref),
		precedes: func(shards uint32) []segment.Shard {
			if uint32(ref.Shard) >= s.Shards() {
				return []segment.Shard{ref.Shard}
			}
			return catalog.Feeding(shards, s.Shards(), ref.Shard)
		},
		spelling: func(old *catalog.ChainRow) (string, error) {
			if !s.mayHaveLiveRows(ctx, old) {
				return "", nil
			}
			return fmt.Sprintf("shard %d with %s", old.Shard, epochOption(old.Epoch)), nil
		},
		explicit: epochOption(s.number),
	})
}

func epochOption(e segment.Epoch) string { return fmt.Sprintf("--epoch %d (HTTP: epoch=%[1]d)", e) }

// NoSuchShardText explains that a chain is not among the shards of its epoch.
func NoSuchShardText(c segment.Chain, shards uint32) string {
	text := fmt.Sprintf("shard %d: epoch %d has the shards 0 to %d", c.Shard, c.Epoch, shards-1)
	if c.Epoch > 1 {
		text += "; for a shard of an earlier epoch, see strandline topology show, and use --epoch (HTTP: epoch=)"
	}
	return text
}

// assumedEpoch is a request that names no epoch.
type assumedEpoch struct {
	chain segment.Chain // what it is taken to mean
	seq   BareSeq       // zero for a whole shard
	// precedes returns the shards that it could mean in an epoch with so many.
	precedes func(shards uint32) []segment.Shard
	// spelling returns how to request an earlier chain's live rows, or "" if it could mean none.
	spelling func(old *catalog.ChainRow) (string, error)
	explicit string // how to request chain
}

func (a *assumedEpoch) String() string {
	if a.seq.Seq == 0 {
		return fmt.Sprintf("shard %d means epoch %d", a.chain.Shard, a.chain.Epoch)
	}
	return fmt.Sprintf("seq %d means epoch %d", a.seq.Seq, a.chain.Epoch)
}

func (a *assumedEpoch) unchecked() string {
	return fmt.Sprintf("%s, and the earlier epochs could not be checked for live rows: name the epoch, as in %s", a, a.explicit)
}

func (e *epoch) checkEpoch(ctx context.Context, a assumedEpoch) (warning string, _ error) {
	if at := e.earlier.timedOut.Load(); at != nil && time.Since(*at) < epochCheckPause {
		return a.unchecked(), nil
	}
	defer func() {
		if errors.Is(context.Cause(ctx), errEpochCheckTime) {
			e.earlier.timedOut.Store(new(time.Now()))
		}
	}()
	spellings, issued, err := e.earlierMeanings(ctx, &a)
	if err != nil {
		e.opts.Logger.Debug("cannot check the earlier epochs", "err", err)
		return a.unchecked(), nil
	}
	if !issued {
		return "", nil
	}
	last, beyondEnd := e.endsBefore(ctx, a.chain, a.seq)
	advice := fmt.Sprintf("use %s, or %s for epoch %d only", strings.Join(spellings, ", "), a.explicit, a.chain.Epoch)
	switch {
	case len(spellings) > 0 && beyondEnd:
		return "", fmt.Errorf("%w: %s, which has no such row yet, but an earlier epoch has live rows: %s", ErrInvalid, &a, advice)
	case len(spellings) > 0:
		return fmt.Sprintf("%s, but an earlier epoch has live rows: %s", &a, advice), nil
	case beyondEnd && last > 0: // a seq of an expired epoch skips the new rows
		return fmt.Sprintf("%s, which has no such row yet: if the seq is from an earlier epoch, continue from %d.1", &a, a.chain.Epoch), nil
	case 0 < last && last < a.seq.passed():
		return fmt.Sprintf("%s, whose uploaded rows end at %d: if the seq is from an earlier epoch, continue from %d.1", &a, last, a.chain.Epoch), nil
	}
	return "", nil
}

// earlierMeanings returns the spellings for earlier epochs, oldest first. issued means that one of
// them reached the seq, even if its rows are gone.
func (b *Broker) earlierMeanings(ctx context.Context, a *assumedEpoch) (spellings []string, issued bool, _ error) {
	epochs, err := b.epochsBefore(ctx, a.chain.Epoch)
	if err != nil {
		return nil, false, err
	}
	for _, chains := range epochs {
		for _, shard := range a.precedes(uint32(len(chains))) {
			if int(shard) >= len(chains) || !mayHaveReached(&chains[shard], a.seq.passed()) {
				continue
			}
			issued = true
			spelling, err := a.spelling(&chains[shard])
			switch {
			case err != nil:
				return nil, false, err
			case spelling == "":
			case len(spellings) == maxNamedChains:
				return append(spellings, "further ones in strandline topology show"), true, nil
			default:
				spellings = append(spellings, fmt.Sprintf("%s for epoch %d", spelling, chains[shard].Epoch))
			}
		}
	}
	return spellings, issued, nil
}

// mayHaveReached allows for the unpublished rows of a chain that is still being closed.
func mayHaveReached(old *catalog.ChainRow, seq segment.Seq) bool {
	return !old.Closed || max(seq, 1) < old.NextSeq
}

// streamSpelling also counts the row before the wanted one. A reader that stopped at the last row
// of an epoch would otherwise skip the first rows of the next.
func (b *Broker) streamSpelling(ctx context.Context, stream string, seq BareSeq, old *catalog.ChainRow) (string, error) {
	meant := segment.Pos{Epoch: old.Epoch, Seq: seq.Seq}
	if !old.Closed {
		return meant.String(), nil
	}
	from := segment.Pos{Epoch: old.Epoch, Seq: max(seq.passed(), 1)}
	p, err := b.catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, From: from, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		return "", nil // a closed chain is fully registered
	}
	if err != nil || !slices.ContainsFunc(p.Refs, func(r catalog.Ref) bool { return r.Epoch == old.Epoch }) {
		return "", err
	}
	oldest := p.LiveIn(old.Epoch)
	if seq.After && oldest.Seq > 0 {
		oldest.Seq--
	}
	return later(meant, oldest).String(), nil
}

// endsBefore reports whether a chain is known to end before a start, and its last visible seq. Only
// the owner knows the end of a chain that may have unpublished rows.
func (b *Broker) endsBefore(ctx context.Context, c segment.Chain, start BareSeq) (last segment.Seq, _ bool) {
	if start.End || start.passed() == 0 {
		return 0, false
	}
	if log := b.LogOf(c); log.Exists() && b.serves(ctx, c) {
		_, next, err := log.Span(ctx)
		last = max(next, 1) - 1
		return last, err == nil && last < start.passed()
	}
	origin, _ := b.chainOrigin(ctx, c, segment.Pos{})
	row, err := b.catalog.Chain(ctx, c)
	mayBeMirrored := row.Term > 0 && b.Mirrors(ctx)
	last = max(row.NextSeq, 1) - 1
	endIsKnown := err == nil && origin.Published && !origin.Indexed && !mayBeMirrored
	return last, endIsKnown && last < start.passed()
}
