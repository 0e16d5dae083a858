package streamops

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

const (
	// maxLagRefs per chain are listed. The lag in the rest of the chain is extrapolated.
	maxLagRefs = 50_000
	// maxLagRows per chain are downloaded to replace an estimate.
	maxLagRows = 25_000
)

// PrefixCounter reads the rows of a prefix from a position to a chain's end. It returns their number, and the first one.
type PrefixCounter func(ctx context.Context, prefix string, chain segment.Chain, from ShardPosition) (rows int64, first segment.Seq, _ error)

// chainLag is what a prefix cursor has not acknowledged in one chain.
type chainLag struct {
	rows      int64
	oldest    segment.Seq // 0 if no row is waiting
	estimated bool
}

// prefixStatus measures a prefix cursor. Its cost grows with the unread part of the chains, not with the streams.
func (m *Manager) prefixStatus(ctx context.Context, rec *catalog.StateRecord, q *CursorQuery) (CursorStatus, error) {
	c, err := decodePrefixCursor(rec)
	if err != nil {
		return CursorStatus{}, err
	}
	status := CursorStatus{CursorID: CursorID{Name: c.id.Name}, Prefix: &c.id.Prefix, Updated: rec.Updated.UTC(), LagSeconds: new(0.0)}
	members, _, err := m.listMembers(ctx, c.id, MemberLease)
	if err != nil {
		return status, err
	}
	status.Members = len(members)
	epochs, err := m.EpochsAfter(ctx, c.Epoch)
	if err != nil {
		return status, err
	}
	for _, top := range epochs {
		for shard := range segment.Shard(top.Shards) {
			c.progressIn(segment.Chain{Epoch: top.Epoch, Shard: shard})
		}
	}
	for _, p := range c.Chains {
		if p.Finished {
			continue
		}
		if err := m.addChainLag(ctx, &status, p, q); err != nil {
			return status, fmt.Errorf("%s: %w", c.id, err)
		}
	}
	return status, nil
}

func (m *Manager) addChainLag(ctx context.Context, status *CursorStatus, p *ChainProgress, q *CursorQuery) error {
	id := PrefixCursorID{*status.Prefix, status.Name}
	at, row, err := m.Resolve(ctx, p.Chain, p.At)
	if err != nil {
		return err
	}
	status.Trimmed = status.Trimmed || p.Deleted >= at.Next
	exact := q.Measurement.effort == ReadAlways
	if at.Next <= row.WatermarkSeq {
		if exact && !status.Trimmed {
			if status.Trimmed, err = m.ExpiredUnread(ctx, id.Prefix, &row, at.Next); err != nil {
				return err
			}
		}
		at = PublishedPosition(row.WatermarkSeq + 1)
	}
	lag, err := m.publishedLag(ctx, id, &row, at.Next)
	if err != nil {
		return err
	}
	if q.CountPrefix != nil {
		counted, from := lag, at
		if recount := exact && lag.rows > 0 && lag.rows <= maxLagRows; recount {
			counted = chainLag{}
		} else if at.Next < row.NextSeq {
			from = PublishedPosition(row.NextSeq)
		}
		// The catalog's figure is still useful if the rows cannot be read.
		rows, first, err := q.CountPrefix(ctx, id.Prefix, p.Chain, from)
		if lag.estimated = true; err == nil {
			lag = chainLag{counted.rows + rows, cmp.Or(counted.oldest, first), counted.estimated}
		}
	}
	status.Lag += lag.rows
	status.Estimated = status.Estimated || lag.estimated
	if lag.oldest == 0 || status.LagSeconds == nil {
		return nil
	}
	age, known, err := m.ageOf(ctx, &row, lag.oldest)
	if status.LagSeconds = new(max(*status.LagSeconds, age.Round(time.Millisecond).Seconds())); !known {
		status.LagSeconds = nil
	}
	return err
}

// publishedLag counts from the chain's refs, and divides those that the position lies within.
func (m *Manager) publishedLag(ctx context.Context, id PrefixCursorID, row *catalog.ChainRow, next segment.Seq) (lag chainLag, _ error) {
	for from, listed := next, 0; from < row.NextSeq; listed += batchSize {
		if listed >= maxLagRefs {
			lag.rows, lag.estimated = int64(float64(lag.rows)*float64(row.NextSeq-next)/float64(from-next)), true
			break
		}
		refs, err := m.cat.ChainRefs(ctx, row.Chain, from, batchSize)
		if err != nil {
			return lag, err
		}
		for i := range refs {
			if ref := &refs[i]; ref.First < row.NextSeq && ref.Kind != catalog.RefLost && id.Covers(ref.Stream) {
				lag.add(ref, next)
			}
		}
		if len(refs) < batchSize {
			break
		}
		from = refs[batchSize-1].Last + 1
	}
	return lag, nil
}

func (l *chainLag) add(ref *catalog.Ref, next segment.Seq) {
	first := max(ref.First, next)
	unread := float64(ref.Last-first+1) / float64(ref.Last-ref.First+1)
	l.rows += max(withoutHoles(ref, int64(float64(ref.Rows)*unread)), 1)
	l.oldest = min(cmp.Or(l.oldest, first), first)
	l.estimated = l.estimated || first != ref.First || ref.Codec.HasGaps()
}

// ageOf returns the time since a row's segment was sealed, or since a measurement first saw it unpublished.
func (m *Manager) ageOf(ctx context.Context, row *catalog.ChainRow, seq segment.Seq) (_ time.Duration, known bool, _ error) {
	if seq >= row.NextSeq {
		return m.lag.seenFor("~"+row.Chain.String(), Place{segment.Pos{Epoch: row.Epoch, Seq: seq}, -1}), true, nil
	}
	arrived, err := m.arrivalIn(ctx, row.Chain, seq, map[segment.Chain]bool{})
	if err != nil {
		return 0, false, err
	}
	now, err := m.cat.Now(ctx)
	return max(now.Sub(arrived), 0), !arrived.IsZero(), err
}
