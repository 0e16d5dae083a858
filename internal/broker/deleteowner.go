package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A delete changes only the catalog, so it is final only if the catalog has every acknowledged row
// and no append comes in between. The shard's owner ensures both. Without an owner, the last one
// must be known to have published everything. Mirrored rows have their own rule; see mirrored.go.

// ErrUnpublished means that a shard may have acknowledged rows that a delete or a read would miss.
var ErrUnpublished = errors.New("a shard may have unpublished rows")

// holder is who may have a chain's unpublished rows.
type holder struct {
	chain segment.Chain
	term  segment.Term
	state holderState
	owner string // the last known address

	distrusted bool // see distrustCrashed
}

type holderState int

const (
	heldByNobody holderState = iota // every row is published or mirrored
	heldHere
	heldByPeer     // a process with a lease and an address
	heldByEmbedded // a process with a lease and no address
	heldByStopped
)

// holderOf classifies a chain. paused means that this process has paused its shard of that number.
func (s *Session) holderOf(ctx context.Context, row *catalog.ChainRow, now time.Time, paused bool) holder {
	h := holder{chain: row.Chain, term: row.Term, owner: strings.TrimSuffix(row.Address, "/")}
	leased := now.Before(row.LeaseEnd)
	switch {
	case row.Closed || row.Term == 0:
		return holder{chain: row.Chain}
	case paused && row.Epoch == s.number && s.writer.Term(row.Shard) == row.Term:
		h.state = heldHere
	case leased && h.owner != "":
		h.state = heldByPeer
	case leased:
		h.state = heldByEmbedded
	case !s.leftNoRows(ctx, row) || s.mayResume(ctx, row):
		h.state = heldByStopped
	}
	return h
}

// pausedShards has the result of Writer.Registered from when each shard's paused rows were published.
type pausedShards map[segment.Shard]registration

type registration struct {
	end     segment.ID
	replays uint64
}

// checkedHolder is holderOf, but fails if the catalog has lacked some of a paused shard's slots since
// the pause. After a database failover the owner registers them again, which would undo part of a delete.
func (s *Session) checkedHolder(ctx context.Context, row *catalog.ChainRow, now time.Time, paused pausedShards) (holder, error) {
	was, isPaused := paused[row.Shard]
	h := s.holderOf(ctx, row, now, isPaused)
	if h.state != heldHere {
		return h, nil
	}
	if _, replays := s.writer.Registered(row.Shard); row.AbsorbedEnd < was.end || replays != was.replays {
		return h, lostUploads(row.Shard)
	}
	return h, nil
}

// mayResume finds the rows that a claim does not show, such as those of Kafka's acks=1.
func (s *Session) mayResume(ctx context.Context, row *catalog.ChainRow) bool {
	may, err := stranded.MayResume(ctx, s.catalog, row)
	return may || err != nil
}

// distrustCrashed counts an owner that did not stop cleanly as a holder, whatever the catalog shows.
// It may have failed to record its local rows, or a database failover may have lost that record.
func (s *Session) distrustCrashed(ctx context.Context, h *holder) error {
	if h.state != heldByNobody || h.term == 0 {
		return nil
	}
	clean, err := stranded.CleanTerms(ctx, s.State(), h.chain)
	if !slices.Contains(clean, h.term) {
		h.state, h.distrusted = heldByStopped, true
	}
	return err
}

// bindCrashed precedes an unforced delete. Such an owner is not a reason to refuse it, but must apply
// it if it restarts with rows after all. Its lease has ended, so this does not wait.
func (s *Session) bindCrashed(ctx context.Context, target stranded.Target, purge bool, holders ...holder) error {
	var chains []segment.Chain
	for _, h := range holders {
		if h.distrusted {
			chains = append(chains, h.chain)
		}
	}
	if len(chains) == 0 || s.streams == nil {
		return nil
	}
	return s.streams.Force(ctx, target, purge, chains...)
}

