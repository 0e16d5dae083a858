package httpapi

import (
	"context"
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
)

type auditTable struct {
	catalog.Inspector
	ids []int64
}

func (a auditTable) AuditRows(_ context.Context, after int64, limit int) (out []catalog.AuditRow, _ error) {
	for _, id := range a.ids {
		if id > after && len(out) < limit {
			out = append(out, catalog.AuditRow{Seq: id})
		}
	}
	return out, nil
}

func TestEventsPageAcrossGaps(t *testing.T) {
	oldIncidents := []int64{7, 1 << 30}
	for i := range int64(250) {
		oldIncidents = append(oldIncidents, 1<<40+i)
	}
	for _, ids := range [][]int64{append(oldIncidents, 1<<50), nil, {1}, {1, 2, 3, 4}, {500, 501, 600, 601, 602, 2000, 2100}} {
		for _, limit := range []int{1, 2, MaxPage} {
			var got []int64
			for before := int64(0); ; {
				page, err := Events(t.Context(), auditTable{ids: ids}, before, limit)
				if err != nil || len(page.Events) != min(limit, len(ids)-len(got)) {
					t.Fatalf("%v, limit %d, before %d: %+v, %v", ids, limit, before, page, err)
				}
				for _, e := range page.Events {
					got = slices.Insert(got, 0, e.ID)
				}
				if before = page.Next; before == 0 {
					break
				}
			}
			if !slices.Equal(got, ids) {
				t.Errorf("limit %d: got %v, want %v", limit, got, ids)
			}
		}
	}
}
