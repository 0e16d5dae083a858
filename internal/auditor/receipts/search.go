package receipts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor/oldcopies"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// examinedAtOnce is how many objects are read before the findings are acted on.
const examinedAtOnce = 256

// objectSet has a sorted hash of each of some immutable objects.
type objectSet []uint64

func identityOf(store *objstore.Store, o *objstore.Info) uint64 {
	return xxhash.Sum64(fmt.Append(nil, store.Name(), " ", o.Key, " ", o.Size, o.Modified.UnixNano()))
}

func (s objectSet) has(identity uint64) bool {
	_, found := slices.BinarySearch(s, identity)
	return found
}

// receiptSearch looks in every bucket for the rows of some receipts. It relies on listings and on the
// objects themselves, because a catalog that has lost commits does not know every copy.
type receiptSearch struct {
	*receiptBatch
	scopes    []*searchScope
	dirs      map[string]bool              // of stream objects
	others    map[string]bool              // the prefixes of packs and slots
	firstSlot map[segment.Chain]segment.ID // the catalog's cursors account for this slot and later ones
	tracked   map[string]bool
	uploads   map[string]catalog.Intent // until their object is found
	expedited map[string]bool           // true if a job will delete the object
	swept     map[segment.Chain]bool    // whose stray slots were deleted
	clean     objectSet
}

// searchScope is where one receipt's rows can be.
type searchScope struct {
	*receiptCheck
	dirs map[string]bool
	last map[segment.Epoch]segment.Seq
}

// dirOf returns the directory that has the objects of a stream, and of a 4,096th of all others.
func dirOf(stream erasure.Tag) string {
	return fmt.Sprintf("%s%03x/", segment.ObjPrefix, uint64(stream)>>52)
}

// mayHold decides by an object's key.
func (c *searchScope) mayHold(key *segment.Key) bool {
	if key.Kind != segment.KeyStream {
		return c.work.Through[key.Chain] > 0
	}
	if key.First > c.last[key.Chain.Epoch] {
		return false
	}
	if key.Stream == "" { // the key has only a hash of a long name
		return c.dirs[segment.ObjPrefix+key.Fan+"/"]
	}
	_, isTarget := c.targets[erasure.TagOf(key.Stream)]
	return isTarget
}

// search adds the reasons that only the buckets show, and expedites the deletion of the copies.
func (b *receiptBatch) search(ctx context.Context, checks []*receiptCheck) error {
	if len(checks) == 0 {
		return nil
	}
	s := b.newSearch(checks)
	if err := s.readCatalog(ctx); err != nil {
		return err
	}
	reachedAll := true
	for _, store := range b.stores() {
		err := s.searchBucket(ctx, store)
		if failure, ok := errors.AsType[bucketError](err); ok && ctx.Err() == nil {
			b.Logger.Warn("could not search a bucket for the rows of pending receipts", "store", store.Name(), "error", failure.error)
			for _, c := range checks {
				c.waitForBucket(store.Name())
			}
			reachedAll = false
		} else if err != nil {
			return err
		}
	}
	s.waitForUploads()
	slices.Sort(s.clean)
	for _, c := range checks {
		if reachedAll {
			c.memory.listed, c.memory.clean = b.now, s.clean
		}
	}
	return nil
}

// bucketError is a failure of one bucket, which does not stop the search of the others.
type bucketError struct{ error }

// stores returns every store of every class once.
func (c *pass) stores() (stores []*objstore.Store) {
	for _, class := range slices.Sorted(maps.Keys(c.Classes)) {
		for _, store := range c.Classes[class] {
			if !slices.Contains(stores, store) {
				stores = append(stores, store)
			}
		}
	}
	return stores
}

func (b *receiptBatch) newSearch(checks []*receiptCheck) *receiptSearch {
	s := &receiptSearch{
		receiptBatch: b, dirs: map[string]bool{}, others: map[string]bool{}, swept: map[segment.Chain]bool{},
		firstSlot: map[segment.Chain]segment.ID{}, uploads: map[string]catalog.Intent{}, expedited: map[string]bool{},
	}
	for _, c := range checks {
		scope := &searchScope{receiptCheck: c, dirs: map[string]bool{}, last: map[segment.Epoch]segment.Seq{}}
		for tag := range c.targets {
			scope.dirs[dirOf(tag)] = true
		}
		for chain, through := range c.work.Through {
			if through > 0 {
				scope.last[chain.Epoch], s.firstSlot[chain] = max(scope.last[chain.Epoch], through), 0
				s.others[segment.SlotPrefix(chain)], s.others[segment.PackChainPrefix(chain)] = true, true
			}
		}
		maps.Copy(s.dirs, scope.dirs)
		s.scopes = append(s.scopes, scope)
	}
	return s
}

