package auditor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/probe"
	"github.com/strandline/strandline/segment"
)

// The scan finds dead bytes that have no record: those left by an earlier release, by a
// crash, or by a rewrite that copied rows while they were being deleted. It pages the
// catalog, and reads footers only of objects that a deletion can have touched.

const (
	scanPage = 1000
	// scanRetry is the longest pause after a scan that failed.
	scanRetry = time.Hour
	// slotSamples is how many footers are read to size the dead bytes in a chain's slots.
	slotSamples = 32
)

// scanIfDue runs the scan once per day, or per GCMaxAge if that is shorter.
func (a *Auditor) scanIfDue(ctx context.Context, wanted bool) error {
	every := min(max(a.cfg.GCMaxAge, reviewEvery), DefaultSweepEvery)
	if err := a.periodically(ctx, "scan", every, wanted, a.scanDead); err != nil {
		return fmt.Errorf("scan for dead bytes: %w", err)
	}
	return nil
}

// periodically runs a job at an interval across all auditors, or now if it is wanted. The one that
// ran it keeps the lease until it is due again.
func (a *Auditor) periodically(ctx context.Context, name string, every time.Duration, wanted bool, job func(ctx context.Context, renew func() error) error) error {
	holder := catalog.Holder{Duty: catalog.DutyDeadBytes, ID: name + " " + every.String(), Owner: a.uniqueOwner()}
	hold := func(d time.Duration) (bool, error) {
		err := a.Catalog.LeaseDuty(ctx, holder, d)
		if errors.Is(err, catalog.ErrConflict) {
			return false, nil
		}
		return err == nil, err
	}
	if mine, err := hold(a.cfg.Lease); err != nil || !wanted && !mine {
		return err
	}
	err := job(ctx, func() error {
		_, err := hold(a.cfg.Lease) // two runs at once are harmless
		return err
	})
	if err != nil {
		every = min(every, scanRetry)
	}
	_, holdErr := hold(every)
	if dbsession.Ended(holdErr) {
		a.scanSoon() // otherwise the next attempt would wait for this one's lease
	}
	return cmp.Or(err, holdErr)
}

// uniqueOwner is the owner of a lease that this auditor must also wait for.
func (a *Auditor) uniqueOwner() string { return fmt.Sprintf("%s/%d", a.ID, a.Clock().UnixNano()) }

func (a *Auditor) scanDead(ctx context.Context, renew func() error) error {
	spans, trimmed, err := a.allDeletions(ctx)
	if err != nil || len(spans) == 0 {
		return err
	}
	_, failed := a.recordSlots(ctx, spans, deadFinding{})
	jobs := pendingJobs{}
	failed = cmp.Or(failed, a.retireSlotLeftovers(ctx, jobs, renew))
	if trimmed {
		failed = cmp.Or(failed, a.measureSlots(ctx))
	}
	for _, prefix := range []string{segment.ObjPrefix, segment.PackPrefix} {
		err := a.eachRefPage(ctx, prefix, func(page []catalog.LiveRef) error {
			failed = cmp.Or(failed, a.retireLeftovers(ctx, page, jobs))
			page = slices.DeleteFunc(onePerObject(page), func(r catalog.LiveRef) bool { return len(spans[r.Chain]) == 0 || !mayHoldDead(&r) })
			failed = cmp.Or(failed, forEach(ctx, a.cfg.Concurrency, page, func(r catalog.LiveRef) error { return a.scanObject(ctx, &r.Ref) }))
			return renew()
		})
		if err != nil {
			return err
		}
	}
	return failed
}

