package witness

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/objstore"
)

// checkEvery is how often Poll reads the bucket when nothing is suspicious. On S3 that costs
// two cents per month.
const checkEvery = time.Minute

// ErrNoWitness makes a Witness skip a check. No method returns it, but the simulator injects it.
var ErrNoWitness = errors.New("there is no standard class to hold a witness")

// Witness compares and advances the marks of one catalog and its bucket. It is safe for
// concurrent use. It does nothing if there is no standard class.
type Witness struct {
	state catalog.StateStore
	store *objstore.Store
	turn  turn // held while advancing

	process *Monitor // has the process's verdict; may be nil

	rotates    atomic.Bool   // see Rotate
	generation atomic.Uint32 // of the catalog's mark, when it was last read
	topics     atomic.Pointer[string]
	minAck     atomic.Pointer[string]
	compacted  atomic.Pointer[string]
	aborts     atomic.Pointer[[]byte]

	mu          sync.Mutex
	published   object    // the newest version seen in the bucket
	polled      Mark      // the catalog's mark at the last Poll
	checked     time.Time // when Poll last read the bucket; zero if it must do so again
	entry       Entry     // the newest that was passed to Record
	unsupported bool
}

// New returns the witness of a catalog.
func New(cat catalog.StateStore, classes objstore.Classes) *Witness {
	w := &Witness{state: cat, turn: make(turn, 1)}
	if store, err := home(classes); err == nil {
		w.store = store
	}
	return w
}

// turn is a mutex whose wait ends with the context.
type turn chan struct{}

func (t turn) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t turn) release() { <-t }

// record is the catalog's mark and its version in the state store.
type record struct {
	Mark
	version int64
}

// readRecord reads the catalog's mark and compares it with one that was published earlier.
func (w *Witness) readRecord(ctx context.Context, published Mark) (r record, err error) {
	page, err := w.state.ListState(ctx, StateKey, "", 6)
	var minAck *string
	for _, stored := range page.Records {
		switch stored.Key {
		case statetable.WitnessTopics:
			w.topics.Store(new(string(stored.Value)))
		case statetable.WitnessAborts:
			w.aborts.Store(new(stored.Value))
		case CompactedKey:
			w.compacted.Store(new(string(stored.Value)))
		case statetable.WitnessMinAck:
			minAck = new(string(stored.Value))
		}
	}
	if err != nil {
		return r, fmt.Errorf("read the catalog's witness: %w", err)
	}
	w.minAck.Store(minAck)
	switch {
	case w.store == nil:
		return r, ErrNoWitness
	case len(page.Records) > 0 && page.Records[0].Key == StateKey:
		r.version = page.Records[0].Version
		if r.Mark, err = Decode(page.Records[0].Value); err != nil {
			return r, w.shareVerdict(Stale("its witness record is corrupt"))
		}
		w.generation.Store(r.Generation)
	}
	return r, w.shareVerdict(compare(published, r.Mark))
}

// CompactedKey gets a new value whenever a topic becomes compacted. A rebuild drops it.
const CompactedKey = statetable.WitnessTopics + "-compacted"

// Compacted returns the value of CompactedKey as of the last read of the catalog's mark, or "".
func (w *Witness) Compacted() string {
	if value := w.compacted.Load(); value != nil {
		return *value
	}
	return ""
}

// AbortFence returns the value of statetable.WitnessAborts as of the last read of the catalog's mark, or nil.
func (w *Witness) AbortFence() []byte {
	if value := w.aborts.Load(); value != nil {
		return *value
	}
	return nil
}

// MinAck returns the minimum acknowledgement level as of the last read of the catalog's mark, or "".
func (w *Witness) MinAck() string {
	if level := w.minAck.Load(); level != nil {
		return *level
	}
	return ""
}

// TopicPrefix returns the prefix of Kafka topics, or "" if no read of the catalog's mark has found one.
func (w *Witness) TopicPrefix() string {
	if p := w.topics.Load(); p != nil {
		return *p
	}
	return ""
}

func unlessUnsupported(err error) error {
	if errors.Is(err, ErrNoWitness) {
		return nil
	}
	return err
}

func (w *Witness) lastPublished() object {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.published
}

func (w *Witness) remember(o object) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.published.after(o.Mark) {
		w.published = o
	}
}

// readBoth reads the bucket and then the catalog.
func (w *Witness) readBoth(ctx context.Context) (object, record, error) {
	if w.store == nil {
		return object{}, record{}, ErrNoWitness
	}
	o, err := readSince(ctx, w.store, w.lastPublished())
	if err != nil {
		return o, record{}, err
	}
	w.remember(o)
	r, err := w.readRecord(ctx, w.lastPublished().Mark)
	return o, r, err
}

// Check returns catalog.ErrRolledBack if the catalog has lost a published mark. It costs one GET.
func (w *Witness) Check(ctx context.Context) error {
	_, _, err := w.readBoth(ctx)
	return unlessUnsupported(err)
}

// Superseded reports whether a rebuild has begun to replace the catalog that was last read. It costs
// one GET, and works while the catalog is unreachable.
func (w *Witness) Superseded(ctx context.Context) (bool, error) {
	if w.store == nil {
		return false, nil
	}
	o, err := readSince(ctx, w.store, w.lastPublished())
	return o.Generation > w.generation.Load(), err
}

