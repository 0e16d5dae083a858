package localtier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	// backlogTimeout bounds the publishing that precedes a handover, while appends continue.
	backlogTimeout = 30 * time.Second
	// pauseTimeout bounds the publishing during a handover. After it, appends resume here.
	pauseTimeout = 5 * time.Second
	// maxIdentityBytes bounds the IDENTITY file of a shard directory.
	maxIdentityBytes = 4096
)

// take opens a shard and starts serving it.
func (a *assigner) take(ctx context.Context, basis assign.Shard, incumbent assign.Incumbent) error {
	if t, err := a.w.topology(ctx); err != nil || t.State != catalog.TopologyOpen {
		return err
	}
	o := a.w.opts
	o.Steal = basis.Published()
	s, err := openShard(ctx, o, a.bucket, basis.Row.Shard, a.limits)
	if err != nil {
		return err
	}
	s.auto = &autoShard{
		Env: s.newEnv(), shard: s, cfg: &s.cfg, localMark: s.localMark,
		member: a.id, basis: basis, incumbent: incumbent, claiming: make(chan struct{}, 1),
		trust: &a.trust, catalogLimit: a.catalogLimit, checks: wakeup.NewFresh[struct{}](),
	}
	if err := s.own(ctx); err != nil {
		return err
	}
	if s.auto.local.Load() {
		s.auto.localEnd = s.wal.State().DurableNext
	}
	a.w.addShard(s)
	old := basis.Row.Owner
	replacedOwner := old != segment.UUID{} && old != s.owner
	if replacedOwner && !basis.Claim.Released {
		a.failovers.Add(1)
		s.log.Warn("took over the shard of a stopped or unresponsive writer", "chain", s.chain.String(), "from", basis.Row.Address, "may_have_local_rows", !basis.Published())
	}
	return nil
}

// give hands a shard over. If its rows cannot be published, the shard stays in service.
func (a *assigner) give(ctx context.Context, s *shardLog, to assign.Member) error {
	if err := latency.Within(ctx, a.delays().ForBoth(backlogTimeout), s.flush); err != nil {
		return err
	}
	if err := a.prober.Check(ctx, to); err != nil {
		return err
	}
	// This comes last, because the steps above can have waited out a database failover.
	awaitCheck := func(ctx context.Context) error { return s.partitions.AwaitLaneCheck(ctx, s.shards) }
	if err := latency.Within(ctx, a.delays().ForBoth(backlogTimeout), awaitCheck); err != nil {
		return err
	}
	ended := make(chan struct{})
	s.auto.paused.Store(&ended)
	if err := latency.Within(ctx, a.delays().ForBoth(pauseTimeout), s.auto.finishAppends); err != nil {
		s.auto.paused.Store(nil)
		close(ended)
		return err
	}
	a.w.removeShard(s)
	close(ended)
	// After a crash or an error from here on, the claim still names this writer, which resumes.
	limit := a.delays().ForBoth(a.catalogLimit()) // one step closes the shard, and another updates the claim
	if err := latency.Within(ctx, limit, func(ctx context.Context) error { return a.passOn(ctx, s, to.ID) }); err != nil {
		return err
	}
	a.handovers.Add(1)
	s.log.Info("shard handed over", "chain", s.chain.String(), "to", to.Address)
	return s.discard()
}

// passOn releases a shard and its transaction lanes. It continues if only the lanes fail, which loses nothing.
func (a *assigner) passOn(ctx context.Context, s *shardLog, successor string) error {
	releaseLanes := func() error {
		if err := s.partitions.ReleaseLanes(ctx, s.shards); err != nil {
			s.log.Info("a database failover during this handover may fence transactional producers", "chain", s.chain.String(), "err", err)
		}
		return nil
	}
	return a.delays().Overlap(releaseLanes, func() error { return s.auto.release(ctx, successor) })
}

// finishAppends publishes until the appends in flight have returned and nothing is left.
func (a *autoShard) finishAppends(ctx context.Context) error {
	for {
		idle := a.appends.Load() == 0
		if err := a.shard.flush(ctx); err != nil || idle {
			return err
		}
		if !pause(ctx, 5*time.Millisecond+a.cfg.jitter(time.Millisecond)) {
			return context.Cause(ctx)
		}
	}
}

// release closes the shard and, only if all of it is published, passes its claim on.
func (a *autoShard) release(ctx context.Context, successor string) error {
	claim := assign.Claim{Member: successor, Released: true}
	err := a.Delays().Overlap(
		func() error { return a.shard.close(ctx) },
		func() (err error) { claim.Version, err = a.checkClaim(ctx); return err },
	)
	if err != nil {
		return err
	}
	return a.withClaim(ctx, func(ctx context.Context) error {
		// Nothing can be unpublished any more, so a late append must not rewrite the claim.
		a.local.Store(true)
		if err := a.swapClaim(ctx, claim); !errors.Is(err, catalog.ErrConflict) {
			return err
		}
		return a.putClaim(ctx, claim)
	})
}

// drop closes a shard that another writer took over. Its directory stays for tidy.
func (a *assigner) drop(ctx context.Context, s *shardLog) error {
	a.w.removeShard(s)
	if err := latency.Within(ctx, a.catalogLimit(), s.close); !errors.Is(err, ErrFenced) {
		return err
	}
	return nil
}

// tidy deals with the directory of a shard that is served elsewhere. Rows that the log lacks
// are quarantined, and the rest is deleted so that trimmed rows do not survive on this disk.
func (s *shardLog) tidy(ctx context.Context) error {
	if err := s.recover(ctx); err != nil {
		return err
	}
	row, err := s.look(ctx)
	if err != nil {
		return errors.Join(err, s.closeLog())
	}
	switch decide(row, s.owner, s.wal.Sealed(), s.wal.State()).way {
	case wayAcquire:
		if err := s.closeLog(); err != nil {
			return err
		}
		return s.discard()
	case waySetAside:
		if _, _, err := s.moveAside(ctx); err != nil {
			return errors.Join(err, s.closeLog())
		}
		return s.at(StepSetAside)
	default:
		return s.closeLog()
	}
}

// discard deletes the closed directory of a shard that has no unpublished rows.
func (s *shardLog) discard() error {
	root := filepath.Dir(s.dir)
	gone := filepath.Join(root, removedPrefix+s.chain.String())
	if err := removeTree(s.fs(), gone); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete %s: %w", gone, err)
	}
	// The rename comes first, because half a directory would look corrupt after a crash.
	if err := s.fs().Rename(s.dir, gone); err != nil {
		return fmt.Errorf("delete %s: %w", s.dir, err)
	}
	if err := s.fs().SyncDir(root); err != nil {
		return fmt.Errorf("delete %s: %w", s.dir, err)
	}
	return removeTree(s.fs(), gone)
}

// idleDirs returns the identities of this epoch's shard directories that are not in use. An
// unreadable identity is zero; opening the directory reports why.
func (a *assigner) idleDirs() (map[segment.Shard]segment.UUID, error) {
	o := &a.w.opts
	names, err := o.fs().ReadDir(o.Dir)
	dirs := map[segment.Shard]segment.UUID{}
	for _, name := range names {
		chain, ok := parseChain(name)
		if !ok || chain.Epoch != o.Topology.Epoch || a.w.shard(chain.Shard) != nil || a.busy[chain.Shard] == jobGive {
			continue
		}
		body, _ := wal.ReadFile(o.fs(), filepath.Join(o.Dir, name, segment.IdentityFile), maxIdentityBytes)
		identity, _ := segment.DecodeIdentity(body)
		dirs[chain.Shard] = identity.Writer
	}
	return dirs, err
}