// allDeletions returns how far trims, deletes and retention reach in each chain, and whether
// any stream is trimmed.
func (a *Auditor) allDeletions(ctx context.Context) (_ map[segment.Chain][]deadSpan, trimmed bool, _ error) {
	rows, err := a.Catalog.Chains(ctx)
	if err != nil {
		return nil, false, err
	}
	spans := map[segment.Chain][]deadSpan{}
	for i := range rows {
		if rows[i].WatermarkSeq > 0 {
			spans[rows[i].Chain] = []deadSpan{{last: rows[i].WatermarkSeq}}
		}
	}
	// An upload that arrived late may hold rows of a forgotten stream.
	horizon, err := forgotten.Load(ctx, a.Catalog)
	if err != nil {
		return nil, false, err
	}
	for c, last := range horizon.Lasts() {
		spans[c] = append(spans[c], deadSpan{last: last})
	}
	for l, after := a.newLocator(), ""; ; {
		page, err := a.Catalog.Streams(ctx, after, scanPage)
		if err == nil {
			err = l.addSpans(ctx, spans, page)
		}
		for i := range page {
			trimmed = trimmed || page[i].LiveFrom != segment.Pos{}
		}
		if err != nil || len(page) < scanPage {
			return spans, trimmed, err
		}
		after = page[len(page)-1].Name
	}
}

// measureSlots sizes the first slot record of each chain, if it was written after the refs
// of its rows were gone.
func (a *Auditor) measureSlots(ctx context.Context) error {
	records, err := catalog.DeadObjects(ctx, a.Catalog, segment.SegPrefix)
	if err != nil || len(records) == 0 {
		return err
	}
	epochs, err := a.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	classes := map[segment.Epoch]segment.Class{}
	for i := range epochs {
		classes[epochs[i].Epoch] = epochs[i].Class
	}
	var previous segment.Chain
	for i := range records {
		last, err := segment.ParseKey(records[i].Key)
		if err == nil && last.Chain != previous && records[i].Bytes == unmeasured {
			err = a.sampleSlots(ctx, last, classes[last.Chain.Epoch])
		}
		if err != nil {
			return err
		}
		previous = last.Chain
	}
	return nil
}

// sampleSlots extrapolates from evenly spaced slots, counting back from last.
func (a *Auditor) sampleSlots(ctx context.Context, last segment.Key, class segment.Class) error {
	row, err := a.Catalog.Chain(ctx, last.Chain)
	if err != nil || row.Condemned > last.ID {
		return err
	}
	slots := last.ID - row.Condemned + 1
	stride := (slots + slotSamples - 1) / slotSamples
	var f deadFinding
	for back := segment.ID(0); back < slots; back += stride {
		n, err := a.deadInSlot(ctx, segment.SlotKey(last.Chain, last.ID-back), class)
		if err != nil {
			return err
		}
		f.atLeast += n * int64(min(stride, slots-back))
	}
	return a.recordDead(ctx, last.String(), f)
}

// deadInSlot returns the stored size of a slot's chunks that have trimmed rows. It looks up only
// the slot's streams, so that the scan does not hold every deleted name in memory.
func (a *Auditor) deadInSlot(ctx context.Context, key string, class segment.Class) (bytes int64, _ error) {
	set, err := a.footerSet(ctx, class)
	if err != nil {
		return 0, err
	}
	tail, err := objread.AnyFooter(ctx, set, objread.Object{Key: key})
	if objread.IsLost(err) { // a void slot may have no footer
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read the footer of %s: %w", key, err)
	}
	for chunks := range slices.Chunk(slices.DeleteFunc(tail.Footer.Chunks, func(c segment.Chunk) bool { return c.Rows == 0 }), scanPage) {
		names := make([]string, len(chunks))
		for i := range chunks {
			names[i] = chunks[i].Stream
		}
		streams, err := a.Catalog.FindStreams(ctx, slices.Compact(names))
		if err != nil {
			return 0, err
		}
		liveFrom := make(map[string]segment.Pos, len(streams))
		for i := range streams {
			liveFrom[streams[i].Name] = streams[i].LiveFrom
		}
		for i := range chunks {
			if c := &chunks[i]; (segment.Pos{Epoch: c.Epoch, Seq: c.First}).Less(liveFrom[c.Stream]) {
				bytes += c.Stored
			}
		}
	}
	return bytes, nil
}

