package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// A seq or a shard without an epoch is in the session's epoch. It is refused if it could also mean
// live rows of an earlier epoch, or if that cannot be checked.

// maxNamedChains keeps a refusal readable after many reshards.
const maxNamedChains = 8

// BareEnd is BareSeq for a position that ends a range, or names one row.
func (p Position) BareEnd() BareSeq { return BareSeq{Pos: p.BareSeq().Pos, End: true} }

// BareSeq returns the position if it was given without an epoch.
func (p Position) BareSeq() BareSeq {
	if !p.Bare {
		return BareSeq{}
	}
	return BareSeq{Pos: p.Pos}
}

// CheckStreamEpoch returns ErrInvalid if a bare bound of a range could mean a stream's live rows in
// an earlier epoch, or if the range resumes after a position that its epoch has not reached.
func (s *Session) CheckStreamEpoch(ctx context.Context, stream string, r Range) error {
	if err := s.AuthorizeStream(access.View, stream); err != nil {
		return err
	}
	if err := s.checkBareSeq(ctx, stream, r.BareFrom); err != nil {
		return err
	}
	if err := s.checkBareSeq(ctx, stream, r.BareTo); err != nil {
		return err
	}
	return s.checkResume(ctx, s.ChainOf(stream), r)
}

func (e *epoch) checkBareSeq(ctx context.Context, stream string, seq BareSeq) error {
	if seq.Epoch <= 1 {
		return nil
	}
	if err := CheckReadable(stream); err != nil {
		return err
	}
	return e.checkEpoch(ctx, assumedEpoch{
		seq: seq, chain: segment.Chain{Epoch: seq.Epoch, Shard: e.ChainOf(stream).Shard},
		precedes: func(shards uint32) []segment.Shard { return []segment.Shard{segment.ShardOf(stream, shards)} },
		spelling: func(old *catalog.ChainRow) (string, error) { return e.streamSpelling(ctx, stream, seq, old) },
		explicit: seq.String(),
	})
}

// CheckShardEpoch is CheckStreamEpoch for a range of a shard.
func (s *Session) CheckShardEpoch(ctx context.Context, ref ShardRef, r Range) error {
	if err := s.Authorize(access.View); err != nil {
		return err
	}
	if err := s.checkBareShard(ctx, ref, r); err != nil {
		return err
	}
	return s.checkResume(ctx, s.Chain(ref), r)
}

func (s *Session) checkBareShard(ctx context.Context, ref ShardRef, r Range) error {
	if ref.Epoch != 0 || r.NamesEpoch() || s.number <= 1 {
		return nil
	}
	return s.checkEpoch(ctx, assumedEpoch{
		seq: r.BareFrom, chain: s.Chain(ref),
		precedes: func(shards uint32) []segment.Shard {
			if uint32(ref.Shard) >= s.Shards() {
				return []segment.Shard{ref.Shard}
			}
			return catalog.Feeding(shards, s.Shards(), ref.Shard)
		},
		spelling: func(old *catalog.ChainRow) (string, error) {
			live, err := s.hasLiveRows(ctx, old)
			if !live {
				return "", err
			}
			return fmt.Sprintf("shard %d with %s", old.Shard, epochOption(old.Epoch)), nil
		},
		explicit: epochOption(s.number),
	})
}

func epochOption(e segment.Epoch) string { return fmt.Sprintf("--epoch %d (HTTP: epoch=%[1]d)", e) }

// checkShardExists returns ErrInvalid unless a chain is among the shards of its epoch.
func (e *epoch) checkShardExists(ctx context.Context, c segment.Chain) error {
	shards, err := e.shardsIn(ctx, c.Epoch)
	if err != nil {
		return err
	}
	if uint32(c.Shard) < shards {
		return nil
	}
	advice := ""
	if e.number > 1 {
		advice = "; for a shard of another epoch, see strandline topology show, and use --epoch (HTTP: epoch=)"
	}
	return fmt.Errorf("%w: there is no shard %d: epoch %d has the shards 0 to %d%s", ErrInvalid, c.Shard, c.Epoch, shards-1, advice)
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
		return fmt.Sprintf("shard %d", a.chain.Shard)
	}
	return fmt.Sprintf("seq %d", a.seq.Seq)
}

func (b *Broker) checkEpoch(ctx context.Context, a assumedEpoch) error {
	spellings, issued, err := b.earlierMeanings(ctx, &a)
	if err != nil {
		return fmt.Errorf("check whether %s could mean an earlier epoch (%s needs no check): %w", &a, a.explicit, err)
	}
	if len(spellings) > 0 {
		return fmt.Errorf("%w: %s is ambiguous, because an earlier epoch has live rows: use %s, or %s for epoch %d",
			ErrInvalid, &a, strings.Join(spellings, ", "), a.explicit, a.chain.Epoch)
	}
	if issued && b.endsBefore(ctx, a.chain, a.seq) { // a seq of an expired epoch would skip the new rows
		return fmt.Errorf("%w: %s is ambiguous, because only an earlier epoch has reached it: use %d.1 for all rows after that epoch, or %s for epoch %[3]d",
			ErrInvalid, &a, a.chain.Epoch, a.explicit)
	}
	return nil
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
			if int(shard) >= len(chains) || !mayHaveReached(&chains[shard], a.seq.Passed()) {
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

// streamSpelling also counts live rows before the seq. A reader that stopped after the stream's last
// row of an epoch would otherwise skip the first rows of the next.
func (b *Broker) streamSpelling(ctx context.Context, stream string, seq BareSeq, old *catalog.ChainRow) (string, error) {
	meant := segment.Pos{Epoch: old.Epoch, Seq: seq.Seq}
	if !old.Closed {
		return meant.String(), nil
	}
	p, err := b.catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, From: segment.Pos{Epoch: old.Epoch, Seq: 1}, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		return "", nil // a closed chain is fully registered
	}
	if err != nil || !slices.ContainsFunc(p.Refs, func(r catalog.Ref) bool { return r.Epoch == old.Epoch }) {
		return "", err
	}
	if seq.End {
		return meant.String(), nil
	}
	oldest := p.LiveIn(old.Epoch)
	if seq.After && oldest.Seq > 0 {
		oldest.Seq--
	}
	return segment.Later(meant, oldest).String(), nil
}

// endsBefore reports whether a chain is known to end before a start. Only the owner knows the end
// of a chain that may have rows on one disk.
func (b *Broker) endsBefore(ctx context.Context, c segment.Chain, start BareSeq) bool {
	if start.End || start.Passed() == 0 {
		return false
	}
	if log := b.LogOf(c); log.Exists() && b.serves(ctx, c) {
		_, next, err := log.Span(ctx)
		return err == nil && next <= start.Passed()
	}
	if origin := b.rows.ChainOrigin(ctx, c); !origin.Complete() && !origin.Indexed {
		return false
	}
	mirrored, err := b.rows.MirroredEnd(ctx, c) // first, because rows move from the mirror to the catalog
	if err != nil || mirrored.Seq >= start.Passed() {
		return false
	}
	row, err := b.catalog.Chain(ctx, c)
	return err == nil && row.NextSeq <= start.Passed()
}
