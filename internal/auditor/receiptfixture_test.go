package auditor_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	erased "github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// testBucket is a bucket whose name, settings and failures a test chooses.
type testBucket struct {
	*memstore.Driver
	name        string
	versioned   bool
	down        bool
	unlisted    string
	undeletable string
	hidden      string // from HEAD requests
}

func (b *testBucket) Name() string { return b.name }

func (b *testBucket) Settings(context.Context) (objstore.Settings, error) {
	if b.down {
		return objstore.Settings{}, &objstore.Error{Op: "get", Kind: objstore.ErrUnavailable}
	}
	if b.versioned {
		return objstore.Settings{Versioning: "Enabled"}, nil
	}
	return objstore.Settings{}, nil
}

func (b *testBucket) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	if b.down {
		return objstore.Page{}, &objstore.Error{Op: "list", Kind: objstore.ErrUnavailable}
	}
	page, err := b.Driver.List(ctx, prefix, startAfter, token, limit)
	page.Objects = slices.DeleteFunc(page.Objects, func(o objstore.Info) bool { return o.Key == b.unlisted })
	return page, err
}

func (b *testBucket) Head(ctx context.Context, key string) (objstore.Info, error) {
	if key == b.hidden {
		return objstore.Info{}, &objstore.Error{Op: "head", Key: key, Kind: objstore.ErrNotFound}
	}
	return b.Driver.Head(ctx, key)
}

func (b *testBucket) Delete(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	results, err := b.Driver.Delete(ctx, slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return key == b.undeletable }))
	if i := slices.Index(keys, b.undeletable); i >= 0 && err == nil {
		results = slices.Insert(results, i, objstore.DeleteResult{Key: keys[i], Err: &objstore.Error{Op: "delete", Key: keys[i], Kind: objstore.ErrDenied}})
	}
	return results, err
}

// receiptTier is a tier with a replica, in which a test erases rows.
type receiptTier struct {
	*audittest.Tier
	primary, replica *testBucket
	auditor          *auditor.Auditor
	payloads         map[segment.Seq][]byte // of every row that was written
	gone             []segment.Seq          // that must leave the buckets
	receipts         int
	search           erased.Search // of the next request
}

func newReceiptTier(tier *audittest.Tier) *receiptTier {
	x := &receiptTier{Tier: tier, payloads: map[segment.Seq][]byte{}}
	x.Must(formatlevel.Initialize(x.Ctx(), x.DB))
	x.primary = &testBucket{Driver: x.Mem, name: "mem:"}
	x.replica = &testBucket{Driver: x.Replica, name: "replica"}
	x.auditor = x.newAuditor("a", auditor.Config{}, x.primary, x.DB)
	return x
}

func (x *receiptTier) newAuditor(id string, cfg auditor.Config, primary objstore.Driver, cat catalog.Catalog) *auditor.Auditor {
	store := x.Open(primary)
	cfg.Concurrency = 1
	a, err := auditor.New(auditor.Deps{
		ID: id, Catalog: cat, Classes: objstore.Classes{string(segment.ClassStandard): {store, x.Open(x.replica)}},
		Settler: x.Settler(store, cat), Logger: audittest.Logger(), Clock: x.Clock.Now, Wait: x.Clock.Wait,
	}, cfg)
	x.Must(err)
	return a
}

func (x *receiptTier) put(b *testBucket, key string, body []byte) {
	_, err := x.Open(b.Driver).PutOnce(x.Ctx(), key, body, nil)
	x.Must(err)
}

// write adds a slot with three rows of each stream, and returns its key.
func (x *receiptTier) write(rowBytes int, streams ...string) string {
	var writes []audittest.Write
	for _, s := range streams {
		writes = append(writes, audittest.Write{Stream: s, Rows: 3, Size: rowBytes})
	}
	key := segment.SlotKey(x.Chain, x.Slot(writes...))
	maps.Copy(x.payloads, x.stored())
	return key
}

// stored reads the chain's live rows without hiding erased ones.
func (x *receiptTier) stored() map[segment.Seq][]byte {
	r, err := coldload.New(x.DB, x.Classes, coldload.Config{Clock: x.Clock.Now, Erasures: erased.None()})
	x.Must(err)
	rows := map[segment.Seq][]byte{}
	for row, err := range r.Scan(x.Ctx(), x.Chain, 0) {
		x.Must(err)
		rows[row.Seq] = bytes.Clone(row.Payload)
	}
	return rows
}

