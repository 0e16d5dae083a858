package auditor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/catalog/retries"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/probe"
	"github.com/strandline/strandline/segment"
)

// purge is one search of the bucket for the deleted rows of some streams. It reads
// footers and does not rely on records, so it also finds rows deleted long ago. The
// search is repeated every read grace, and a stream's marker is resolved once nothing
// is found.
type purge struct {
	*Auditor
	liveFrom map[string]segment.Pos
	streams  map[string]catalog.Stream
	prefixes map[string][]string // key prefix -> streams that may have rows under it
	spans    map[segment.Chain][]deadSpan
	firstSlots
	keyLists bool // the streams have purgeKeys records

	mu      sync.Mutex
	pending map[string]bool // streams whose rows may still be stored
	failed  map[string]error
}

// runPurges serves all due purges together, so that a shared pack is read once.
func (a *Auditor) runPurges(ctx context.Context) (int, error) {
	markers, err := a.take(ctx, catalog.DutyPurge)
	if err != nil || len(markers) == 0 {
		return 0, err
	}
	grace, err := a.readGrace(ctx)
	if err != nil {
		return 0, err
	}
	p := &purge{Auditor: a, liveFrom: map[string]segment.Pos{}, streams: map[string]catalog.Stream{}, prefixes: map[string][]string{}, pending: map[string]bool{}, failed: map[string]error{}}
	p.spans, p.firstSlots = map[segment.Chain][]deadSpan{}, a.newFirstSlots()
	names, errs, l := make([]string, len(markers)), make([]error, len(markers)), a.newLocator()
	for i, m := range markers {
		a.unmeet(m.MarkerRef) // it is polled until the rows are deleted
		names[i], errs[i] = p.add(ctx, l, m)
	}
	if _, err = p.recordSlots(ctx, p.spans, deadFinding{purge: true}); err == nil {
		err = p.checkSuccessors(ctx, l.epochs)
	}
	var keptSlots lostrows.Contents
	if err == nil {
		keptSlots, err = lostrows.ReadKept(ctx, a.Catalog, a.Classes)
	}
	if err != nil {
		for name := range p.liveFrom {
			p.failed[name] = err
		}
	}
	p.checkMirrorKeys(ctx, grace)
	for _, prefix := range slices.Sorted(maps.Keys(p.prefixes)) {
		busy, err := p.search(ctx, prefix)
		for _, name := range p.prefixes[prefix] {
			p.pending[name], p.failed[name] = p.pending[name] || busy, cmp.Or(p.failed[name], err)
		}
	}
	// After the search, so that the result covers every delete that the search relies on.
	caveats, kept := a.checkVersioning(ctx)
	var polled, searched []int
	var streams []catalog.Stream
	for i, m := range markers {
		holder := keptSlots.Holder(names[i], p.liveFrom[names[i]])
		switch err := cmp.Or(errs[i], p.failed[names[i]]); {
		case err != nil:
			a.putBack(ctx, m, err)
		case p.pending[names[i]]:
			polled = append(polled, i)
		case holder != "":
			wait := fmt.Errorf("its rows may remain in a kept slot; see strandline explain %s", holder)
			a.settleFate(ctx, m, a.deferFor(ctx, m, grace, retries.Deferral(m, wait).Error()))
		case kept != nil:
			a.putBack(ctx, m, kept)
		default:
			if searched = append(searched, i); names[i] != "" {
				streams = append(streams, p.streams[names[i]])
			}
		}
	}
	a.settleAll(ctx, markers, polled, func(i int) error { return a.leave(ctx, markers[i], grace) })
	if len(searched) == 0 {
		return 0, nil
	}
	done := 0
	switch erased, err := p.forgetPurged(ctx, streams); {
	case err != nil:
		a.settleAll(ctx, markers, searched, func(int) error { return err })
	case !erased:
		a.settleAll(ctx, markers, searched, func(i int) error { return a.leave(ctx, markers[i], eraseEvery(grace)) })
	default:
		done = len(a.settleAll(ctx, markers, searched, func(i int) error { return p.resolve(ctx, markers[i], names[i]) }))
	}
	a.ledger.count(string(catalog.DutyGC), "streams purged", done)
	return done, a.reportPurged(ctx, done, caveats)
}

// settleAll runs a step for some markers, a few at once so that the catalog can group their
// commits. It returns those for which it succeeded.
func (a *Auditor) settleAll(ctx context.Context, markers []catalog.Marker, which []int, step func(i int) error) (done []int) {
	errs := make([]error, len(markers))
	var g errgroup.Group
	g.SetLimit(a.cfg.Concurrency)
	for _, i := range which {
		g.Go(func() error {
			errs[i] = step(i)
			return nil
		})
	}
	_ = g.Wait() // the errors are in errs
	for _, i := range which {
		if a.settleFate(ctx, markers[i], errs[i]) {
			done = append(done, i)
		}
	}
	return done
}

