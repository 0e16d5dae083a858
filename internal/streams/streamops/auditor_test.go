package streamops_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

const day = 24 * time.Hour

type audited struct {
	*audittest.Tier
	streams *streamops.Manager
}

func withRule(x *audittest.Tier, prefix string, age time.Duration) audited {
	m := streamops.New(x.DB, x.Classes, nil)
	x.Must(m.ChangeRule(x.Ctx(), streamops.RuleChange{Prefix: prefix, Age: age}))
	return audited{x, m}
}

// passDay runs a new auditor every four hours.
func (x audited) passDay() {
	for range 6 {
		x.Clock.Advance(4 * time.Hour)
		a := x.Auditor("test", auditor.Config{})
		a.Expirer = x.streams
		_, err := a.Once(x.Ctx(), auditor.OnceOptions{})
		x.Must(err)
	}
}

func (x audited) payloads(stream string) (out [][]byte) {
	reader, err := coldload.New(x.DB, x.Classes, coldload.Config{})
	x.Must(err)
	for row, err := range reader.Rows(x.Ctx(), stream, segment.Pos{}, segment.Pos{}) {
		x.Must(err)
		out = append(out, bytes.Clone(row.Payload))
	}
	return out
}

func (x audited) bucketHas(payload []byte) bool {
	for _, key := range x.Keys() {
		data, _, err := x.Store.ReadAll(x.Ctx(), key, 1<<20)
		x.Must(err)
		if bytes.Contains(data, payload) {
			return true
		}
	}
	return false
}

func TestExpiredRowsLeaveTheBucket(t *testing.T) {
	for name, newTier := range map[string]func(testing.TB, memstore.Options) *audittest.Tier{"compacted": audittest.New, "slots only": audittest.NewPlain} {
		t.Run(name, func(t *testing.T) {
			x := withRule(newTier(t, memstore.Options{}), "short", 3*day)
			x.Policies()
			x.GCLeast = 0
			var written [][]byte
			for n := 1; n <= 14; n++ {
				x.Slot(audittest.Write{Stream: "short", Rows: 1, Size: 512}, audittest.Write{Stream: "kept", Rows: 1, Size: 512})
				live := x.payloads("short")
				if written = append(written, live[len(live)-1]); len(live) != min(n, 3) || len(x.payloads("kept")) != n {
					t.Fatalf("day %d: %d short-lived rows, %d others", n, len(live), len(x.payloads("kept")))
				}
				x.passDay()
			}
			// The third row expired nine days ago, which is longer than the default gc-max-age.
			for i, want := range map[int]bool{0: false, 1: false, 2: false, 13: true} {
				if x.bucketHas(written[i]) != want {
					t.Errorf("row %d in the bucket: want %t", i+1, want)
				}
			}
		})
	}
}

func TestRuleOutlastsShardRetention(t *testing.T) {
	x := withRule(audittest.New(t, memstore.Options{}), "long", 3*day)
	x.Policy(catalog.Retention{Mode: catalog.RetentionInterest, Age: day, SegmentBytes: 1})
	x.Slot(audittest.Write{Stream: "long", Rows: 1}, audittest.Write{Stream: "plain", Rows: 1})
	x.Slot(audittest.Write{Stream: "floor", Rows: 1})
	x.Release()
	for n, want := range []int{1, 1, 0} {
		x.passDay()
		if long, plain := len(x.payloads("long")), len(x.payloads("plain")); long != want || plain != 0 {
			t.Errorf("day %d: %d rows under the rule, %d under the shard's policy", n+1, long, plain)
		}
	}
	if row, err := x.DB.Chain(x.Ctx(), x.Chain); err != nil || row.WatermarkSeq != 2 {
		t.Errorf("watermark %d, %v", row.WatermarkSeq, err)
	}
}