// Owner returns the address of a chain's running owner, or "" if there is none to call.
func (s *Session) Owner(ctx context.Context, c segment.Chain) (address string, closed bool, _ error) {
	row, err := s.catalog.Chain(ctx, c)
	if err != nil || row.Closed {
		return "", row.Closed, err
	}
	now, err := s.catalog.Now(ctx)
	if h := s.holderOf(ctx, &row, now, false); err == nil && h.state == heldByPeer {
		return h.owner, false, nil
	}
	return "", false, err
}

// refusal explains why a delete cannot cover the chain.
func (h *holder) refusal() error { return RefuseDelete(h.chain.Shard, h.obstacle()) }

// obstacle says why the chain's unpublished rows are out of reach, and what to do about it.
func (h *holder) obstacle() string {
	switch h.state {
	case heldByPeer:
		return "its writer at " + h.owner + " cannot be reached; retry when it can"
	case heldByEmbedded:
		return "its writer has no address, so it is probably a program that embeds Strandline; do this through that program or stop it"
	default:
		return "its writer stopped before it uploaded them; restart that writer"
	}
}

// RefuseDelete returns the ErrUnpublished of a shard, given the cause and its remedy.
func RefuseDelete(shard segment.Shard, why string) error {
	return fmt.Errorf("%w: nothing was deleted from shard %d: %s", ErrUnpublished, shard, why)
}

// OfferForce adds the other remedy to the ErrUnpublished of a delete. It is not for trims, whose
// user would delete the whole stream by following it.
func OfferForce(err error) error {
	if !errors.Is(err, ErrUnpublished) {
		return err
	}
	return fmt.Errorf("%w, or force the delete (rm --force, or force=true), which that writer completes when it returns", err)
}

// streamHolder returns who may have a stream's unpublished rows, in any epoch that is not closed.
// For distrust, see distrustCrashed.
func (s *Session) streamHolder(ctx context.Context, stream string, paused pausedShards, distrust bool) (h holder, _ error) {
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
		if h, err = s.checkedHolder(ctx, &row, now, paused); err == nil && distrust {
			err = s.distrustCrashed(ctx, &h)
		}
		if err != nil || h.state != heldByNobody {
			return h, err
		}
	}
	return holder{}, nil
}

// pause is Writer.PauseStreams, but pauses nothing if this process has no such shard or is releasing it.
func (s *Session) pause(ctx context.Context, names []string, prefix bool) (_ pausedShards, resume func(), _ error) {
	if s.writer != nil && (prefix || s.Owns(s.ChainOf(names[0]))) {
		shards, resume, err := s.pauseWriter(ctx, names, prefix)
		if err == nil {
			paused := pausedShards{}
			for _, shard := range shards {
				end, replays := s.writer.Registered(shard)
				paused[shard] = registration{end, replays}
			}
			return paused, resume, nil
		}
		if !Moved(err) && !errors.Is(err, localtier.ErrClosed) {
			return nil, nil, fmt.Errorf("nothing was changed, because pending rows could not be uploaded: %w", err)
		}
	}
	return nil, func() {}, nil
}

// pauseWriter takes one stream, one prefix, or the prefixes of several topics.
func (s *Session) pauseWriter(ctx context.Context, names []string, prefix bool) (_ []segment.Shard, resume func(), _ error) {
	if len(names) == 1 {
		return s.writer.PauseStreams(ctx, names[0], prefix)
	}
	return s.writer.Topics().Pause(ctx, names)
}

// whilePaused runs a delete between pause and resume, in one database session. Appends stay paused
// if it has to start again.
func (s *Session) whilePaused(ctx context.Context, names []string, prefix bool, deletion func(context.Context, pausedShards) error) error {
	paused, resume, err := s.pause(ctx, names, prefix)
	if err != nil {
		return err
	}
	defer resume()
	return dbsession.Run(ctx, s.catalog, func(ctx context.Context) error { return deletion(ctx, paused) })
}