// mayHoldDead rules out stream objects that begin at a live row or that are waiting for
// their teardown.
func mayHoldDead(r *catalog.LiveRef) bool {
	return r.Kind == catalog.RefPack || !r.Dead(r.LiveFrom) && keyStart(r.Key).Less(r.LiveFrom)
}

// keyStart is the lowest position that a stream object can hold. It is zero for other keys.
func keyStart(key string) segment.Pos {
	k, err := segment.ParseKey(key)
	if err != nil || k.Kind != segment.KeyStream {
		return segment.Pos{}
	}
	return segment.Pos{Epoch: k.Chain.Epoch, Seq: k.First}
}

// eachObject pages the objects under a prefix that refs name, with one ref for each.
func (a *Auditor) eachObject(ctx context.Context, prefix string, visit func([]catalog.LiveRef) error) error {
	return a.eachRefPage(ctx, prefix, func(page []catalog.LiveRef) error { return visit(onePerObject(page)) })
}

func onePerObject(page []catalog.LiveRef) []catalog.LiveRef {
	return slices.CompactFunc(page, func(x, y catalog.LiveRef) bool { return x.Key == y.Key })
}

// eachRefPage pages the refs under a prefix. It skips the remaining refs of the object that ends a page.
func (a *Auditor) eachRefPage(ctx context.Context, prefix string, visit func([]catalog.LiveRef) error) error {
	for after, limit := prefix, 16; ; limit = scanPage {
		page, err := a.Catalog.RefsByKey(ctx, &catalog.Ref{Key: after, StreamID: math.MaxInt64}, limit)
		if err != nil {
			return err
		}
		page = slices.DeleteFunc(page, func(r catalog.LiveRef) bool { return !strings.HasPrefix(r.Key, prefix) })
		if len(page) == 0 {
			return nil
		}
		more := len(page) == limit
		after = page[len(page)-1].Key
		if err := visit(page); err != nil || !more {
			return err
		}
	}
}

// scanObject probes an object, unless it has a record or a reap-check will probe it.
func (a *Auditor) scanObject(ctx context.Context, r *catalog.Ref) error {
	have, err := catalog.DeadObjectAt(ctx, a.Catalog, r.Key)
	if err != nil || len(have.Markers) > 0 {
		return err
	}
	if pending, err := a.hasMarker(ctx, catalog.DutyReapCheck, r.Key); err != nil || pending {
		return err
	}
	store, err := a.footerStore(ctx, r.Class)
	if err != nil {
		return err
	}
	_, t, err := probe.Probe(ctx, store, a.Catalog, probe.Object{Key: r.Key, Class: r.Class}, a.cfg.GCLeast)
	if err != nil || t.LiveChunks == 0 || t.DeadBytes+t.CutBytes == 0 {
		return err
	}
	return a.recordDead(ctx, r.Key, deadFinding{atLeast: t.DeadBytes + t.CutBytes, exact: true})
}

// footerStore is footerSet for a settled object, which only the first bucket has.
func (a *Auditor) footerStore(ctx context.Context, class segment.Class) (*objstore.Store, error) {
	set, err := a.footerSet(ctx, class)
	if err != nil {
		return nil, err
	}
	return set.First(), nil
}

// footerSet charges one footer read to the budget and returns the buckets to read from.
func (a *Auditor) footerSet(ctx context.Context, class segment.Class) (objstore.Set, error) {
	set, err := a.Classes.Set(string(class))
	if err == nil && a.Budget != nil {
		err = a.Budget.Spend(ctx, segment.TailBytes, 1)
	}
	if err != nil {
		return nil, err
	}
	a.ledger.count(string(catalog.DutyGC), "footers read", 1)
	return set, nil
}
