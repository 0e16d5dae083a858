package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// holder is who may have a chain's unpublished rows.
type holder struct {
	chain segment.Chain
	term  segment.Term
	state holderState
	// leased means that its lease has not ended. owner is then its address, if it has one.
	leased bool
	owner  string
	// taker means that it is a forced delete, not a writer.
	taker bool
}

// takingOver reports whether the holder is a forced delete that may yet finish its takeover.
func (h holder) takingOver() bool { return h.taker && h.leased }

type holderState int

const (
	heldByNobody holderState = iota
	heldHere
	heldElsewhere
)

// lastOwner treats every owner of an open chain as a holder. paused means that this process has
// paused its shard of that number.
func (s *Session) lastOwner(row *catalog.ChainRow, now time.Time, paused bool) holder {
	if row.Closed || row.Term == 0 {
		return holder{chain: row.Chain}
	}
	h := holder{chain: row.Chain, term: row.Term, state: heldElsewhere, taker: assign.IsTaker(row.Owner)}
	if paused && row.Epoch == s.number && s.writer.Term(row.Shard) == row.Term {
		h.state = heldHere
	} else if now.Before(row.LeaseEnd) {
		h.leased, h.owner = true, strings.TrimSuffix(row.Address, "/")
	}
	return h
}

// holderRule decides whether the last owner of a chain, which cannot be asked, has left no rows.
type holderRule func(ctx context.Context, row *catalog.ChainRow, h holder) (leftNone bool, _ error)

// endedCleanly is the rule for deletes. Any other owner may restart with rows that the catalog
// has no record of, and would publish them after the delete.
func (s *Session) endedCleanly(ctx context.Context, _ *catalog.ChainRow, h holder) (bool, error) {
	clean, err := stranded.CleanTerms(ctx, s.State(), h.chain)
	return slices.Contains(clean, h.term), err
}

// recordedNoRows is the rule for requests that delete nothing. It relies on the owner's claim and
// marks, and leaves mirrored rows to the caller.
func (s *Session) recordedNoRows(ctx context.Context, row *catalog.ChainRow, h holder) (bool, error) {
	if h.leased || !s.rows.LeftNoRows(ctx, row) {
		return false, nil
	}
	mayResume, err := stranded.MayResume(ctx, s.catalog, row) // a claim omits the rows of Kafka's acks=1
	return !mayResume, err
}

// holderOf applies a rule to a chain's last owner. It fails if the catalog has lacked some of a paused
// shard's slots since the pause. After a database failover the owner registers them again, which would
// undo part of a delete.
func (s *Session) holderOf(ctx context.Context, row *catalog.ChainRow, now time.Time, paused pausedShards, rule holderRule) (holder, error) {
	was, isPaused := paused[row.Shard]
	h := s.lastOwner(row, now, isPaused)
	if h.state == heldHere {
		if _, replays := s.writer.Registered(row.Shard); row.AbsorbedEnd < was.end || replays != was.replays {
			return h, lostUploads(row.Shard)
		}
		return h, nil
	}
	return h.after(ctx, row, rule)
}

// after returns the holder that remains after a rule.
func (h holder) after(ctx context.Context, row *catalog.ChainRow, rule holderRule) (holder, error) {
	if h.state != heldElsewhere || h.owner != "" {
		return h, nil
	}
	leftNone, err := rule(ctx, row, h)
	if err != nil {
		return h, err
	}
	if leftNone {
		return holder{chain: h.chain, term: h.term}, nil
	}
	return h, nil
}

// streamHolder returns who may have a stream's unpublished rows, in any epoch that is not closed.
func (s *Session) streamHolder(ctx context.Context, stream string, paused pausedShards, rule holderRule) (h holder, _ error) {
	tops, err := s.catalog.Topologies(ctx)
	if err != nil {
		return h, err
	}
	now, err := s.catalog.Now(ctx)
	if err != nil {
		return h, err
	}
	for i := range tops {
		if tops[i].State == catalog.TopologyClosed {
			continue
		}
		row, err := s.catalog.Chain(ctx, segment.Chain{Epoch: tops[i].Epoch, Shard: segment.ShardOf(stream, tops[i].Shards)})
		if errors.Is(err, catalog.ErrNotFound) {
			continue
		}
		if err != nil {
			return h, err
		}
		if h, err = s.holderOf(ctx, &row, now, paused, rule); err != nil {
			return h, err
		}
		if h.state != heldByNobody {
			return h, nil
		}
	}
	return holder{}, nil
}

// Owner returns the address of a chain's running owner, or "" if there is none to call.
func (s *Session) Owner(ctx context.Context, c segment.Chain) (address string, closed bool, _ error) {
	row, err := s.catalog.Chain(ctx, c)
	if err != nil {
		return "", false, err
	}
	if row.Closed {
		return "", true, nil
	}
	now, err := s.catalog.Now(ctx)
	if err != nil {
		return "", false, err
	}
	return s.lastOwner(&row, now, false).owner, false, nil
}

// referral sends a request on to a holder with an address.
func (h holder) referral(stream string) error {
	return &localtier.NotOwnerError{Stream: stream, Shard: h.chain.Shard, Owner: h.owner}
}

// leavingEpoch reports whether the holder is this embedded writer, which has stopped serving the chain.
func (s *Session) leavingEpoch(h holder) bool { return h.embedded() && s.Owns(h.chain) }

// embedded reports whether the holder is a running writer without an address.
func (h holder) embedded() bool { return h.leased && h.owner == "" && !h.taker }

func errLeavingEpoch(shard segment.Shard) error {
	return fmt.Errorf("%w: shard %d is moving to a new epoch; retry", ErrBusy, shard)
}

// obstacle says why the chain's unpublished rows are out of reach, and what to do about it.
func (h holder) obstacle() string {
	switch {
	case h.owner != "":
		return "its writer at " + h.owner + " cannot be reached; retry when it can"
	case h.takingOver():
		return "a forced delete is taking it over; retry in a few seconds"
	case h.taker:
		return "a forced delete was interrupted while it took the shard over; start a writer if none is running"
	case h.embedded():
		return "its writer has no address, so it is probably a program that embeds Strandline; do this through that program or stop it"
	default:
		return "its writer did not stop cleanly; restart that writer"
	}
}

// refuseDelete returns the ErrUnpublished of a shard, given the cause and its remedy.
func refuseDelete(shard segment.Shard, why string) error {
	return fmt.Errorf("%w: nothing was deleted from shard %d: %s", ErrUnpublished, shard, why)
}