// InBucket returns the bucket's mark, which Recheck then expects. It works while the catalog is unreachable, and
// fails once a rebuild has begun to replace that catalog.
func (w *Witness) InBucket(ctx context.Context) (Mark, error) {
	if w.store == nil {
		return Mark{}, nil
	}
	o, err := readSince(ctx, w.store, w.lastPublished())
	if err != nil {
		return Mark{}, err
	}
	w.remember(o)
	if o.Generation > w.generation.Load() {
		return Mark{}, Stale("a rebuild has begun to replace it")
	}
	return o.Mark, nil
}

// Recheck is Check against the newest mark that this process has seen. It costs no request.
func (w *Witness) Recheck(ctx context.Context) error {
	_, err := w.readRecord(ctx, w.lastPublished().Mark)
	return unlessUnsupported(err)
}

// Poll is Check for frequent callers. It reads the bucket once per minute, and as soon as the
// catalog's mark has moved backwards or the catalog has been unreachable.
func (w *Witness) Poll(ctx context.Context, now time.Time) error {
	r, err := w.readRecord(ctx, w.lastPublished().Mark)
	w.mu.Lock()
	movedBack := !r.Includes(w.polled)
	due := movedBack || now.Sub(w.checked).Abs() >= checkEvery
	if err != nil || movedBack {
		w.checked = time.Time{}
	}
	w.polled, w.unsupported = r.Mark, errors.Is(err, ErrNoWitness)
	w.mu.Unlock()
	if err != nil || !due {
		return unlessUnsupported(err)
	}
	if err := w.Check(ctx); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checked = now
	return nil
}

// Overdue reports whether Poll has failed, or has not been called for too long to be trusted.
func (w *Witness) Overdue(now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.unsupported && now.Sub(w.checked).Abs() > 2*checkEvery
}

// Advance returns once the bucket holds a mark that was committed during the call. From then
// on, the loss of anything that the catalog held at that commit is detected. Concurrent callers
// share marks, also across processes, so none waits for more than two to be published.
func (w *Witness) Advance(ctx context.Context) error { return unlessUnsupported(w.advance(ctx)) }

// Written returns the store's time of the newest mark, or zero if there is none. After Advance,
// that is a reading of the store's clock. It costs at most one GET.
func (w *Witness) Written(ctx context.Context) (_ time.Time, err error) {
	o := w.lastPublished()
	if o.Count > 0 && o.modified.IsZero() { // S3 omits it from the response to a PUT
		o, err = readObject(ctx, w.store)
	}
	return o.modified, err
}

func (w *Witness) advance(ctx context.Context) error {
	start, err := w.readRecord(ctx, w.lastPublished().Mark)
	if err != nil {
		return err
	}
	if err := w.turn.take(ctx); err != nil {
		return err
	}
	defer w.turn.release()
	o, r := w.lastPublished(), start
	if o.after(start.Mark) {
		_, err := w.readRecord(ctx, o.Mark)
		return err
	}
	a := advancement{Witness: w, start: start.Mark, inBucket: o, inCatalog: r}
	unfinished := func(err error) bool { return errors.Is(err, errNextRound) }
	err = statetable.RetryPolicy{Attempts: maxRounds, On: unfinished}.Run(ctx, func() error { return a.round(ctx) })
	if !unfinished(err) {
		return err
	}
	return fmt.Errorf("%w: could not advance the witness in %d attempts (%s); try again", objstore.ErrUnavailable, maxRounds, fmt.Sprint(a.raced))
}

// confirmPending precedes the publication of a mark that was only read. If the standby lacked it, a
// promotion that loses no acknowledged commit would make the catalog stale.
func (w *Witness) confirmPending(ctx context.Context, published, pending Mark) error {
	if err := statetable.Confirm(ctx, w.state); err != nil {
		return err
	}
	now, err := w.readRecord(ctx, published)
	if err == nil && now.Mark != pending {
		return fmt.Errorf("%w: the catalog's mark has changed", catalog.ErrConflict)
	}
	return err
}

// publishNext publishes the catalog's pending mark, after committing one if there is none.
func (w *Witness) publishNext(ctx context.Context, o *object, r *record) error {
	if r.Mark == o.Mark {
		next := w.nextMark(r.Mark)
		put, err := w.state.UpdateState(ctx, append(next.changes(r.version), catalog.StateChange{Key: r.guardKey(), Expect: r.version, Delete: true})...)
		if err != nil {
			return err
		}
		*r = record{next, put[0].Version}
	} else if err := w.confirmPending(ctx, o.Mark, r.Mark); err != nil {
		return err
	}
	// A crash here leaves the catalog one mark ahead. The next Advance publishes it.
	key := o.successorKey()
	info, err := w.replace(ctx, *o, r.Mark)
	if errors.Is(err, objstore.ErrAmbiguous) {
		// Another process may have replaced our write before it could be read back.
		if now, rerr := readKey(ctx, w.store, key); rerr == nil && now.etag != o.etag {
			return objstore.ErrPrecondition
		}
	}
	if err != nil {
		return err
	}
	*o = object{r.Mark, info.ETag, info.Modified}
	if o.successorKey() != key {
		o.etag = ""
	}
	w.remember(*o)
	return nil
}