// readCatalog precedes the listings, so that an upload which finishes meanwhile is not missed.
func (s *receiptSearch) readCatalog(ctx context.Context) (err error) {
	prefixes := oldcopies.SortedPrefixes(s.dirs, s.others)
	intents, err := oldcopies.PendingUploads(ctx, s.Catalog, prefixes)
	if err != nil {
		return err
	}
	for _, in := range intents {
		s.uploads[in.Key] = in
	}
	if s.tracked, err = oldcopies.TrackedKeys(ctx, s.Catalog, prefixes); err != nil {
		return err
	}
	for _, chain := range slices.SortedFunc(maps.Keys(s.firstSlot), segment.CompareChains) {
		if s.firstSlot[chain], err = s.firstKnownSlot(ctx, chain); err != nil {
			return err
		}
	}
	return nil
}

// firstKnownSlot skips the deleted slots, and void ones, whose rows the catalog does not know.
func (s *receiptSearch) firstKnownSlot(ctx context.Context, chain segment.Chain) (segment.ID, error) {
	if s.chains[chain] == nil {
		return ^segment.ID(0), nil
	}
	row, err := s.Catalog.Chain(ctx, chain)
	if err != nil {
		return 0, err
	}
	for first := row.Trimmed; ; {
		slots, err := s.Catalog.Slots(ctx, chain, first, 1)
		if err != nil {
			return 0, err
		}
		if len(slots) == 0 {
			return first, nil
		}
		if !slots[0].Void {
			return slots[0].ID, nil
		}
		first = slots[0].ID + 1
	}
}

func (s *receiptSearch) waitForUploads() {
	for _, name := range slices.Sorted(maps.Keys(s.uploads)) {
		key, err := segment.ParseKey(name)
		if err != nil {
			continue
		}
		for _, c := range s.scopes {
			if c.mayHold(&key) && !s.uploads[name].Announced.After(s.lastUpload(c.receiptCheck)) {
				c.wait(reasonUpload, "an unfinished upload may have its rows; the auditor deletes it after the orphan grace")
			}
		}
	}
}

func (s *receiptSearch) searchBucket(ctx context.Context, store *objstore.Store) error {
	listed, err := oldcopies.List(ctx, store, s.dirs, s.others)
	if err != nil {
		return bucketError{err}
	}
	unlisted, err := oldcopies.FindUnlisted(ctx, store, s.tracked, listed)
	if err != nil {
		return bucketError{err}
	}
	listed = append(listed, unlisted...)
	oldcopies.SortByKey(listed)
	for page := range slices.Chunk(listed, examinedAtOnce) {
		objects := s.unexamined(store, page)
		g, groupCtx := errgroup.WithContext(ctx)
		g.SetLimit(max(s.Concurrency, 1))
		for _, o := range objects {
			g.Go(func() error { return o.examine(groupCtx) })
		}
		if err := g.Wait(); err != nil {
			return err
		}
		for _, o := range objects {
			if err := s.report(ctx, o); err != nil {
				return err
			}
		}
	}
	return nil
}

// unexamined returns the objects that may have rows of a receipt for which they are not known to be clean.
func (s *receiptSearch) unexamined(store *objstore.Store, listed []objstore.Info) (objects []*suspect) {
	for i := range listed {
		key, err := segment.ParseKey(listed[i].Key)
		if err != nil { // a rebuild ignores other keys
			continue
		}
		if key.Kind == segment.KeySlot && key.ID >= s.firstSlot[key.Chain] {
			continue
		}
		o := &suspect{receiptSearch: s, store: store, name: listed[i].Key, key: key, identity: identityOf(store, &listed[i])}
		remembered := false
		for _, c := range s.scopes {
			if !c.mayHold(&key) {
				continue
			}
			if c.memory.clean.has(o.identity) {
				remembered = true
			} else {
				o.scopes = append(o.scopes, c)
			}
		}
		if len(o.scopes) > 0 {
			objects = append(objects, o)
		} else if remembered {
			s.noteExamined(o)
			s.clean = append(s.clean, o.identity)
		}
	}
	return objects
}

