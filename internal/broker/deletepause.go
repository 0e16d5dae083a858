package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A delete changes only the catalog, so it is final only if the catalog has every row that can ever
// enter the stream, and no append comes in between. The shard's owner ensures both by pausing the
// stream. Without an owner, the last term must have ended cleanly. Otherwise the delete needs a
// takeover first; see deletetakeover.go.

// pausedShards has the result of Writer.Registered from when each shard's paused rows were published.
type pausedShards map[segment.Shard]registration

type registration struct {
	end     segment.ID
	replays uint64
}

// pause is Writer.PauseStreams, but pauses nothing if this process has no such shard or is releasing it.
func (s *Session) pause(ctx context.Context, names []string, prefix bool) (_ pausedShards, resume func(), _ error) {
	if s.writer != nil && (prefix || s.Owns(s.ChainOf(names[0]))) {
		shards, resume, err := s.pauseWriter(ctx, names, prefix)
		if err == nil {
			return s.registrations(shards), resume, nil
		}
		if !chainread.Moved(err) && !errors.Is(err, localtier.ErrClosed) {
			return nil, nil, fmt.Errorf("nothing was changed, because pending rows could not be uploaded: %w", err)
		}
	}
	return nil, func() {}, nil
}

func (s *Session) registrations(shards []segment.Shard) pausedShards {
	paused := pausedShards{}
	for _, shard := range shards {
		end, replays := s.writer.Registered(shard)
		paused[shard] = registration{end, replays}
	}
	return paused
}

// pauseWriter takes one stream, one prefix, or the prefixes of several topics.
func (s *Session) pauseWriter(ctx context.Context, names []string, prefix bool) (_ []segment.Shard, resume func(), _ error) {
	if len(names) == 1 {
		return s.writer.PauseStreams(ctx, names[0], prefix)
	}
	return s.writer.Topics().Pause(ctx, names)
}

// whilePaused runs a delete between pause and resume, in one database session. Appends stay paused
// if it has to start again. The catalog refuses its commits once a shard has changed its owner.
func (s *Session) whilePaused(ctx context.Context, names []string, prefix bool, deletion func(context.Context, pausedShards) error) error {
	paused, resume, err := s.pause(ctx, names, prefix)
	if err != nil {
		return err
	}
	defer resume()
	defer s.rows.AnnounceDeletes(ctx, func(stream string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return stream == name || prefix && strings.HasPrefix(stream, name) })
	})
	return dbsession.Run(ctx, s.catalog, func(ctx context.Context) error {
		rows, err := s.catalog.Chains(ctx) // before the delete checks who holds them
		if err != nil {
			return err
		}
		err = deletion(catalog.WhileOwners(ctx, catalog.OwnersOf(rows)), paused)
		if errors.Is(err, catalog.ErrOwnerChanged) {
			return &UnreachableError{Cause: errShardMoved}
		}
		return err
	})
}

// WithAllRows runs change while the catalog has every acknowledged row of a stream and none is
// appended. It returns the stream's shard if o.Force made it take that over.
func (s *Session) WithAllRows(ctx context.Context, stream string, o DeleteOptions, change func(context.Context) error) (taken []segment.Shard, _ error) {
	t := s.newTakeovers(o.Force && o.IfLast == "") // a takeover would drop the rows that a condition is about
	defer t.release()
	err := t.run(ctx, func() error { return s.changePaused(ctx, stream, o, change) })
	return t.shards(), err
}

// changePaused is one attempt of WithAllRows.
func (s *Session) changePaused(ctx context.Context, stream string, o DeleteOptions, change func(context.Context) error) error {
	var begun *deleteScope
	return s.whilePaused(ctx, []string{stream}, false, func(ctx context.Context, paused pausedShards) error {
		h, err := s.streamHolder(ctx, stream, paused, s.endedCleanly)
		switch {
		case err != nil:
			return err
		case h.state != heldElsewhere:
		case begun != nil:
			return changedDuringRestart(stream)
		case s.mayAsk(h):
			return h.referral(stream)
		case s.leavingEpoch(h):
			return errLeavingEpoch(h.chain.Shard)
		default:
			return outOfReach{h}
		}
		scope, err := s.readScope(ctx, stream, h)
		if err != nil {
			return err
		}
		if begun == nil { // later, the condition could fail because of this very delete
			if err := s.checkLast(ctx, stream, o.IfLast); err != nil {
				return err
			}
			begun = &scope
		}
		if scope != *begun {
			return changedDuringRestart(stream)
		}
		if err := change(ctx); err != nil {
			return err
		}
		return s.checkSameHolder(ctx, stream, paused, h, o)
	})
}

// checkSameHolder follows a delete. A writer that took the shard meanwhile may have acknowledged rows before the commit.
func (s *Session) checkSameHolder(ctx context.Context, stream string, paused pausedShards, h holder, o DeleteOptions) error {
	after, err := s.streamHolder(ctx, stream, paused, s.endedCleanly)
	switch {
	case err != nil:
		return fmt.Errorf("the published rows are deleted, but others may remain; repeat the request: %w", err)
	case after == h:
		return nil
	case o.IfLast == "" && after.owner != "" && after.term != h.term:
		return after.referral(stream)
	}
	return movedDuringDelete(cmp.Or(after.chain, h.chain).Shard)
}

func movedDuringDelete(shard segment.Shard) error {
	return &UnreachableError{Cause: fmt.Errorf("shard %d changed its owner during the delete, so rows may remain", shard)}
}
