package auditor_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/mirror"
	erased "github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	packedRow   = 256  // three such rows go into a pack
	largeRow    = 2048 // and three of these into an object of their own
	threeGraces = 3 * audittest.ReadGrace
)

// settledTier has rows 1 to 3 of "secret" and 4 to 6 of "other" in compacted objects, and no slots.
func settledTier(t *testing.T, rowBytes int) *receiptTier {
	x := newReceiptTier(audittest.NewReplicated(t, true))
	x.write(rowBytes, "secret", "other")
	x.RunDry()
	return x
}

func TestErasedRowsLeaveByTheDeadline(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rowBytes               int
		settled, unripe, plain bool
	}{
		"slot":          {rowBytes: packedRow, unripe: true},
		"pack":          {rowBytes: packedRow, settled: true},
		"stream object": {rowBytes: largeRow, settled: true},
		"no settling":   {plain: true, rowBytes: packedRow},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tier := audittest.NewReplicated(t, !c.plain)
			if c.unripe {
				tier.Settling.SettleAge = 24 * time.Hour
			}
			x := newReceiptTier(tier)
			x.Consumers = []segment.Consumer{{Name: "stalled"}}
			for range 3 {
				x.write(c.rowBytes, "secret", "other")
				if c.settled {
					x.SettleAll()
				}
			}
			id := x.erase("secret", 1, 14, 15)
			holders := x.copies()
			untouched := slices.DeleteFunc(x.Settled(), func(key string) bool { return slices.Contains(holders, key) })
			if len(holders) < 4 || c.settled && len(untouched) == 0 {
				t.Fatalf("objects with the rows: %v; without: %v", holders, untouched)
			}
			if r := x.audit(id, 0); r.State != erased.Pending || r.Checked.IsZero() || x.auditor.Summary().Receipts != (erased.Totals{Pending: 1}) {
				t.Fatalf("after the first run: %+v, %+v", r, x.auditor.Summary().Receipts)
			}
			r := x.mustComplete(id, threeGraces)
			if r.Completed.After(r.Deadline) || !slices.Equal(r.Buckets, []string{"mem:", "replica"}) {
				t.Errorf("receipt: %+v", r)
			}
			for _, key := range untouched {
				if refs, err := x.DB.Liveness(x.Ctx(), key); len(refs) == 0 {
					t.Errorf("%s has no match, but was rewritten: %v", key, err)
				}
			}
			if events := x.Audited("receipt-complete"); len(events) != 1 || events[0].Subject != id || x.auditor.Summary().Receipts.Pending != 0 {
				t.Errorf("events: %+v; totals: %+v", events, x.auditor.Summary().Receipts)
			}
		})
	}
}

func TestReceiptWaitsForEveryBucket(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		code string
		set  func(x *receiptTier, on bool)
	}{
		"versioning":             {"versioning", func(x *receiptTier, on bool) { x.primary.versioned = on }},
		"a replica's versioning": {"versioning", func(x *receiptTier, on bool) { x.replica.versioned = on }},
		"an unreachable replica": {"unreachable", func(x *receiptTier, on bool) { x.replica.down = on }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := settledTier(t, packedRow)
			id := x.erase("secret", 2)
			c.set(x, true)
			x.mustWait(id, c.code)
			if got := x.auditor.Summary().Receipts; got != (erased.Totals{Pending: 1, Overdue: 1}) {
				t.Errorf("totals: %+v", got)
			}
			c.set(x, false)
			x.mustComplete(id, 0)
		})
	}
}

func TestAcceptedVersioningIsPendingButNeverOverdue(t *testing.T) {
	t.Parallel()
	x := settledTier(t, packedRow)
	x.primary.versioned = true
	x.auditor = x.newAuditor("a", auditor.Config{AcceptVersioned: true}, x.primary, x.DB)
	r := x.mustWait(x.erase("secret", 2), "versioning")
	if got := x.auditor.Summary().Receipts; !r.Accepted || got != (erased.Totals{Pending: 1}) {
		t.Errorf("receipt: %+v; totals: %+v", r, got)
	}
}

func TestReceiptFindsACopyThatTheListingOmits(t *testing.T) {
	t.Parallel()
	x := settledTier(t, largeRow)
	id := x.erase("secret", 2)
	x.primary.unlisted, x.primary.undeletable = x.copies()[0], x.copies()[0]
	x.mustWait(id, "copy")
	x.primary.undeletable = ""
	x.mustComplete(id, threeGraces)
}

