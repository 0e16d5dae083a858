package settle

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const hoursPerWeek = 7 * 24

// loadWeek stores a week of logs that ends now, in appends of an hour and two slots. Each
// stream has some late rows, and one from the future. It returns the rows of the last hour and later.
func (x *tier) loadWeek(streams, rowsPerHour int) (recentPerStream int) {
	end := x.clock.Now()
	var writes []write
	for hour := range hoursPerWeek {
		start := end.Add(time.Duration(hour-hoursPerWeek) * time.Hour)
		timeOf := func(row int) time.Time {
			switch {
			case hour == 40 && row == 3:
				return end.AddDate(1, 0, 0)
			case hour%20 == 7 && row == 5:
				return start.Add(-72 * time.Hour)
			}
			return start.Add(time.Hour * time.Duration(row) / time.Duration(rowsPerHour))
		}
		for stream := range streams {
			writes = append(writes, write{stream: fmt.Sprint("logs/", stream), rows: rowsPerHour, text: true, timeOf: timeOf})
		}
		if (hour+1)%(hoursPerWeek/2) == 0 {
			x.slot(writes...)
			writes = nil
		}
	}
	return rowsPerHour // one late row less, and the one from the future more
}

// logStreams selects the streams of loadWeek, as a read by prefix does.
type logStreams struct{ x *tier }

func (logStreams) Has(stream string) bool                         { return strings.HasPrefix(stream, "logs/") }
func (logStreams) Advance(string, segment.Pos, segment.Seq) error { return nil }

func (s logStreams) Each(ctx context.Context, f func(*catalog.Stream)) error {
	streams, err := s.x.db.Streams(ctx, "", catalog.MaxPage)
	for i := range streams {
		f(&streams[i])
	}
	return err
}

// download reads one stream, or with "" all of them, and counts the rows and the bytes from the bucket.
func (x *tier) download(stream string, since time.Time) (rows int, bytes int64) {
	r, err := coldload.New(x.db, objstore.Classes{string(segment.ClassStandard): {x.store}}, coldload.Config{})
	must(x.t, err)
	before := x.store.Counters()
	if stream == "" {
		for _, err := range r.ScanWithin(x.t.Context(), x.chain, 0, coldload.Bounds{Since: since, Streams: logStreams{x}}) {
			must(x.t, err)
			rows++
		}
	} else {
		for _, err := range r.RowsWithin(x.t.Context(), stream, segment.Pos{}, coldload.Bounds{Since: since}) {
			must(x.t, err)
			rows++
		}
	}
	return rows, x.store.Counters().Sub(before).BytesIn
}

func TestLastHourOfAWeekDownloadsAtMostThree(t *testing.T) {
	effort.Long(t)
	const streams, rowsPerHour = 2, 400
	for name, objectMin := range map[string]int64{"stream objects": 64 << 10, "a pack": segment.ChunkRawMax} {
		t.Run(name, func(t *testing.T) {
			x := quickParts(t)
			recent, since := x.loadWeek(streams, rowsPerHour), x.clock.Now().Add(-time.Hour)
			check := func(state string) {
				for stream, want := range map[string]int{"logs/1": recent, "": streams * recent} {
					_, week := x.download(stream, time.Time{})
					rows, bytes := x.download(stream, since)
					hours := float64(bytes) * hoursPerWeek / float64(week)
					t.Logf("%s, stream %q: %d of %d bytes, or %.1f hours", state, stream, bytes, week, hours)
					if rows != want || hours > 3 {
						t.Errorf("%s, stream %q: %d rows for the bytes of %.1f hours, want %d for at most 3", state, stream, rows, hours, want)
					}
				}
			}
			check("in slots")
			x.settle(x.settler(Config{SettleAge: -1, StreamObjectMin: objectMin}))
			check("compacted")
		})
	}
}
