package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/recovery/storedend"
	"github.com/strandline/strandline/segment"
)

// listTime is how long a listing waits for another writer.
const listTime = 2 * time.Second

// Unpublished are the streams that have acknowledged rows which the catalog does not know yet.
type Unpublished struct {
	Last map[string]segment.Pos // by stream
	// Skipped are the shards whose owner could not be asked, and which may have such rows too.
	Skipped []segment.Shard

	answered []segment.Chain // by their owners
}

func (u *Unpublished) merge(other Unpublished) {
	for name, last := range other.Last {
		u.Last[name] = segment.Later(u.Last[name], last)
	}
	u.Skipped = append(u.Skipped, other.Skipped...)
	u.answered = append(u.answered, other.answered...)
}

// unpublished asks this process's writer, and the other owners if the session may.
func (s *Session) unpublished(ctx context.Context, q *StreamQuery) (Unpublished, error) {
	all := Unpublished{Last: map[string]segment.Pos{}}
	if s.rows.Indexed {
		return all, nil
	}
	if q.Published {
		return all, s.confirmPublished(ctx)
	}
	if s.caller.Forwarding == ForwardDone {
		return s.unpublishedForPeer(ctx, q)
	}
	rows, err := s.catalog.Chains(ctx)
	if err != nil {
		return all, err
	}
	others := map[string][]catalog.ChainRow{} // by address
	for _, row := range rows {
		if row.Closed || row.Term == 0 {
			continue
		}
		if log := s.LogOf(row.Chain); log.term >= row.Term && all.addLog(ctx, log, q) == nil {
			continue
		}
		owner := ""
		if time.Now().Before(row.LeaseEnd) && s.asksOwners() {
			owner = strings.TrimSuffix(row.Address, "/")
		}
		others[owner] = append(others[owner], row)
	}
	var mu sync.Mutex
	var asking errgroup.Group
	for owner, rows := range others {
		asking.Go(func() error {
			got, err := s.unpublishedAt(ctx, owner, rows, q)
			mu.Lock()
			defer mu.Unlock()
			all.merge(got)
			return err
		})
	}
	err = asking.Wait()
	slices.Sort(all.Skipped)
	all.Skipped = slices.Compact(all.Skipped)
	return all, err
}

// confirmPublished makes a listing of published streams include those of stored slots.
func (s *Session) confirmPublished(ctx context.Context) error {
	if !s.catalog.Server().Separate() {
		return nil
	}
	rows, err := s.catalog.Chains(ctx)
	if err != nil {
		return err
	}
	for _, err := range s.rows.ConfirmEnds(ctx, rows, nil) {
		if err := storedend.UnlessUnchecked(err); err != nil {
			return err
		}
	}
	return nil
}

// addLog adds the streams on this process's disk.
func (u *Unpublished) addLog(ctx context.Context, log Log, q *StreamQuery) error {
	ends, _, err := log.epoch.writer.StreamEnds(ctx, log.chain.Shard, 0)
	if err != nil {
		return err
	}
	u.answered = append(u.answered, log.chain)
	for name, last := range ends {
		if q.selects(name) {
			u.Last[name] = segment.Later(u.Last[name], log.pos(last))
		}
	}
	return nil
}

// unpublishedForPeer skips the shards that the peer expects here, but that are starting or have stopped.
func (s *Session) unpublishedForPeer(ctx context.Context, q *StreamQuery) (Unpublished, error) {
	here := Unpublished{Last: map[string]segment.Pos{}}
	for shard := range segment.Shard(s.shards) {
		log := s.LogOf(segment.Chain{Epoch: s.number, Shard: shard})
		if log.Exists() && here.addLog(ctx, log, q) != nil {
			here.Skipped = append(here.Skipped, shard)
		}
	}
	if !s.Automatic() {
		return here, nil
	}
	rows, err := s.catalog.Chains(ctx)
	for i := range rows {
		row := &rows[i]
		if !row.Closed && row.Address == s.opts.AutoAddress && !slices.Contains(here.answered, row.Chain) {
			here.Skipped = append(here.Skipped, row.Shard)
		}
	}
	return here, err
}

