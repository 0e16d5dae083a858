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
)

// scanIfDue runs the scan once per day, or per GCMaxAge if that is shorter, across all
// auditors. The one that scanned keeps the lease until the next scan is due.
func (a *Auditor) scanIfDue(ctx context.Context) error {
	every := min(max(a.cfg.GCMaxAge, reviewEvery), DefaultSweepEvery)
	holder := catalog.Holder{Duty: catalog.DutyDeadBytes, ID: "scan " + every.String(), Owner: fmt.Sprintf("%s/%d", a.ID, a.Clock().UnixNano())}
	hold := func(d time.Duration) (bool, error) {
		err := a.Catalog.LeaseDuty(ctx, holder, d)
		if errors.Is(err, catalog.ErrConflict) {
			return false, nil
		}
		return err == nil, err
	}
	if mine, err := hold(a.cfg.Lease); err != nil || !a.scanWanted.Swap(false) && !mine {
		return err
	}
	err := a.scanDead(ctx, func() error {
		_, err := hold(a.cfg.Lease) // two scans at once are harmless
		return err
	})
	if err != nil {
		every, err = min(every, scanRetry), fmt.Errorf("scan for dead bytes: %w", err)
	}
	_, holdErr := hold(every)
	return cmp.Or(err, holdErr)
}

func (a *Auditor) scanDead(ctx context.Context, renew func() error) error {
	spans, err := a.allDeletions(ctx)
	if err != nil || len(spans) == 0 {
		return err
	}
	_, failed := a.recordSlots(ctx, spans, false)
	for _, prefix := range []string{segment.ObjPrefix, segment.PackPrefix} {
		err := a.eachObject(ctx, prefix, func(page []catalog.LiveRef) error {
			page = slices.DeleteFunc(page, func(r catalog.LiveRef) bool { return len(spans[r.Chain]) == 0 || !mayHoldDead(&r) })
			failed = cmp.Or(failed, forEach(ctx, a.cfg.Concurrency, page, func(r catalog.LiveRef) error { return a.scanObject(ctx, &r.Ref) }))
			return renew()
		})
		if err != nil {
			return err
		}
	}
	return failed
}

// allDeletions returns how far trims, deletes and retention reach in each chain.
func (a *Auditor) allDeletions(ctx context.Context) (map[segment.Chain][]deadSpan, error) {
	rows, err := a.Catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	spans := map[segment.Chain][]deadSpan{}
	for i := range rows {
		if rows[i].WatermarkSeq > 0 {
			spans[rows[i].Chain] = []deadSpan{{last: rows[i].WatermarkSeq}}
		}
	}
	for l, after := a.newLocator(), ""; ; {
		page, err := a.Catalog.Streams(ctx, after, scanPage)
		if err == nil {
			err = l.addSpans(ctx, spans, page)
		}
		if err != nil || len(page) < scanPage {
			return spans, err
		}
		after = page[len(page)-1].Name
	}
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
		if err := visit(slices.CompactFunc(page, func(x, y catalog.LiveRef) bool { return x.Key == y.Key })); err != nil || !more {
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

// footerStore charges one footer read to the budget and returns the store to read from.
func (a *Auditor) footerStore(ctx context.Context, class segment.Class) (*objstore.Store, error) {
	set, err := a.Classes.Set(string(class))
	if err == nil && a.Budget != nil {
		err = a.Budget.Spend(ctx, segment.TailBytes, 1)
	}
	if err != nil {
		return nil, err
	}
	a.ledger.count(string(catalog.DutyGC), "footers read", 1)
	return set.First(), nil
}
