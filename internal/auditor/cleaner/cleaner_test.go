package cleaner

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// FuzzDecide cleans two equal partitions. Each byte is a record's key: 0 for none, and 1 for an empty one.
func FuzzDecide(f *testing.F) {
	f.Add([]byte("\x00\x01a\x00\x01ab"), uint16(1))
	var alternating []byte
	for i := range 200 {
		alternating = append(alternating, byte(i), 255)
	}
	f.Add(alternating, uint16(2000))
	f.Add(bytes.Repeat(alternating, 2), uint16(300))
	f.Fuzz(func(t *testing.T, keys []byte, keyBytes uint16) {
		if len(keys) == 0 || len(keys) > 1000 {
			return
		}
		rows, gone := make([]segment.Row, len(keys)), map[string][]bool{}
		for i, k := range keys {
			r := topic.Record{Offset: int64(i), Value: []byte("v")}
			if k > 0 {
				r.Key = make([]byte, k-1)
			}
			rows[i] = r.Row()
			rows[i].Seq = segment.Seq(3*i + 1)
		}
		scan := func(_ context.Context, scans []*cleaned.Scan) error {
			for _, s := range scans {
				for i := range rows {
					if len(s.Plan.Refs) > 0 && s.After.Seq < rows[i].Seq && !gone[s.Plan.Stream.Name][i] && !s.Visit(0, &rows[i]) {
						return nil
					}
				}
				s.Done = true
			}
			return nil
		}
		ref := catalog.Ref{Chain: segment.Chain{Epoch: 1}, Kind: catalog.RefPack, First: 1, Last: rows[len(rows)-1].Seq, Rows: uint64(len(rows)), Stored: 1000}
		var due []*Partition
		for _, name := range []string{"a", "b"} {
			s := catalog.Stream{Name: name, Last: ref.LastPos()}
			p := &Partition{Topic: &topic.Compacted{}, Stream: s, Plan: catalog.Plan{Stream: s, Refs: []catalog.Ref{ref}}}
			p.Observe(Timing{Now: time.Unix(1, 0)})
			p.Schedule(time.Unix(1, 0), nil)
			due, gone[name] = append(due, p), make([]bool, len(rows))
		}
		for len(due) > 0 {
			if _, err := Decide(t.Context(), scan, due, int64(keyBytes)); err != nil {
				t.Fatal(err)
			}
			var unfinished []*Partition
			for _, p := range due {
				for i, w := 0, p.Rewrite(); i < len(rows) && w.Dead != nil; i++ {
					gone[p.Stream.Name][i] = gone[p.Stream.Name][i] || w.Dead(1, &rows[i])
				}
				if p.Complete(time.Unix(2, 0), time.Time{}, 0) {
					unfinished = append(unfinished, p)
				}
			}
			due = unfinished
		}
		for i, k := range keys {
			if want := k > 0 && bytes.LastIndexByte(keys, k) > i; gone["a"][i] != want || gone["b"][i] != want {
				t.Fatalf("row %d: removed %v and %v, want %v", i, gone["a"][i], gone["b"][i], want)
			}
		}
	})
}

func TestRecordStaysSmall(t *testing.T) {
	p := &Partition{Topic: &topic.Compacted{Cleaning: topic.Cleaning{MinLag: time.Hour, MaxLag: topic.Never}}}
	for minute := range 1000 {
		p.Stream.Last, p.At = segment.Pos{Epoch: 1, Seq: segment.Seq(minute + 1)}, time.Unix(int64(minute)*60, 0)
		p.Observe(Timing{Now: p.At, TombstoneLag: topic.Never})
		p.AddTombstones(time.Minute, time.Time{})
		if lag := p.Stream.Last.Seq - p.Eligible.Last.Seq; minute >= 60 && (lag < 60 || lag > 64) || len(p.Seen) > sightingsPerLag+1 || len(p.Tombstones) > 8 {
			t.Fatalf("minute %d: a lag of %d minutes; %+v", minute, lag, p.Progress)
		}
	}
}