func TestReceiptWaitsForAKeptSlotOnlyIfItHasItsRows(t *testing.T) {
	t.Parallel()
	x := newReceiptTier(audittest.NewReplicated(t, true))
	x.primary.undeletable = x.write(packedRow, "secret")
	x.write(packedRow, "secret")
	x.mustComplete(x.erase("secret", 5), 2*threeGraces)
	id := x.erase("secret", 2)
	x.mustWait(id, "kept-slot")
	x.primary.undeletable = ""
	x.mustComplete(id, threeGraces)
}

func TestDamagedObjectDelaysOnlyItsOwnReceipt(t *testing.T) {
	t.Parallel()
	x := settledTier(t, largeRow)
	id := x.erase("secret", 2)
	damaged := x.copies()[0]
	flip := func(body []byte) []byte { body[100] ^= 1; return body }
	x.Mem.Tamper(damaged, flip)
	other := x.erase("other", 5)
	if r := x.audit(other, threeGraces); r.State != erased.Complete {
		t.Fatalf("the other receipt: %+v", r.Reasons)
	}
	if r := x.mustWait(id, "rewrite", "copy"); !strings.Contains(r.Reasons[0].Detail, "corrupt") {
		t.Errorf("reasons: %+v", r.Reasons)
	}
	x.Mem.Tamper(damaged, flip)
	x.mustComplete(id, 2*threeGraces)
}

func TestSecondErasureInAnObjectWithGaps(t *testing.T) {
	t.Parallel()
	x := settledTier(t, packedRow)
	first := x.erase("secret", 1)
	x.audit(first, audittest.ReadGrace)
	second := x.erase("secret", 3)
	x.primary.undeletable = x.Settled()[slices.IndexFunc(x.Settled(), func(key string) bool {
		refs, err := x.DB.Liveness(x.Ctx(), key)
		return err == nil && len(refs) > 0 && refs[0].Codec.HasGaps()
	})]
	x.mustWait(second, "copy")
	if r := x.receipt(first); r.State != erased.Complete {
		t.Errorf("the first receipt waits for the rows of the second: %+v", r.Reasons)
	}
	x.primary.undeletable = ""
	x.mustComplete(second, threeGraces)
}

func TestErasureCoversRowsThatWereTrimmedEarlier(t *testing.T) {
	t.Parallel()
	x := settledTier(t, largeRow)
	x.write(largeRow, "secret")
	_, err := x.DB.TrimStream(x.Ctx(), "secret", segment.Pos{Epoch: 1, Seq: 2})
	x.Must(err)
	x.RunDry()
	if x.gone = []segment.Seq{1}; len(x.copies()) == 0 {
		t.Fatal("the trimmed row has already left")
	}
	x.mustComplete(x.erase("secret", 8), threeGraces)
}

// A merge replaces objects as the cleaning of a compacted topic does.
func TestErasureWaitsForOlderCopiesOfACleanedStream(t *testing.T) {
	t.Parallel()
	tier := audittest.NewReplicated(t, true)
	tier.Policies()
	x := newReceiptTier(tier)
	for range 2 {
		x.write(packedRow, "secret")
		x.SettleAll()
	}
	x.primary.undeletable = x.Settled()[0]
	once(x.Tier, x.auditor)
	x.mustComplete(x.erase("secret", 5), threeGraces)
	id := x.request(erased.Receipt{Kind: erased.KindErase}, map[string][]segment.Seq{"secret": {6}}, true)
	x.mustWait(id, "copy")
	x.primary.undeletable = ""
	x.mustComplete(id, threeGraces)
}

func TestReceiptWaitsForMirrorKeys(t *testing.T) {
	t.Parallel()
	x := settledTier(t, packedRow)
	x.EnableMirror()
	key := x.MirrorKey()
	x.primary.undeletable = mirror.KeyObject(key.ID)
	id := x.erase("secret", 2)
	x.audit(id, 0)
	x.MirrorKey() // a later key is not awaited
	x.mustWait(id, "mirror-keys")
	x.primary.undeletable = ""
	x.mustComplete(id, 0)
}

func TestPurgeReceiptCompletesWithItsPurge(t *testing.T) {
	t.Parallel()
	x := newReceiptTier(audittest.NewReplicated(t, true))
	x.write(packedRow, "secret", "other")
	_, err := x.DB.DeleteStream(x.Ctx(), "secret")
	x.Must(err)
	(&erasure{Tier: x.Tier}).purge("secret")
	x.gone = []segment.Seq{1, 2, 3}
	id := x.request(erased.Receipt{Kind: erased.KindPurge}, map[string][]segment.Seq{"secret": nil}, false)
	if r := x.audit(id, 0); !slices.ContainsFunc(r.Reasons, func(r erased.Reason) bool { return r.Code == "purge" }) {
		t.Errorf("reasons: %+v", r.Reasons)
	}
	r := x.mustComplete(id, threeGraces+audittest.ReadGrace/4)
	if left := x.Markers(catalog.DutyPurge); len(left) > 0 || r.Completed.After(r.Deadline) {
		t.Errorf("receipt: %+v; purges: %+v", r, left)
	}
}

