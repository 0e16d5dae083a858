package auditor

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/strandline/strandline/catalog"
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
	prefixes map[string][]string // key prefix -> streams that may have rows under it
	keyLists bool                // the streams have purgeKeys records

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
	p := &purge{Auditor: a, liveFrom: map[string]segment.Pos{}, prefixes: map[string][]string{}, pending: map[string]bool{}, failed: map[string]error{}}
	names, errs, l := make([]string, len(markers)), make([]error, len(markers)), a.newLocator()
	for i, m := range markers {
		a.unmeet(m.MarkerRef) // it is polled until the rows are deleted
		names[i], errs[i] = p.add(ctx, l, m)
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
	var done []string
	for i, m := range markers {
		switch err := cmp.Or(errs[i], p.failed[names[i]]); {
		case err != nil:
			a.putBack(ctx, m, err)
		case p.pending[names[i]]:
			a.settleFate(ctx, m, a.leave(ctx, m, grace))
		case kept != nil:
			a.putBack(ctx, m, kept)
		case a.settleFate(ctx, m, p.resolve(ctx, m, names[i])):
			done = append(done, names[i])
		}
	}
	a.ledger.count(string(catalog.DutyGC), "streams purged", len(done))
	return len(done), a.reportPurged(ctx, done, caveats)
}

// add includes a marker's stream in the search, and makes its slots due.
func (p *purge) add(ctx context.Context, l *locator, m catalog.Marker) (name string, err error) {
	id, err := catalog.ParseStreamID(m.ID)
	if err != nil {
		return "", err
	}
	page, err := p.Catalog.WalkStream(ctx, id, 1)
	if err != nil {
		return "", err
	}
	s, spans := page.Stream, map[segment.Chain][]deadSpan{}
	if err := l.addSpans(ctx, spans, []catalog.Stream{s}); err != nil {
		return "", err
	}
	p.liveFrom[s.Name] = s.LiveFrom
	p.prefixes[segment.StreamPrefix(s.Name)] = []string{s.Name}
	for c := range spans {
		prefix := segment.PackChainPrefix(c)
		p.prefixes[prefix] = append(p.prefixes[prefix], s.Name)
	}
	p.pending[s.Name], err = p.recordSlots(ctx, spans, true)
	return s.Name, err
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