// request commits an erasure, or a purge's receipt if it has no rows, and returns the receipt's ID.
func (x *receiptTier) request(r erased.Receipt, rows map[string][]segment.Seq, replaced bool) string {
	chains, err := x.DB.Chains(x.Ctx())
	x.Must(err)
	var entries []erased.Entry
	var work erased.Work
	for name, seqs := range rows {
		s, err := x.DB.Stream(x.Ctx(), name)
		x.Must(err)
		var b erased.SeqsBuilder
		for _, seq := range seqs {
			b.Add(seq)
		}
		last := segment.Pos{Epoch: 1, Seq: b.Seqs().Last()}
		if replaced {
			last = s.Last
		}
		entries, x.gone = append(entries, erased.Entry{Chain: x.Chain, Stream: erased.TagOf(name), Seqs: b.Seqs()}), append(x.gone, seqs...)
		work.Add(&s, erased.Target{Stream: erased.TagOf(name), Before: s.LiveFrom, Replaced: replaced}, last, chains)
	}
	commit, err := erased.Prepare(x.Ctx(), x.DB, entries)
	x.Must(err)
	if r.Kind == erased.KindErase {
		work.Serial = commit.Serial
	}
	x.receipts++
	r.ID, r.Rows = fmt.Sprintf("%08x", x.receipts), commit.Rows
	r, changes, err := erased.PrepareReceipt(x.Ctx(), x.DB, r, work, x.search)
	x.Must(err)
	_, err = x.DB.UpdateState(x.Ctx(), append(commit.Changes, changes...)...)
	x.Must(err)
	return r.ID
}

func (x *receiptTier) erase(stream string, seqs ...segment.Seq) string {
	return x.request(erased.Receipt{Kind: erased.KindErase}, map[string][]segment.Seq{stream: seqs}, false)
}

func (x *receiptTier) receipt(id string) erased.Receipt {
	x.T.Helper()
	found, err := erased.Find(x.Ctx(), x.DB, id)
	x.Must(err)
	if len(found) != 1 {
		x.T.Fatalf("receipt %s: %+v", id, found)
	}
	return found[0]
}

// copies returns the objects of both buckets with a row that must leave. Payloads are random, so they are stored verbatim.
func (x *receiptTier) copies() (keys []string) {
	for _, b := range []*testBucket{x.primary, x.replica} {
		for key, body := range b.Dump() {
			if slices.ContainsFunc(x.gone, func(seq segment.Seq) bool { return bytes.Contains(body, x.payloads[seq][8:40]) }) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// audit runs the auditor every quarter of a read grace, until the receipt is complete or some time has passed.
func (x *receiptTier) audit(id string, limit time.Duration) erased.Receipt {
	x.T.Helper()
	for end := x.Clock.Now().Add(limit); ; x.Clock.Advance(audittest.ReadGrace / 4) {
		_, _ = x.auditor.Once(x.Ctx(), auditor.OnceOptions{InOrder: true}) // the receipt shows the outcome
		r := x.receipt(id)
		if r.State != erased.Pending || !x.Clock.Now().Before(end) {
			return r
		}
	}
}

// mustComplete also checks that the buckets have no copy by then, and that every other row is unchanged.
func (x *receiptTier) mustComplete(id string, limit time.Duration) erased.Receipt {
	x.T.Helper()
	r := x.audit(id, limit)
	if r.State != erased.Complete || len(r.Reasons) > 0 {
		x.T.Fatalf("the receipt is %s: %+v", r.State, r.Reasons)
	}
	if keys := x.copies(); len(keys) > 0 {
		x.T.Fatalf("the receipt is complete, but these objects have its rows: %v", keys)
	}
	want := maps.Clone(x.payloads)
	maps.DeleteFunc(want, func(seq segment.Seq, _ []byte) bool { return slices.Contains(x.gone, seq) })
	if got := x.stored(); !maps.EqualFunc(got, want, bytes.Equal) {
		x.T.Fatalf("the rows are %v, want %v", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
	}
	return r
}

// mustWait checks the codes of a receipt's reasons after its deadline.
func (x *receiptTier) mustWait(id string, codes ...string) erased.Receipt {
	x.T.Helper()
	r := x.audit(id, 4*audittest.ReadGrace)
	var got []string
	for _, reason := range r.Reasons {
		if got = append(got, reason.Code); strings.Contains(reason.Detail, "secret") {
			x.T.Errorf("a reason names the stream: %+v", reason)
		}
	}
	if r.State != erased.Pending || !slices.Equal(slices.Compact(got), codes) {
		x.T.Fatalf("the receipt is %s with %+v, want pending with %v", r.State, r.Reasons, codes)
	}
	return r
}
