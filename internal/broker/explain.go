package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// Question is what Explain is asked: a Key, or a Stream and a Pos, which is first, last, tip or a position.
type Question struct {
	Key, Stream, Pos string
	Read             bool // also read the row, to verify it
}

// Explain reports why an object exists or where a row is stored.
func (s *Session) Explain(ctx context.Context, q Question) (*check.Explanation, error) {
	if err := s.Authorize(access.View); err != nil {
		return nil, err
	}
	e, err := s.inspector.Explain(ctx, q)
	if err != nil || e.Row == nil {
		return e, err
	}
	if at, notPosition := ParsePosition("POS", q.Pos, e.Row.Epoch); notPosition == nil {
		if err := s.checkBareSeq(ctx, q.Stream, at.BareEnd()); err != nil {
			return nil, err
		}
	}
	return e, nil
}

func (n nodeInspector) Explain(ctx context.Context, q Question) (*check.Explanation, error) {
	x := &check.Explainer{Catalog: n.Catalog, Classes: n.Classes}
	if q.Stream == "" && q.Pos == "" {
		return explainKey(ctx, x, q.Key)
	}
	row := check.RowQuestion{Stream: q.Stream, Read: q.Read}
	switch q.Pos {
	case "first":
		row.Word = check.FirstRow
	case "last", "tip":
		row.Word = check.LastRow
	default:
		tops, err := n.Catalog.Topologies(ctx)
		if err != nil {
			return nil, err
		}
		var newest segment.Epoch
		if len(tops) > 0 {
			newest = node.Newest(tops).Epoch
		}
		at, err := ParsePosition("POS", q.Pos, newest)
		if err != nil || at.Seq == 0 {
			return nil, fmt.Errorf("%w: POS %q: use first, last, SEQ from 1, EPOCH.SEQ or a token like e1.t3.4711", ErrInvalid, q.Pos)
		}
		if len(tops) > 0 && catalog.EpochIn(tops, at.Epoch) == nil {
			return nil, fmt.Errorf("%w: POS %s: there is no epoch %d; see strandline topology show", ErrInvalid, q.Pos, at.Epoch)
		}
		row.Pos, row.Token = at.Pos, at.Token
	}
	return x.Row(ctx, row)
}

// explainKey recognises a stream that was given in place of a key.
func explainKey(ctx context.Context, x *check.Explainer, key string) (*check.Explanation, error) {
	e, err := x.Key(ctx, key)
	if _, notKey := segment.ParseKey(key); !errors.Is(err, check.ErrNothing) || notKey == nil {
		return e, err
	}
	if _, serr := x.Catalog.Stream(ctx, key); serr == nil {
		return nil, fmt.Errorf("%w: %q is a stream: add a position, as in strandline explain %s last", ErrInvalid, key, key)
	}
	return nil, err
}
