package rebuild_test

import (
	"slices"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// serve returns a session on a writer, or on a reader if w is nil.
func (s *holeSite) serve(w *localtier.Writer) *broker.Session {
	if w == nil {
		b := must(broker.New(&s.Node, broker.RoleReader, broker.Options{}))
		s.ok(b.Refresh(s.ctx))
		return b.As(broker.Caller{})
	}
	b := must(broker.New(&s.Node, broker.RoleWriter, broker.Options{}))
	b.Serve(w, s.topology())
	return b.As(broker.Caller{})
}

func (s *holeSite) view(b *broker.Session, stream string) *broker.StreamView {
	return new(b.View(stream, segment.Pos{Epoch: s.topology().Epoch, Seq: 1 << 60}))
}

func (s *holeSite) countBack(b *broker.Session, stream string, n int64) segment.Pos {
	at, found, err := s.view(b, stream).CountBack(s.ctx, segment.Pos{}, n, &records.Watcher{Gaps: true})
	if err != nil || found != n {
		s.Fatalf("%s: counted back %d of %d offsets: %v", stream, found, n, err)
	}
	return at
}

// checkAll compares each way of reading with what was imported.
func (s *holeSite) checkAll() {
	s.Helper()
	s.checkRows()
	for _, w := range slices.Compact([]*localtier.Writer{nil, s.writer}) {
		b := s.serve(w)
		s.checkPages(b)
		for _, stream := range holed {
			if s.next[stream] == 0 {
				continue
			}
			s.checkOffsets(b, stream, segment.Pos{}, s.first[stream])
			n := 1 + s.random.Int64N(s.next[stream]-s.first[stream])
			s.checkOffsets(b, stream, s.countBack(b, stream, n), s.next[stream]-n)
			s.checkFollow(b, stream)
		}
	}
}

// checkOffsets expects every offset from one on exactly once, as a record or in a gap.
func (s *holeSite) checkOffsets(b *broker.Session, stream string, from segment.Pos, next int64) {
	s.Helper()
	w := &records.Watcher{Gaps: true}
	for r, err := range s.view(b, stream).Rows(s.ctx, from, coldload.Bounds{Watcher: w}) {
		s.ok(err)
		offset, n := w.Offset, int64(w.Count)
		if !w.Gap {
			record, _ := topic.FromRow(r.Row)
			offset, n = record.Offset, 1
		}
		if offset != next {
			s.Fatalf("%s from %s: seq %d has offset %d, want %d", stream, from, r.Seq, offset, next)
		}
		next += n
	}
	if next != s.next[stream] {
		s.Fatalf("%s ends at offset %d, want %d", stream, next, s.next[stream])
	}
}

// checkFollow follows a stream's last records.
func (s *holeSite) checkFollow(b *broker.Session, stream string) {
	s.Helper()
	want := s.want[stream][len(s.want[stream])/2:]
	if len(want) == 0 {
		return
	}
	var got []row
	for r, err := range b.FollowRows(s.ctx, stream, broker.Range{FromEnd: true, Tail: len(want), Limit: len(want)}, func(broker.Start) {}) {
		s.ok(err)
		got = append(got, row{segment.Pos{Epoch: r.Epoch, Seq: r.Seq}, string(r.Payload)})
	}
	if !slices.Equal(got, want) {
		s.Fatalf("%s: followed %d rows that are not the last %d", stream, len(got), len(want))
	}
}

// checkPages reads the newest chain in pages.
func (s *holeSite) checkPages(b *broker.Session) {
	s.Helper()
	from := segment.Pos{Epoch: s.topology().Epoch, Seq: 1}
	var want []segment.Seq
	for _, rows := range s.want {
		for _, r := range rows {
			if r.Epoch == from.Epoch {
				want = append(want, r.Seq)
			}
		}
	}
	slices.Sort(want)
	for page := range slices.Chunk(want, 25) {
		var got []segment.Seq
		_, rows := b.ReadShard(s.ctx, broker.ShardRef{}, broker.Range{From: from, Limit: 25})
		for r, err := range rows {
			s.ok(err)
			got, from.Seq = append(got, r.Seq), r.Seq+1
		}
		if !slices.Equal(got, page) {
			s.Fatalf("a page has seqs %v, want %v", got, page)
		}
	}
}
