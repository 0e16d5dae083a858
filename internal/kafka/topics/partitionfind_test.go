package topics

import (
	"errors"
	"slices"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
)

func TestReadFromOffset(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.settledOrders()
		x.keepOnly(1, 1<<20, []int64{2, 7, 8, 21})
		x.loseLastRows(1)
		w := x.start()
		sitetest.Must(w.DeleteRecords(t.Context(), orders0, 4))(t)
		w.Write(orders0Stream, localtier.AckShared, 1, 10)
		w.Write(orders0Stream, localtier.AckLocal, 2, 10)
		const resumed = 30 + topic.LossGap
		live := []int64{7, 8, 21, resumed, resumed + 1, resumed + 2}
		for _, offset := range slices.Concat(live, []int64{0, 3, 4, 9, 22, 30, 1000, resumed + 3, 1 << 60}) {
			_, rows, err := w.ReadFromOffset(t.Context(), orders0Stream, offset, broker.Range{Limit: 2})
			if x.Must(err); offset == 1<<60 {
				w.Write(orders0Stream, localtier.AckLocal, 1, 10) // between the search and the read
			}
			var got []int64
			for row, err := range rows {
				x.Must(err)
				rec, _ := topic.FromRow(row.Row)
				got = append(got, rec.Offset)
			}
			first, _ := slices.BinarySearch(live, offset)
			if want := live[first:min(first+2, len(live))]; !slices.Equal(got, want) {
				t.Errorf("from offset %d: got %v, want %v", offset, got, want)
			}
		}
	})
}

func TestStartAtOffset(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.settledOrders()
		x.keepOnly(1, 1<<20, []int64{2, 7, 8, 21})
		x.loseLastRows(1)
		w := x.start()
		w.Write(orders0Stream, localtier.AckShared, 1, 10)
		const resumed = 30 + topic.LossGap
		check := func(offset int64, want []int64, wantErr error) {
			t.Helper()
			from, err := w.StartAtOffset(t.Context(), orders0Stream, offset)
			var got []int64
			if err == nil {
				_, rows := w.caller.Read(t.Context(), orders0Stream, broker.Range{From: from})
				for row, err := range rows {
					x.Must(err)
					rec, _ := topic.FromRow(row.Row)
					got = append(got, rec.Offset)
				}
			}
			if !errors.Is(err, wantErr) || !slices.Equal(got, want) {
				t.Errorf("from offset %d: got %v, %v; want %v, %v", offset, got, err, want, wantErr)
			}
		}
		check(0, []int64{2, 7, 8, 21, resumed}, nil)
		sitetest.Must(w.DeleteRecords(t.Context(), orders0, 4))(t)
		w.Write(orders0Stream, localtier.AckLocal, 2, 10)
		live := []int64{7, 8, 21, resumed, resumed + 1, resumed + 2}
		for _, offset := range slices.Concat(live, []int64{4, 9, 22, 30, 1000, resumed + 3}) {
			first, _ := slices.BinarySearch(live, offset)
			check(offset, live[first:], nil)
		}
		check(3, nil, coldload.ErrTrimmed)
		check(resumed+4, nil, broker.ErrInvalid)

		sitetest.Must(w.DeleteRecords(t.Context(), orders0, resumed))(t)
		check(21, nil, coldload.ErrTrimmed)
		check(1000, live[3:], nil)
	})
}
