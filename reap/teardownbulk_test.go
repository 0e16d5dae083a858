package reap_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/reap"
)

func TestManyTeardownsShareTransactions(t *testing.T) {
	const streams = 40
	for failFirst, want := range map[bool]int{false: 1, true: 1 + streams} {
		x := audittest.New(t, memstore.Options{})
		var writes []audittest.Write
		var cuts []catalog.StreamCut
		for i := range streams {
			writes = append(writes, audittest.Write{Stream: fmt.Sprint(i), Rows: 1})
			cuts = append(cuts, catalog.StreamCut{Name: fmt.Sprint(i), Delete: true})
		}
		x.Slot(writes...)
		x.SettleAll()
		_, err := x.DB.TrimStreams(x.Ctx(), cuts)
		x.Must(err)
		calls := 0
		cat := verbs.Around(x.DB, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "RetireRefs" {
				if calls++; failFirst && calls == 1 {
					return catalog.ErrUnavailable
				}
			}
			return do(ctx)
		})
		for _, r := range reap.NewWalker(cat, x.Classes).RunOnce(x.Ctx(), x.Take(catalog.DutyTeardown)) {
			if r.Err != nil || r.Outcome != reap.WalkDone || r.Retired != 1 {
				t.Errorf("%+v", r)
			}
		}
		if left := len(x.Markers(catalog.DutyTeardown)); calls != want || left != 0 {
			t.Errorf("%d RetireRefs calls, want %d; %d markers left", calls, want, left)
		}
		if x.RunDry(); len(x.Settled()) != 0 {
			t.Errorf("objects remain: %v", x.Settled())
		}
	}
}
