package topics

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// receiptBytes counts the keys and values of the receipts and their work.
func (x *topicSite) receiptBytes() (n int) {
	for _, family := range []string{"receipts/", "pending/", "targets/"} {
		for _, r := range sitetest.Must(catalog.AllState(x.T.Context(), x.Cat, statetable.Erasure+family))(x.T) {
			n += len(r.Key) + len(r.Value)
		}
	}
	return n
}

// bucketHas finds a row of Writer.Write, which is stored verbatim.
func (x *topicSite) bucketHas(payload []byte) bool {
	for _, body := range x.Bucket.Dump() {
		if bytes.Contains(body, payload[8:40]) {
			return true
		}
	}
	return false
}

func TestPendingReceiptsGrowWithTheirOwnRows(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		const erasures, first = 120, 30
		for i := range erasures {
			w.appendWords(fmt.Sprint("e/", i), fmt.Sprintf("ann%d. bob", i))
		}
		few := 0
		for i := range erasures {
			if i == first {
				few = x.receiptBytes()
			}
			w.mustErase(t, containing(fmt.Sprintf("ann%d.", i), broker.Erase{Prefix: new("e/")}))
		}
		all := x.receiptBytes()
		if t.Logf("%d receipts take %d bytes, and %d take %d", first, few, erasures, all); all > few*erasures/first {
			t.Error("the later receipts are larger")
		}
	})
}

func TestReceiptCoversManyDeletedStreamsWithoutListingThem(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, ctx := x.start(), t.Context()
		const deleted = 500
		// The pack is mostly live, so only the receipt makes it due.
		w.Write("e/0", localtier.AckLocal, 1, 64)
		w.appendWords("e/live", "ann")
		for i := 1; i < deleted; i++ {
			w.appendWords(fmt.Sprint("e/", i), "bob")
		}
		x.Must(w.Log.Flush(ctx))
		secret := x.firstPayload("e/0")
		x.auditWithoutDeadlines()
		w.appendWords("e/late", "carl")
		for i := range deleted {
			sitetest.Must(x.Cat.DeleteStream(ctx, fmt.Sprint("e/", i)))(t)
		}
		id := w.mustErase(t, containing("carl", broker.Erase{Prefix: new("e/")})).Receipt.ID
		size := x.receiptBytes()
		if t.Logf("the receipt takes %d bytes", size); size > 1000 || !x.bucketHas(secret) {
			t.Errorf("it is too large, or the deleted row has already left")
		}
		x.auditWithoutDeadlines()
		if r := x.onlyReceipt(id); r.State != erasure.Complete || x.bucketHas(secret) {
			t.Errorf("the bucket has the deleted row: %t; receipt: %+v", x.bucketHas(secret), r)
		}
	})
}

func TestLaterTrimsDoNotDelayAReceiptForEver(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, ctx := x.start(), t.Context()
		const streams, rounds = 20, 12
		for i := range streams {
			w.Write(fmt.Sprint("e/", i), localtier.AckLocal, 2*rounds, 64)
		}
		w.appendWords("e/live", "ann bob")
		x.Must(w.Log.Flush(ctx))
		trimOneRowOfEach := func(round int) {
			for i := range streams {
				s := sitetest.Must(x.Cat.Stream(ctx, fmt.Sprint("e/", i)))(t)
				sitetest.Must(x.Cat.TrimStream(ctx, s.Name, segment.Pos{Epoch: 1, Seq: s.Last.Seq - segment.Seq(2*rounds-2-round)}))(t)
			}
		}
		trimOneRowOfEach(0)
		id := w.mustErase(t, containing("ann", broker.Erase{Prefix: new("e/")})).Receipt.ID
		for round := 1; round < rounds && x.onlyReceipt(id).State == erasure.Pending; round++ {
			trimOneRowOfEach(round)
			x.auditOnce()
		}
		if r := x.onlyReceipt(id); r.State != erasure.Complete {
			t.Errorf("receipt: %+v", r)
		}
	})
}

func (x *topicSite) firstPayload(stream string) []byte {
	for row, err := range sitetest.Must(coldload.New(x.Cat, x.Classes, coldload.Config{}))(x.T).Rows(x.T.Context(), stream, segment.Pos{}, segment.Pos{}) {
		x.Must(err)
		return bytes.Clone(row.Payload)
	}
	return nil
}

// auditOnce runs a new auditor, which remembers nothing, and then lets a read grace pass.
func (x *topicSite) auditOnce() {
	a := sitetest.Must(x.Node(nil).NewAuditor(node.AuditorConfig{
		Once: true, Settle: settle.Config{SettleAge: -1, SettleBytes: -1, SpoolDir: x.T.TempDir()},
	}))(x.T)
	sitetest.Must(a.Once(x.T.Context(), auditor.OnceOptions{}))(x.T)
	time.Sleep(time.Minute + time.Second)
}

// auditWithoutDeadlines differs from Audit in that deleted rows do not become due by their age.
func (x *topicSite) auditWithoutDeadlines() {
	for range 6 {
		x.auditOnce()
	}
}
