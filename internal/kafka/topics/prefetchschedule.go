package topics

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
)

// A log runs one download at a time. One starts when a replay has less than half of its allowance, and
// fills every replay that is not full. It ends with the object that fills the first of them, so the
// members of a group stay at the same objects, unless one falls several downloads behind.

const firstDownloadBytes = 1 << 20

// allowance returns the bytes that each replay may have prefetched. It requires mu.
func (ps *prefetches) allowance() int64 {
	return ps.limit / 2 / int64(min(max(ps.replays, 4), 512))
}

// isRecent reports whether the consumer is still fetching. Nothing is downloaded for the others.
func (r *replay) isRecent() bool { return time.Since(r.used) <= slowFetch+catchUpPause }

// startDownloads reports whether a replay needs more chunks, and makes sure that they are downloaded.
func (s *Service) startDownloads(ctx context.Context, r *replay) bool {
	ps := s.prefetches
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if r.used = time.Now(); r.members == 0 || r.bytes >= ps.allowance()/2 {
		return false
	}
	if !ps.downloading[r.log] {
		ps.downloading[r.log] = true
		go s.runDownloads(wakeup.Of(ctx).Start(context.WithoutCancel(ctx), "download "+r.log.Chain().String()), r.log)
	}
	return true
}

func (s *Service) runDownloads(ctx context.Context, log broker.Log) {
	for {
		wakeup.Yield(ctx)
		d := s.prefetches.nextDownload(log)
		if d == nil {
			return
		}
		d.Service = s
		began := time.Now()
		err := d.run(ctx)
		wakeup.Yield(ctx)
		s.prefetches.finish(d, err != nil)
		s.detached.announceFinish()
		s.awaitSharers(ctx, d, min(2*time.Since(began), catchUpPause))
	}
}

// awaitSharers gives the consumers that shared a download's objects time to make space for the next
// one. Any that is left behind needs GETs of its own.
func (s *Service) awaitSharers(ctx context.Context, d *sharedDownload, patience time.Duration) {
	const polls = 16
	if len(d.sharers) < 2 {
		return
	}
	for i := 0; i < polls && s.prefetches.anyFull(d.sharers); i++ {
		if awaitDone(ctx, s.running.Done(), patience/polls); s.running.Err() != nil {
			return
		}
	}
}

func (ps *prefetches) anyFull(members []*prefetch) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.ContainsFunc(members, func(p *prefetch) bool { return p.replay != nil && p.replay.bytes >= ps.allowance() })
}

// nextDownload reserves the memory of a log's next download. If none is due, it returns nil, and the
// log is no longer downloading.
func (ps *prefetches) nextDownload(log broker.Log) *sharedDownload {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	allowance, active := ps.allowance(), ps.activeIn(log)
	hasLess := func(p *prefetch, bytes int64) bool { return !p.ended && p.replay.bytes < bytes && p.replay.isRecent() }
	dueBelow := allowance / 2
	if ps.free() < ps.limit/16 {
		dueBelow = 1 // the rest is for consumers that wait
	}
	if !slices.ContainsFunc(active, func(p *prefetch) bool { return hasLess(p, dueBelow) }) {
		delete(ps.downloading, log)
		return nil
	}
	d, shares := &sharedDownload{log: log, allowance: allowance}, map[*replay]*downloadShare{}
	for _, p := range active {
		if !hasLess(p, 2*dueBelow) {
			continue
		}
		if shares[p.replay] == nil {
			free := max(allowance-p.replay.bytes, allowance/3)
			if !p.tried { // the rest of its group may follow, and lower the allowance
				free = min(free, firstDownloadBytes)
			}
			shares[p.replay] = &downloadShare{free: free, starved: p.replay.bytes == 0}
			d.bytes += free * 5 / 3 // see take and choose
		}
		d.streams = append(d.streams, &sharedStream{
			prefetchPlan: &p.plan, of: p, key: p.key, share: shares[p.replay],
			isNew: !p.tried, starved: len(p.chunks) == 0,
		})
	}
	slices.SortStableFunc(d.streams, func(a, b *sharedStream) int { return cmp.Compare(a.of.turn, b.of.turn) })
	d.bytes = min(d.bytes, ps.downloadLimit())
	ps.bytes += d.bytes
	// Plans get a quarter of the memory, and those of one log a quarter of that.
	d.planRefs = min(max(int(ps.limit/4/refBytes)/max(len(ps.byKey), 4*len(active)), 2), maxEvenRefs)
	return d
}

// downloadLimit leaves memory for other logs, and for the plans of consumers that are only starting.
// Without any, each partition would read alone. It requires mu.
func (ps *prefetches) downloadLimit() int64 {
	forPlans := max(ps.limit/4-int64(ps.refs*refBytes), 0)
	return min(max((ps.free()-forPlans)/2, ps.free()/32, 0), ps.limit/4)
}

// finish adds a download's chunks to their prefetches.
func (ps *prefetches) finish(d *sharedDownload, failed bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.bytes -= d.bytes
	ps.turns++
	for _, s := range d.streams {
		p := s.of
		if p.replay == nil {
			continue
		}
		retry := p.retries(s, failed || s.failed)
		if unserved := retry && len(s.chunks) == 0; s.isNew && !unserved {
			p.tried, p.mark, p.lease, p.leased = true, d.mark, d.lease, s.leased
		}
		if len(s.chunks) > 0 {
			p.chunks, p.turn = append(p.chunks, s.chunks...), ps.turns
			ps.charge(p, bytesOf(s.chunks))
		}
		ps.refs -= p.refs
		if int64(ps.refs+cap(s.planned))*refBytes > ps.limit/3 {
			s.dropPlanned()
		}
		p.refs, p.ended = cap(s.planned), s.complete && len(s.planned) == 0
		ps.refs += p.refs
		ps.retireIfDrained(p)
	}
}

// retries reports whether a prefetch plans again after a failed download. It does so once, because
// thousands of partitions may share the failure. After that, a partitionRead reports the error.
func (p *prefetch) retries(s *sharedStream, failed bool) bool {
	if len(s.chunks) > 0 {
		p.retried = false
	}
	if !failed {
		return false
	}
	if p.retried {
		s.stop()
		return false
	}
	p.retried, s.planned, s.complete = true, nil, false
	return true
}
