package auditor_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/audittest"
	erased "github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// lateUploads each return an object with row 2 that the catalog does not track.
var lateUploads = map[string]func(x *receiptTier) (key string, body []byte){
	"deleted slot": func(x *receiptTier) (string, []byte) {
		slot := x.write(packedRow, "secret", "other")
		body := x.Mem.Dump()[slot]
		x.RunDry()
		return slot, body
	},
	"unknown object": func(x *receiptTier) (string, []byte) {
		x.write(largeRow, "secret", "other")
		x.RunDry()
		return segment.StreamKey("secret", 1, 1, 9), x.Mem.Dump()[segment.StreamKey("secret", 1, 1, 0)]
	},
	"deleted object": func(x *receiptTier) (string, []byte) {
		x.write(largeRow, "secret", "other")
		x.RunDry()
		key := segment.StreamKey("secret", 1, 1, 0)
		body := x.Mem.Dump()[key]
		x.mustComplete(x.erase("secret", 1), threeGraces)
		return key, body
	},
}

func TestAuditorRemovesAnUntrackedCopyByTheDeadline(t *testing.T) {
	t.Parallel()
	for name, upload := range lateUploads {
		for _, variant := range []string{"erase", "erase in the replica", "purge"} {
			t.Run(name+"/"+variant, func(t *testing.T) {
				t.Parallel()
				x := newReceiptTier(audittest.NewReplicated(t, true))
				key, body := upload(x)
				x.audit(x.erase("other", 4), threeGraces) // the daily sweep has passed
				id := x.eraseOrPurge(variant == "purge")
				x.audit(id, audittest.ReadGrace/4)
				if variant == "erase in the replica" {
					x.put(x.replica, key, body)
				} else {
					x.put(x.primary, key, body)
				}
				if !slices.Contains(x.copies(), key) {
					t.Fatalf("%s has no erased row", key)
				}
				if r := x.mustComplete(id, threeGraces); r.Completed.After(r.Deadline) {
					t.Errorf("receipt: %+v", r)
				}
			})
		}
	}
}

func (x *receiptTier) eraseOrPurge(purges bool) string {
	if !purges {
		return x.erase("secret", 2)
	}
	_, err := x.DB.DeleteStream(x.Ctx(), "secret")
	x.Must(err)
	(&erasure{Tier: x.Tier}).purge("secret")
	x.gone = append(x.gone, 1, 2, 3)
	return x.request(erased.Receipt{Kind: erased.KindPurge}, map[string][]segment.Seq{"secret": nil}, false)
}

func TestUntrackedObjectStaysIfItIsTheOnlyCopyOfLiveRows(t *testing.T) {
	t.Parallel()
	x := newReceiptTier(audittest.NewReplicated(t, true))
	key, body := lateUploads["unknown object"](x)
	id := x.erase("secret", 2)
	x.audit(id, 0)
	plan, err := x.DB.Plan(x.Ctx(), catalog.PlanRequest{Stream: "secret"})
	x.Must(err)
	x.primary.hidden, x.replica.hidden = plan.Refs[0].Key, plan.Refs[0].Key
	x.put(x.primary, key, body)
	if r := x.mustWait(id, "untracked"); !strings.Contains(r.Reasons[0].Detail, "only copy") || !slices.Contains(x.copies(), key) {
		t.Fatalf("reasons: %+v; copies: %v", r.Reasons, x.copies())
	}
	x.primary.hidden, x.replica.hidden = "", ""
	x.mustComplete(id, threeGraces)
}