func TestReceiptOfADeleteThatNeverHappenedIsDropped(t *testing.T) {
	t.Parallel()
	x := settledTier(t, packedRow)
	objects := x.Settled()
	s, err := x.DB.Stream(x.Ctx(), "secret")
	x.Must(err)
	chains, err := x.DB.Chains(x.Ctx())
	x.Must(err)
	var work erased.Work
	work.Add(&s, erased.Target{Stream: erased.TagOf(s.Name), Before: s.Last.Next()}, segment.Pos{}, chains)
	r, changes, err := erased.PrepareReceipt(x.Ctx(), x.DB, erased.Receipt{ID: "1", Kind: erased.KindPurge, Unfinished: true}, work, erased.Search{})
	x.Must(err)
	_, err = x.DB.UpdateState(x.Ctx(), changes...)
	x.Must(err)
	x.mustWait(r.ID, "not-deleted")
	x.Clock.Advance(7 * 24 * time.Hour)
	once(x.Tier, x.auditor)
	if left, err := catalog.AllState(x.Ctx(), x.DB, statetable.Erasure); len(left) > 0 || err != nil || !slices.Equal(objects, x.Settled()) {
		t.Errorf("records: %+v, %v; objects: %v, before: %v", left, err, x.Settled(), objects)
	}
}

func TestErasureSurvivesAFaultAtEachCall(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	audittest.SweepMixed(t, audittest.AllForms(), func(t *testing.T, f *audittest.Faults) {
		x := newReceiptTier(audittest.NewReplicated(t, true))
		x.write(packedRow, "secret", "other")
		id := x.erase("secret", 2)
		faulty := x.newAuditor("faulty", auditor.Config{Duties: []string{"clean"}}, f.Driver(x.primary), f.Catalog(x.Tier))
		others := x.newAuditor("others", auditor.Config{Duties: slices.DeleteFunc(auditor.DutyNames(), func(d string) bool { return d == "clean" })}, x.primary, x.DB)
		f.Start()
		_, _ = faulty.Once(x.Ctx(), auditor.OnceOptions{}) // the receipt shows the outcome
		for range 4 {
			once(x.Tier, others)
			x.Clock.Advance(audittest.ReadGrace)
		}
		_, _ = faulty.Once(x.Ctx(), auditor.OnceOptions{})
		f.Heal()
		for range 12 { // an interrupted upload takes the orphan grace
			if x.audit(id, 0).State == erased.Complete {
				break
			}
			x.Clock.Advance(audittest.OrphanGrace / 2)
		}
		x.mustComplete(id, 0)
	})
}

func TestSecondAuditorDoesNotCompleteAReceiptAgain(t *testing.T) {
	t.Parallel()
	x := settledTier(t, packedRow)
	id := x.erase("secret", 2)
	x.replica.down = true
	x.mustWait(id, "unreachable")
	x.replica.down = false
	f := &audittest.Faults{Hook: func(call string, after bool) {
		if strings.HasPrefix(call, "store list pack/") && after {
			x.mustComplete(id, 0)
		}
	}}
	f.Start()
	once(x.Tier, x.newAuditor("b", auditor.Config{Duties: []string{"clean"}}, f.Driver(x.primary), x.DB))
	if events := x.Audited("receipt-complete"); len(events) != 1 || x.auditor.Summary().Receipts.Pending != 0 {
		t.Errorf("events: %+v", events)
	}
}

func TestErasureOfManyStreamsUsesBatches(t *testing.T) {
	t.Parallel()
	const streams = 1000
	x := newReceiptTier(audittest.NewReplicated(t, true))
	x.Settling.TailTarget = 1 << 20 // also bounds a rewritten pack
	var names []string
	rows := map[string][]segment.Seq{}
	for i := range streams {
		names = append(names, fmt.Sprintf("secret/%05d", i))
		rows[names[i]] = []segment.Seq{segment.Seq(3*i + 2)}
	}
	x.write(48, names...)
	x.SettleAll()
	id := x.request(erased.Receipt{Kind: erased.KindErase}, rows, false)
	f := new(audittest.Faults)
	x.auditor = x.newAuditor("a", auditor.Config{}, f.Driver(x.primary), f.Catalog(x.Tier))
	f.Start()
	x.audit(id, 0)
	if calls := len(f.Calls()); calls > streams/2 {
		t.Errorf("%d calls of the catalog and the bucket for %d streams", calls, streams)
	}
	if removed := x.auditor.Summary().Duties["clean"].Outcomes["erased rows removed"]; removed != streams {
		t.Errorf("%d rows were removed", removed)
	}
	x.mustComplete(id, threeGraces)
}

