package auditor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/catalog/retries"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// maxVerifications bounds the downloads of one version of an object that end without a verdict.
const maxVerifications = 3

// repairs tracks the corrupt and missing objects that an operator may restore.
type repairs struct {
	mu    sync.Mutex
	known map[segment.Key]*damagedObject
	queue []*damagedObject
}

// damagedObject belongs to the check that took it from the queue.
type damagedObject struct {
	key          segment.Key
	class        segment.Class
	version      string
	attemptsLeft int  // to verify that version
	watched      bool // guarded by repairs.mu
}

// watch adds the object that a failure reports as corrupt or missing, if there is one.
func (r *repairs) watch(failure error) {
	name := missingKey(failure)
	if corrupt, ok := errors.AsType[*segment.CorruptionError](failure); ok {
		name = corrupt.File
	}
	key, err := segment.ParseKey(name)
	if err != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known == nil {
		r.known = map[segment.Key]*damagedObject{}
	}
	if r.known[key] == nil && len(r.known) < maxAlarms {
		r.known[key] = &damagedObject{key: key}
	}
	if o := r.known[key]; o != nil && !o.watched {
		o.watched, r.queue = true, append(r.queue, o)
	}
}

func (r *repairs) dequeue() []*damagedObject {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := min(len(r.queue), maxLostLooks)
	taken := slices.Clone(r.queue[:n])
	r.queue = r.queue[n:]
	return taken
}

// release keeps the version of a finished object, so that a job that still fails on it keeps its backoff and alarm.
func (r *repairs) release(o *damagedObject, finished bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o.watched = !finished
	if o.watched {
		r.queue = append(r.queue, o)
	}
}

// checkRepairs makes one HEAD request per damaged object, and downloads only those that have changed.
func (a *Auditor) checkRepairs(ctx context.Context) {
	for _, o := range a.repairs.dequeue() {
		finished, err := a.checkRepair(ctx, o)
		if err != nil {
			a.Logger.Debug("could not verify a damaged object", "key", o.key.String(), "error", err)
		}
		a.repairs.release(o, finished && err == nil)
	}
}

func (a *Auditor) checkRepair(ctx context.Context, o *damagedObject) (finished bool, _ error) {
	refs, err := a.Catalog.Liveness(ctx, o.key.String())
	if err != nil {
		return false, err
	}
	if len(refs) > 0 {
		o.class = refs[0].Class
	} else if o.class == "" {
		return true, nil
	}
	set, err := a.Classes.Set(string(o.class))
	if err != nil {
		return false, err
	}
	info, err := set.First().Head(ctx, o.key.String())
	if errors.Is(err, objstore.ErrNotFound) {
		o.version = ""
		return len(refs) == 0, nil
	}
	if err != nil {
		return false, err
	}
	if version := fmt.Sprint(info.ETag, info.Modified.UnixNano()); version != o.version {
		o.version, o.attemptsLeft = version, maxVerifications
	}
	if o.attemptsLeft == 0 {
		return false, nil
	}
	o.attemptsLeft--
	err = verifyObject(ctx, set.First(), o.key, refs)
	if err == nil {
		err = a.recordRepair(ctx, o.key)
	}
	if err == nil || objread.IsDamaged(err) {
		o.attemptsLeft = 0
	}
	return err == nil, err
}

// verifyObject checks that an object is valid, and is the one that its refs were registered with.
func verifyObject(ctx context.Context, store *objstore.Store, key segment.Key, refs []catalog.LiveRef) error {
	tail, err := objread.Footer(ctx, store, objread.Object{Key: key.String(), Identity: objread.StoredAt(key)})
	if err != nil {
		return err
	}
	for i := range refs {
		if err := objread.Serving(&refs[i].Ref).Check(tail.Footer); err != nil {
			return err
		}
	}
	return objread.VerifyChunks(tail.Footer, func(offset, n int64) ([]byte, error) {
		stored, _, err := store.ReadRange(ctx, key.String(), offset, n)
		return stored, err
	})
}

// recordRepair retries the jobs that failed on an object, and clears its alarms.
func (a *Auditor) recordRepair(ctx context.Context, key segment.Key) error {
	// The event comes first, so that it does not clear the alarm of a retry that fails.
	if err := a.Catalog.Audit(ctx, lostrows.RepairedEvent, key.String(), "the object is valid again"); err != nil {
		return err
	}
	a.Logger.Info("a damaged object is valid again", "key", key.String())
	if key.Kind == segment.KeySlot {
		a.mu.Lock()
		delete(a.chains, key.Chain)
		a.mu.Unlock()
	}
	failedOnIt := func(m catalog.Marker) bool { return strings.Contains(m.LastError, key.String()) }
	return retries.EndBackoffs(ctx, a.Catalog, retriedAfterOutage, failedOnIt)
}
