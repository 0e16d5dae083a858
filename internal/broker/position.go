package broker

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/strandline/strandline/segment"
)

// Position is a position that a user gave. The zero value is none.
type Position struct {
	segment.Pos
	// Token is set if the position was given as one. It must be checked against the history.
	Token *segment.Token
	// Bare means that the position was given without an epoch.
	Bare bool
}

// ParsePosition reads SEQ, EPOCH.SEQ or a token. A bare seq is in the given epoch, and the empty
// text is no position. Errors name the argument.
func ParsePosition(name, text string, epoch segment.Epoch) (Position, error) {
	p, err := ParseAfter(name, text, epoch)
	if p.Token != nil && p.Seq == 0 {
		return Position{}, fmt.Errorf("%w: %s=%s: seq 0 is only valid for after", ErrInvalid, name, p.Token)
	}
	return p, err
}

// ParseAfter is ParsePosition for the position before a row, whose token may have seq 0.
func ParseAfter(name, text string, epoch segment.Epoch) (Position, error) {
	if text == "" {
		return Position{}, nil
	}
	if strings.HasPrefix(text, "e") {
		tok, err := segment.ParseToken(text)
		if err != nil {
			return Position{}, fmt.Errorf("%w: %s: %w", ErrInvalid, name, err)
		}
		return Position{Pos: tok.Pos(), Token: &tok}, nil
	}
	seqText, valid := text, true
	epochText, rest, hasEpoch := strings.Cut(text, ".")
	if hasEpoch {
		e, err := strconv.ParseUint(epochText, 10, 32)
		epoch, seqText, valid = segment.Epoch(e), rest, err == nil && e != 0
	}
	seq, err := strconv.ParseUint(seqText, 10, 64)
	if !valid || err != nil || seq == 0 {
		return Position{}, fmt.Errorf("%w: %s=%q: use a seq from 1, EPOCH.SEQ, or a token like e1.t3.4711", ErrInvalid, name, text)
	}
	return Position{Pos: segment.Pos{Epoch: epoch, Seq: segment.Seq(seq)}, Bare: !hasEpoch}, nil
}

// ParseRange reads the positions of a Range: from and to are inclusive, and after is the position
// before the first row.
func ParseRange(from, after, to string, epoch segment.Epoch) (r Range, err error) {
	first, err := ParsePosition("from", from, epoch)
	if err != nil {
		return r, err
	}
	bare := first.BareSeq()
	if after != "" {
		if from != "" {
			return r, fmt.Errorf("%w: use from or after, not both", ErrInvalid)
		}
		if first, err = ParseAfter("after", after, epoch); err != nil {
			return r, err
		}
		if first.Seq == math.MaxUint64 {
			return r, fmt.Errorf("%w: after=%d: no position can follow it", ErrInvalid, first.Seq)
		}
		bare = first.BareSeq()
		bare.After = first.Bare
		first.Pos = first.Next()
	}
	last, err := ParsePosition("to", to, epoch)
	if err == nil && to != "" && after == "" && last.Less(first.Pos) {
		err = fmt.Errorf("%w: to=%d is before from=%d", ErrInvalid, last.Seq, first.Seq)
	}
	return Range{From: first.Pos, To: last.Pos, Token: first.Token, Resumed: after != "", BareFrom: bare, BareTo: last.BareEnd()}, err
}

// lastReceived returns the position of a row that the caller has, or zero.
func lastReceived(r *Range) segment.Pos {
	afterToken := r.Token != nil && r.Token.Pos().Less(r.From)
	if (r.Resumed || afterToken) && r.From.Seq > 1 {
		return segment.Pos{Epoch: r.From.Epoch, Seq: r.From.Seq - 1}
	}
	return segment.Pos{}
}