func TestMergesWaitForTheRewriteOfErasedRows(t *testing.T) {
	t.Parallel()
	tier := audittest.NewReplicated(t, true)
	tier.Policies()
	x := newReceiptTier(tier)
	for range 2 {
		x.write(packedRow, "secret")
		x.SettleAll()
	}
	merger := x.newAuditor("merger", auditor.Config{Duties: []string{"pack-merge"}}, x.primary, x.DB)
	x.erase("secret", 1)
	if once(x.Tier, merger); len(x.Settled()) != 2 {
		t.Fatalf("a merge has copied the erased row: %v", x.Settled())
	}
	x.Clock.Advance(audittest.ReadGrace / 4)
	x.erase("secret", 2)
	if once(x.Tier, merger); len(x.Settled()) != 3 {
		t.Errorf("further erasures keep the merge waiting: %v", x.Settled())
	}
}

func TestReceiptWaitsForAnUnfinishedUpload(t *testing.T) {
	t.Parallel()
	x := settledTier(t, largeRow)
	holder := catalog.Holder{Duty: catalog.DutyTailFill, ID: "crashed", Owner: "crashed"}
	x.Must(x.DB.LeaseDuty(x.Ctx(), holder, time.Second))
	_, err := x.DB.Announce(x.Ctx(), catalog.Announce{Key: segment.StreamKey("secret", 1, 1, 9), Class: segment.ClassStandard, Holder: holder, Nonce: "n", Deadline: time.Minute})
	x.Must(err)
	id, other := x.erase("secret", 2), x.erase("other", 5)
	x.mustWait(id, "upload")
	if r := x.receipt(other); r.State != erased.Complete {
		t.Errorf("the receipt of another stream waits too: %+v", r.Reasons)
	}
	x.mustComplete(id, audittest.OrphanGrace)
}

// A job that stalls between its plan and its announcement must not upload the rows after the receipt's last search.
func TestStalledJobUploadsNoErasedRow(t *testing.T) {
	t.Parallel()
	x := settledTier(t, largeRow)
	x.gone = []segment.Seq{2}
	source := x.copies()[0]
	x.Must(x.DB.Arm(x.Ctx(), catalog.DutyGC, source, segment.ClassStandard, 0))
	marker, stalled := x.Take(catalog.DutyGC)[0], false
	f := &audittest.Faults{Hook: func(call string, after bool) {
		if call == "Announce" && !after && !stalled {
			stalled = true
			x.erase("secret", 2)
			once(x.Tier, x.newAuditor("cleaner", auditor.Config{Duties: []string{"clean"}}, x.primary, x.DB))
			x.Clock.Advance(audittest.ReadGrace)
		}
	}}
	f.Start()
	x.Settling.Lease = time.Hour
	_, err := x.Settler(x.Store, f.Catalog(x.Tier)).RunMarker(x.Ctx(), marker, "stalled")
	x.Must(err)
	if got := x.copies(); !stalled || !slices.Equal(got, []string{source}) {
		t.Errorf("objects with the row: %v, want only %s", got, source)
	}
}

func TestOldPositionsAreDroppedOnlyOnceTheirReceiptIsComplete(t *testing.T) {
	t.Parallel()
	x := settledTier(t, packedRow)
	x.replica.down = true
	id := x.erase("secret", 2)
	x.mustWait(id, "unreachable")
	x.Must(statetable.Update(x.Ctx(), x.DB, erased.HeadKey, func(h *erased.Head, _ bool) (bool, error) {
		h.Bytes += 40 << 20
		return true, nil
	}))
	entriesAfterADay := func() int {
		x.Clock.Advance(25 * time.Hour)
		x.audit(id, 0)
		entries, err := erased.Entries(x.Ctx(), x.DB, x.Chain)
		x.Must(err)
		return len(entries)
	}
	if entriesAfterADay() != 1 {
		t.Fatal("the positions of a pending receipt were dropped")
	}
	x.replica.down = false
	x.mustComplete(id, 0)
	if entriesAfterADay() != 0 {
		t.Error("the positions of a complete receipt were kept beyond the bound")
	}
}