// reachHolder is streamHolder for a request that needs all of a stream's rows. It returns an error
// if the request should go elsewhere or be retried. Otherwise, unless the holder is unreachable,
// the catalog has every row.
func (s *Session) reachHolder(ctx context.Context, stream string, paused pausedShards, force bool) (h holder, unreachable bool, err error) {
	switch h, err = s.streamHolder(ctx, stream, paused, false); {
	case err != nil, h.state == heldHere:
		return h, false, err
	case h.state == heldByPeer && !s.ownerTried(force):
		return h, false, &localtier.NotOwnerError{Stream: stream, Shard: h.chain.Shard, Owner: h.owner}
	case h.state == heldByEmbedded && s.Owns(h.chain):
		return h, false, fmt.Errorf("%w: shard %d is moving to a new epoch; retry", ErrBusy, h.chain.Shard)
	}
	if err := s.CheckAbsorbed(ctx, stream); err != nil {
		return h, false, err
	}
	return h, h.state != heldByNobody, nil
}

// WithAllRows runs change while the catalog has every acknowledged row of a stream and none is
// appended. It returns the stream's shard if o.Force made it run without that guarantee.
func (s *Session) WithAllRows(ctx context.Context, stream string, o DeleteOptions, change func(context.Context) error) (skipped []segment.Shard, _ error) {
	return s.withAllRows(ctx, stream, o, change, func(ctx context.Context, _ segment.Chain) error { return change(ctx) })
}

// withAllRows runs forced in place of change if it needs o.Force.
func (s *Session) withAllRows(ctx context.Context, stream string, o DeleteOptions, change func(context.Context) error, forced func(context.Context, segment.Chain) error) (skipped []segment.Shard, _ error) {
	var begun *deleteScope
	err := s.whilePaused(ctx, []string{stream}, false, func(ctx context.Context, paused pausedShards) error {
		h, unreachable, err := s.reachHolder(ctx, stream, paused, o.Force)
		if err == nil && h.state == heldByNobody && o.Force && o.IfLast == "" {
			h, err = s.streamHolder(ctx, stream, nil, true)
			unreachable = h.state != heldByNobody
		}
		mayForce := o.Force && o.IfLast == ""
		switch {
		case begun != nil && Moved(err):
			return changedDuringRestart(stream)
		case err != nil:
			return err
		case unreachable && !mayForce:
			return h.refusal()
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
		if unreachable {
			skipped = []segment.Shard{h.chain.Shard}
			return forced(ctx, h.chain)
		}
		if err := change(ctx); err != nil {
			return err
		}
		return s.checkSameHolder(ctx, stream, paused, h, o)
	})
	return skipped, err
}

// checkSameHolder follows a delete. A writer that took the shard meanwhile may have acknowledged rows before the commit.
func (s *Session) checkSameHolder(ctx context.Context, stream string, paused pausedShards, h holder, o DeleteOptions) error {
	after, err := s.streamHolder(ctx, stream, paused, false)
	switch {
	case err != nil:
		return fmt.Errorf("the published rows are deleted, but others may remain; repeat the request: %w", err)
	case after == h:
		return nil
	case o.IfLast == "" && after.state == heldByPeer && after.term != h.term:
		return &localtier.NotOwnerError{Stream: stream, Shard: after.chain.Shard, Owner: after.owner}
	}
	return movedDuringDelete(cmp.Or(after.chain, h.chain).Shard)
}

// ownerTried reports whether the request has already failed to reach a shard's owner. A command
// tries the owner itself before it forces a delete.
func (s *Session) ownerTried(force bool) bool { return s.fallback || force && s.role == RoleCommand }

func movedDuringDelete(shard segment.Shard) error {
	return &UnreachableError{Cause: fmt.Errorf("shard %d changed its owner during the delete, so rows may remain", shard)}
}
