package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// The times at which a rebuild checks for changes, counted from its start.
const (
	// earlyCheck finds a busy deployment quickly.
	earlyCheck = 3 * time.Second
	// watchTime is longer than a writer's default interval between uploads.
	watchTime = 15 * time.Second
	// leaseCheck follows only if an auditor is registered. By then, a dead auditor's default lease has ended.
	leaseCheck = 32 * time.Second
)

// ErrLive means that writers or auditors are running.
var ErrLive = errors.New("the deployment is running, and a rebuild would stop it")

// Probes find idle processes that leave no trace in the bucket or the catalog.
type Probes struct {
	// Ready reports whether a writer serves requests at an address from the previous catalog.
	Ready func(ctx context.Context, address string) bool
	// InUse reports whether a process on this machine has opened a bucket for writing.
	InUse func(*objstore.Store) bool
}

// watchedPrefixes hold what uploads, deletes and changes of settings write. Compacted objects are too many to list repeatedly.
var watchedPrefixes = []string{segment.SegPrefix, segment.RWPrefix, segment.TrimsPrefix, segment.TopologyPrefix, segment.JournalPrefix, segment.WitnessKey()}

// activity is a snapshot of the records that running processes change.
type activity struct {
	etags      map[string]string // by bucket and key
	heartbeats map[string]assign.Member
	leased     []string // the addresses of writers with unexpired leases
	auditors   int
}

// refuseLive fails with its evidence if a writer or an auditor is running.
func (r *run) refuseLive(ctx context.Context) error {
	alreadyStopped := r.buckets[0].stamp.Rebuilding != ""
	if r.Probes == nil || r.Wait == nil || alreadyStopped {
		return nil
	}
	r.progress(fmt.Sprintf("Looking for running writers and auditors for %s", watchTime), 0, 0)
	evidence, err := r.findLive(ctx)
	if err != nil {
		return fmt.Errorf("the rebuild has not started: look for running processes: %w", err)
	}
	if len(evidence) == 0 {
		return nil
	}
	return fmt.Errorf("nothing was changed: %w:\n  - %s\n"+
		"To read its streams, use its own --catalog or a --server. To recover it, stop all its processes and run the rebuild again. "+
		"If you cannot stop them, add --force", ErrLive, strings.Join(evidence, "\n  - "))
}

func (r *run) findLive(ctx context.Context) ([]string, error) {
	first, err := r.readActivity(ctx)
	if err != nil {
		return nil, err
	}
	call, err := startRollCall(ctx, r.buckets[0].Store)
	if err != nil {
		return nil, err
	}
	defer call.end(ctx)
	return r.watch(ctx, first, call.responded)
}

// watch returns the first evidence of activity since first.
func (r *run) watch(ctx context.Context, first activity, auditorResponded func(context.Context) (bool, error)) (_ []string, err error) {
	var waited time.Duration
	var now activity
	for _, at := range []time.Duration{earlyCheck, watchTime, leaseCheck} {
		if at == leaseCheck {
			if now.auditors == 0 {
				return nil, nil
			}
			r.progress(fmt.Sprintf("Waiting %s more for an auditor's lease to end", at-waited), 0, 0)
		}
		if err := r.Wait(ctx, at-waited); err != nil {
			return nil, err
		}
		waited = at
		if now, err = r.readActivity(ctx); err != nil {
			return nil, err
		}
		evidence := append(now.changesSince(first, waited), r.findIdle(ctx, now.leased)...)
		responded, err := auditorResponded(ctx)
		if responded {
			evidence = append(evidence, "an auditor with a working catalog responded through the bucket")
		}
		if len(evidence) > 0 || err != nil {
			return evidence, err
		}
	}
	if now.auditors == 0 {
		return nil, nil
	}
	return []string{fmt.Sprintf("an auditor still has a lease in the catalog after %s", waited)}, nil
}

func (r *run) readActivity(ctx context.Context) (activity, error) {
	a := activity{etags: map[string]string{}, heartbeats: map[string]assign.Member{}}
	for _, b := range r.buckets {
		for _, prefix := range watchedPrefixes {
			for info, err := range b.List(ctx, prefix, "") {
				if err != nil {
					return a, fmt.Errorf("list %s: %w", b.Name(), err)
				}
				a.etags[info.Key+" in "+b.Name()] = info.ETag
			}
		}
	}
	if r.Previous == nil {
		return a, nil
	}
	if len(r.buckets) > 0 && witness.IsStale(witness.New(r.Previous, r.Classes).Check(ctx)) {
		return a, nil // processes on a stale catalog serve nobody
	}
	err := a.readCatalog(ctx, r.Previous)
	if errors.Is(err, catalog.ErrUnavailable) && !errors.Is(err, catalog.ErrRolledBack) {
		return a, err
	}
	return a, context.Cause(ctx) // a damaged catalog is the reason for the rebuild
}

func (a *activity) readCatalog(ctx context.Context, cat catalog.Catalog) error {
	epochs, err := cat.Topologies(ctx)
	if err != nil || len(epochs) == 0 {
		return err
	}
	view, err := assign.Read(ctx, cat, epochs[len(epochs)-1].Epoch)
	if err != nil {
		return err
	}
	for i := range view.Members {
		a.heartbeats[view.Members[i].ID] = view.Members[i]
	}
	for i := range view.Shards {
		row := &view.Shards[i].Row
		leased := row.Address != "" && row.LeaseEnd.After(view.Now)
		if leased && !slices.Contains(a.leased, row.Address) {
			a.leased = append(a.leased, row.Address)
		}
	}
	status, err := cat.Status(ctx)
	a.auditors = status.Auditors
	return err
}

func (a *activity) changesSince(before activity, elapsed time.Duration) (evidence []string) {
	var written []string
	for key, etag := range a.etags {
		if old, existed := before.etags[key]; !existed || old != etag {
			written = append(written, key)
		}
	}
	if len(written) > 0 {
		evidence = append(evidence, fmt.Sprintf("objects were uploaded (%d in %s), such as %s", len(written), elapsed, slices.Max(written)))
	}
	for _, id := range slices.Sorted(maps.Keys(a.heartbeats)) {
		if m := a.heartbeats[id]; m.Version != before.heartbeats[id].Version {
			evidence = append(evidence, fmt.Sprintf("the writer at %q sends heartbeats", m.Address))
		}
	}
	return evidence
}

func (r *run) findIdle(ctx context.Context, addresses []string) (evidence []string) {
	_ = each(ctx, r.Concurrency, addresses, func(ctx context.Context, address string) error { // the next step notices a cancellation
		if r.Probes.Ready(ctx, address) {
			r.mu.Lock()
			defer r.mu.Unlock()
			evidence = append(evidence, fmt.Sprintf("the writer at %q owns a shard and is ready", address))
		}
		return nil
	})
	slices.Sort(evidence)
	for _, b := range r.buckets {
		if r.Probes.InUse(b.Store) {
			evidence = append(evidence, fmt.Sprintf("a process on this machine has %s open for writing", b.Name()))
		}
	}
	return evidence
}