// add includes a marker's stream in the search. The name is empty if the stream
// is forgotten, and the purge only waits for the name to be erased.
func (p *purge) add(ctx context.Context, l *locator, m catalog.Marker) (name string, err error) {
	id, err := catalog.ParseStreamID(m.ID)
	if err != nil {
		return "", err
	}
	page, err := p.Catalog.WalkStream(ctx, id, 1)
	if errors.Is(err, catalog.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	s, spans := page.Stream, map[segment.Chain][]deadSpan{}
	if err := l.addSpans(ctx, spans, []catalog.Stream{s}); err != nil {
		return "", err
	}
	tearingDown, err := p.hasMarker(ctx, catalog.DutyTeardown, m.ID)
	if err != nil {
		return "", err
	}
	p.liveFrom[s.Name], p.streams[s.Name] = s.LiveFrom, s
	p.prefixes[segment.StreamPrefix(s.Name)] = []string{s.Name}
	p.pending[s.Name] = tearingDown && s.Last.Less(s.LiveFrom) // its teardown would record the name again
	for _, c := range slices.SortedFunc(maps.Keys(spans), byEpoch) {
		prefix := segment.PackChainPrefix(c)
		p.prefixes[prefix], p.spans[c] = append(p.prefixes[prefix], s.Name), append(p.spans[c], spans[c]...)
		first, err := p.firstSlot(ctx, c)
		if err != nil {
			return s.Name, err
		}
		p.pending[s.Name] = p.pending[s.Name] || spans[c][0].last >= first
	}
	return s.Name, nil
}

// firstSlots caches where each chain's stored slots begin.
type firstSlots struct {
	auditor *Auditor
	known   map[segment.Chain]segment.Seq
}

func (a *Auditor) newFirstSlots() firstSlots { return firstSlots{a, map[segment.Chain]segment.Seq{}} }

// firstSlot returns the first seq of a chain's stored slots, or its next seq if it has none.
func (f firstSlots) firstSlot(ctx context.Context, c segment.Chain) (segment.Seq, error) {
	if first, ok := f.known[c]; ok {
		return first, nil
	}
	row, err := f.auditor.Catalog.Chain(ctx, c)
	if err != nil {
		return 0, err
	}
	slot, ok, err := f.auditor.slotFrom(ctx, c, row.Trimmed)
	if err != nil {
		return 0, err
	}
	if !ok {
		slot.First = row.NextSeq
	}
	f.known[c] = slot.First
	return slot.First, nil
}

// search checks the objects under a prefix. An object has an intent, then refs, then a
// reap-check; listing them in that order misses none that moves on meanwhile. busy
// reports an uncommitted upload, whose contents are not known yet.
func (p *purge) search(ctx context.Context, prefix string) (busy bool, err error) {
	if busy, err = p.uploading(ctx, prefix); err != nil {
		return false, err
	}
	keys := map[string]segment.Class{}
	err = p.eachObject(ctx, prefix, func(page []catalog.LiveRef) error {
		for i := range page {
			keys[page[i].Key] = page[i].Class
		}
		return nil
	})
	if err == nil {
		err = p.addReaping(ctx, prefix, keys)
	}
	if err != nil {
		return false, err
	}
	liveFrom := p.liveFrom[p.prefixes[prefix][0]]
	maps.DeleteFunc(keys, func(key string, _ segment.Class) bool { return !keyStart(key).Less(liveFrom) })
	return busy, forEach(ctx, p.cfg.Concurrency, slices.Sorted(maps.Keys(keys)), func(key string) error { return p.check(ctx, key, keys[key]) })
}

func (p *purge) uploading(ctx context.Context, prefix string) (bool, error) {
	for after, limit := prefix, 16; ; limit = scanPage {
		page, err := p.Catalog.Intents(ctx, after, limit)
		for i := range page {
			if after = page[i].Key; !strings.HasPrefix(after, prefix) {
				return false, err
			}
			if page[i].State != catalog.IntentBurned {
				return true, err
			}
		}
		if err != nil || len(page) < limit {
			return false, err
		}
	}
}

func (p *purge) addReaping(ctx context.Context, prefix string, keys map[string]segment.Class) error {
	for after, limit := prefix, 16; ; limit = scanPage {
		page, err := p.Catalog.MarkersOf(ctx, catalog.DutyReapCheck, after, limit)
		for i := range page {
			if after = page[i].ID; !strings.HasPrefix(after, prefix) {
				return err
			}
			keys[after] = page[i].Class
		}
		if err != nil || len(page) < limit {
			return err
		}
	}
}

// check makes an object due if it holds deleted rows of a purged stream.
func (p *purge) check(ctx context.Context, key string, class segment.Class) error {
	store, err := p.footerStore(ctx, class)
	if err != nil {
		return err
	}
	stored, err := probe.StoredBefore(ctx, store, key, p.liveFrom)
	if objread.IsDamaged(err) {
		// Its contents are unknown. A rewrite can usually move the live rows by their refs, and then it is deleted.
		return errors.Join(err, p.recordDead(ctx, key, deadFinding{atLeast: unmeasured, purge: true}))
	}
	if err != nil || len(stored) == 0 {
		return err
	}
	f := deadFinding{purge: true}
	p.mu.Lock()
	for name, n := range stored {
		p.pending[name] = true
		f.atLeast += n
	}
	p.mu.Unlock()
	return p.recordDead(ctx, key, f)
}
