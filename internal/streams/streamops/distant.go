package streamops

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// A Kafka timestamp after the year 2262 is a producer's mistake, such as the wrong unit. It says nothing
// about the record's age, so neither expiry nor a trim by time waits for it.

// datedRow is the place and time of a row. The zero value is none.
type datedRow struct {
	at   segment.Pos
	time int64
}

func (r datedRow) found() bool { return r.at != segment.Pos{} }

// firstDatedRow returns the first row within some bounds that has no distant timestamp. A gap counts
// with its greatest time, so that a trim passes no cleaned row that is too young.
func firstDatedRow(ctx context.Context, reader *coldload.Reader, stream string, from segment.Pos, within coldload.Bounds) (first datedRow, _ error) {
	within.Limit, within.Watcher = 1, &records.Watcher{Gaps: true}
	distant := false
	for row, err := range reader.RowsWithin(ctx, stream, from, within) {
		if err != nil {
			return datedRow{}, err
		}
		record, _ := topic.FromRow(row.Row)
		first = datedRow{row.Pos(), row.Time}
		distant = records.MayBeStandIn(row.Time) && (within.Watcher.Gap || record.Distant != 0)
	}
	if !distant || topic.PrefixOf(stream) == "" {
		return first, nil
	}
	within.Until = time.Unix(0, records.FirstStandIn)
	return firstDatedRow(ctx, reader, stream, from, within)
}

// keepDistant lowers a trim by time to the first record with a distant timestamp that may be younger than t.
// Such a record is old if it arrived before t, or if an old record follows it, as in an import of old records.
func (m *Manager) keepDistant(ctx context.Context, s *catalog.Stream, below segment.Pos, t time.Time) (segment.Pos, error) {
	search := undatedSearch{below: below, since: records.FirstStandIn, until: records.StandInEnd}
	first, err := m.firstArrivedAfter(ctx, s, search, t)
	if err != nil || first == below {
		return below, err
	}
	old := coldload.Bounds{To: search.last(s), Since: time.Unix(0, 0), Until: t}
	for row, err := range m.reader.RowsWithin(ctx, s.Name, first, old) {
		if err != nil {
			return below, err
		}
		search.from = row.Pos().Next()
	}
	return m.firstArrivedAfter(ctx, s, search, t)
}