// noteExamined ends the wait for an upload whose object is complete, and so cannot change.
func (s *receiptSearch) noteExamined(o *suspect) {
	if len(s.uploads[o.name].Uploads) == 0 {
		delete(s.uploads, o.name)
	}
}

// report gives a copy's receipts their reason, and has the object deleted soon.
func (s *receiptSearch) report(ctx context.Context, o *suspect) error {
	if o.missing {
		return nil
	}
	s.noteExamined(o)
	if len(o.holds) == 0 {
		s.clean = append(s.clean, o.identity)
		return nil
	}
	if o.key.Kind == segment.KeySlot {
		return s.reportSlot(ctx, o)
	}
	tracked, known := s.expedited[o.name]
	if !known && !o.awaitsRewrite { // otherwise a gc would race with the rewrite, and copy the erased rows
		var err error
		if tracked, err = s.expediteCopy(ctx, o); err != nil {
			return err
		}
		s.expedited[o.name] = tracked
	}
	switch {
	case !tracked && !o.awaitsRewrite:
		s.reportUntracked(o, "an untracked object with its rows, which is kept because it may be the only copy of live rows; run strandline fsck")
	case o.damaged:
		o.wait(reasonCopy, "an unreadable object in the bucket "+o.store.Name()+" may have its rows; run strandline fsck")
	default:
		o.wait(reasonCopy, "the bucket "+o.store.Name()+" has an old object with its rows, which is deleted two read graces after it was replaced")
	}
	return nil
}

// expediteCopy reports whether a job will delete a compacted object. It gives an untracked one to the sweep.
func (s *receiptSearch) expediteCopy(ctx context.Context, o *suspect) (bool, error) {
	refs, err := s.Catalog.Liveness(ctx, o.name)
	if err != nil {
		return false, err
	}
	if len(refs) > 0 {
		s.worked++
		return true, s.host.ExpireObject(ctx, o.name, o.deadBytes, true)
	}
	_, err = s.Catalog.Marker(ctx, catalog.DutyReapCheck, o.name)
	if !errors.Is(err, catalog.ErrNotFound) {
		return err == nil, err
	}
	scheduled, err := s.host.ReclaimObject(ctx, o.store, o.name)
	if _, fromStore := errors.AsType[*objstore.Error](err); fromStore {
		return false, bucketError{err}
	}
	return scheduled, err
}

// deleteStraySlot reports whether a slot that the catalog has already deleted, or never had, is gone.
func (s *receiptSearch) deleteStraySlot(ctx context.Context, o *suspect) (gone bool) {
	chain := o.key.Chain
	if s.chains[chain] == nil {
		return false
	}
	if !s.swept[chain] {
		s.swept[chain] = true
		if err := s.host.DeleteStrays(ctx, chain); err != nil {
			s.Logger.Warn("could not delete the untracked slots of a chain", "chain", chain.String(), "error", err)
		}
	}
	_, err := o.store.Head(ctx, o.name)
	return errors.Is(err, objstore.ErrNotFound)
}

func (s *receiptSearch) reportSlot(ctx context.Context, o *suspect) error {
	kept, err := lostrows.IsKept(ctx, s.Catalog, o.name)
	if err != nil {
		return err
	}
	if !kept {
		if !s.deleteStraySlot(ctx, o) {
			s.reportUntracked(o, "an untracked slot with its rows, which is deleted once it is a read grace old, unless a rebuild may need it")
		}
		return nil
	}
	if !o.damaged { // otherwise checkKept has decided by its refs
		for _, c := range o.holds {
			c.waitForKept(o.name)
		}
	}
	return nil
}

// reportUntracked warns only about an object that has outlasted a deadline.
func (s *receiptSearch) reportUntracked(o *suspect, what string) {
	if slices.ContainsFunc(o.holds, func(c *searchScope) bool { return c.Overdue(s.now) }) {
		s.Logger.Warn("an untracked object has rows of an overdue receipt, and could not be deleted yet; see strandline explain KEY", "store", o.store.Name(), "key", o.name)
	}
	o.wait(reasonUntracked, "the bucket "+o.store.Name()+" has "+what)
}