// unpublishedAt lists the chains of one owner, whose address is empty if it cannot be asked. It skips
// those that may have local rows and got no response.
func (s *Session) unpublishedAt(ctx context.Context, owner string, rows []catalog.ChainRow, q *StreamQuery) (got Unpublished, _ error) {
	var response *Unpublished
	// A writer asks first, which is cheaper than reading the mirror. A reader asks only for local rows.
	ask := sync.OnceFunc(func() { response = s.listAt(ctx, owner, q) })
	if s.role == RoleWriter {
		ask()
	}
	answers := func(shard segment.Shard) bool { return response != nil && !slices.Contains(response.Skipped, shard) }
	var unanswered []catalog.ChainRow
	for _, row := range rows {
		if answers(row.Shard) {
			got.Last, got.answered = response.Last, append(got.answered, row.Chain)
		} else {
			unanswered = append(unanswered, row)
		}
	}
	for _, origin := range s.rows.OriginsOf(ctx, unanswered) {
		if origin.Err != nil {
			return got, origin.Err
		}
		if !origin.Complete() {
			ask()
		}
		switch {
		case answers(origin.Chain.Shard):
			got.Last, got.answered = response.Last, append(got.answered, origin.Chain)
		case origin.Unconfirmed != nil && !q.Partial:
			return got, origin.Unconfirmed
		case !origin.Complete():
			got.Skipped = append(got.Skipped, origin.Chain.Shard)
		}
	}
	return got, nil
}

// listAt returns nil if an owner does not respond in time.
func (s *Session) listAt(ctx context.Context, owner string, q *StreamQuery) *Unpublished {
	if owner == "" || s.peers.silent(ctx, owner) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.Delays().ForCatalog(listTime))
	defer cancel()
	got, err := s.peers.remote.Unpublished(ctx, owner, s.caller, *q)
	if err != nil {
		return nil
	}
	return &got
}

func (q *StreamQuery) selects(name string) bool {
	return name > q.After && strings.HasPrefix(name, q.Prefix) && segment.CheckStream(name) == nil
}

// addMirrored adds the streams with mirrored rows in the chains whose owners did not respond.
func (s *Session) addMirrored(ctx context.Context, q *StreamQuery, to *Unpublished) error {
	if _, err := s.catalog.Now(ctx); err != nil { // see mirror.Source.Table
		return err
	}
	chains, err := s.mirroredChains(ctx)
	for _, c := range chains {
		if slices.Contains(to.answered, c.Chain) {
			continue
		}
		// Pieces list only the hashes of their streams.
		for row, err := range s.reader.ScanWithin(ctx, c.Chain, c.Base, coldload.Bounds{}) {
			if err != nil && !q.Partial {
				return fmt.Errorf("list the streams with mirrored rows in shard %d: %w", c.Chain.Shard, err)
			}
			if err != nil {
				to.Skipped = slices.Compact(slices.Sorted(slices.Values(append(to.Skipped, c.Chain.Shard))))
				break
			}
			if q.selects(row.Stream) {
				to.Last[row.Stream] = segment.Later(to.Last[row.Stream], segment.Pos{Epoch: c.Chain.Epoch, Seq: row.Seq})
			}
		}
	}
	return err
}

// MirroredStreams returns the last mirrored row of each stream with a prefix, unless a part of the
// mirror cannot be read. It checks no rights.
func (b *Broker) MirroredStreams(ctx context.Context, prefix string) (last map[string]segment.Pos, complete bool) {
	found := Unpublished{Last: map[string]segment.Pos{}}
	err := b.As(Caller{}).addMirrored(ctx, &StreamQuery{Prefix: prefix}, &found)
	return found.Last, err == nil
}