// Once always checks the receipts before it returns, so this runs the duty as a server does.
func TestRunningAuditorCompletesReceiptsBetweenItsUsualPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := settledTier(t, packedRow)
		x.replica.down = true
		id := x.erase("secret", 2)
		x.audit(id, threeGraces-audittest.ReadGrace/4)
		ctx, stop := context.WithCancel(t.Context())
		a, err := auditor.New(auditor.Deps{
			ID: "b", Catalog: x.DB, Classes: objstore.Classes{string(segment.ClassStandard): {x.Store, x.Open(x.replica)}},
			Settler: x.Settler(x.Store, x.DB), Logger: audittest.Logger(), Clock: x.Clock.Now,
		}, auditor.Config{Duties: []string{"clean"}, CleanEvery: time.Hour})
		x.Must(err)
		var running sync.WaitGroup
		running.Go(func() { _ = a.Run(ctx) }) // it returns nil when stopped
		synctest.Wait()
		x.replica.down = false
		x.Clock.Advance(audittest.ReadGrace / 8)
		time.Sleep(auditor.DefaultInterval)
		synctest.Wait()
		stop()
		running.Wait()
		if r := x.receipt(id); r.State != erased.Complete {
			t.Errorf("reasons: %+v", r.Reasons)
		}
	})
}

func TestOverdueReceiptsAreCountedWhileDeletesAreHeld(t *testing.T) {
	t.Parallel()
	x := settledTier(t, packedRow)
	stepped := &steppedCatalog{Catalog: x.DB}
	x.auditor = x.newAuditor("a", auditor.Config{}, x.primary, stepped)
	once(x.Tier, x.auditor)
	id := x.erase("secret", 2)
	stepped.ahead = time.Hour
	x.audit(id, 0)
	if s := x.auditor.Summary(); s.Held == "" || s.Receipts != (erased.Totals{Pending: 1, Overdue: 1}) {
		t.Errorf("held: %q; totals: %+v", s.Held, s.Receipts)
	}
}

// steppedCatalog is a catalog whose clock was set ahead.
type steppedCatalog struct {
	catalog.Catalog
	ahead time.Duration
}

func (c *steppedCatalog) Now(ctx context.Context) (time.Time, error) {
	now, err := c.Catalog.Now(ctx)
	return now.Add(c.ahead), err
}

func TestReceiptWaitsForRunningWriters(t *testing.T) {
	t.Parallel()
	x := newReceiptTier(audittest.NewReplicated(t, true))
	_, err := x.DB.SetReadGrace(x.Ctx(), time.Second)
	x.Must(err)
	x.Clock.Advance(threeGraces) // the earlier grace applies until it has passed
	slot := x.write(packedRow, "secret", "other")
	id, checksWithoutSlot := x.erase("secret", 1), 0
	for range 30 {
		if x.audit(id, 0).State == erased.Complete {
			break
		}
		if !slices.Contains(x.copies(), slot) {
			checksWithoutSlot++
		}
		x.Clock.Advance(time.Second)
	}
	// The checks are a second apart, and a writer polls every 5 seconds.
	if r := x.receipt(id); r.State != erased.Complete || checksWithoutSlot < 5 {
		t.Errorf("after %d checks without the slot: %+v", checksWithoutSlot, r)
	}
}

func TestReceiptWithGapsEndsAsPartial(t *testing.T) {
	t.Parallel()
	x := settledTier(t, packedRow)
	request := func(s erased.Search, seq segment.Seq) string {
		s.Digest, s.Began = []byte("ann"), x.Clock.Now()
		x.search = s
		return x.request(erased.Receipt{Kind: erased.KindErase, Reference: "T-1"}, map[string][]segment.Seq{"secret": {seq}}, false)
	}
	id := request(erased.Search{Unseen: 1}, 1)
	r, sum := x.audit(id, threeGraces), x.auditor.Summary()
	if r.State != erased.Partial || len(x.copies()) > 0 || sum.PartialReceipts != 1 || sum.Receipts.Pending != 0 {
		t.Fatalf("receipt: %+v; %d partial and %d pending", r, sum.PartialReceipts, sum.Receipts.Pending)
	}
	if events := x.Audited("receipt-partial"); len(events) != 1 || !strings.Contains(events[0].Detail, "1 row unchecked") || len(x.Audited("receipt-complete")) > 0 {
		t.Errorf("events: %+v", events)
	}
	request(erased.Search{}, 2)
	x.mustComplete(id, threeGraces)
	if n := x.auditor.Summary().PartialReceipts; n != 0 || len(x.Audited("receipt-complete")) != 1 {
		t.Errorf("%d receipts are partial; events: %+v", n, x.Audited("receipt-complete"))
	}
}
