package strandline

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/segment"
)

// readPublished serves the bulk of an unfiltered read straight from the bucket, which avoids
// encoding each row. It advances o past the rows it yields, and reports whether the caller wants
// more. The client reads the rest, and so also retries or reports any error met here.
func (db *DB) readPublished(ctx context.Context, stream string, o *ReadOptions, yield func(Row, error) bool) bool {
	from, token, ok := plainStart(*o)
	if !ok || db.life.Err() != nil {
		return true
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(db.life, cancel)()
	current, reader := db.current.Load(), db.deps.Reader
	term := current.termOf(stream)
	var last segment.Pos
	check := func(t segment.Token) error { return reader.Check(ctx, stream, t) }
	for cold, err := range coldload.Checked(reader.Rows(ctx, stream, from, segment.Pos{}), token, check) {
		if err != nil || ctx.Err() != nil {
			break
		}
		row := Row{Stream: stream, Epoch: cold.Epoch, Row: cold.Clone()}
		if row.Epoch == current.number {
			row.Term = term
		}
		if last = row.Pos(); !yield(row, nil) {
			return false
		}
	}
	if last != (segment.Pos{}) {
		o.From, o.After = "", last.String()
	}
	return true
}

// plainStart returns the first position of a read that has no bound but its start.
func plainStart(o ReadOptions) (from segment.Pos, token *segment.Token, ok bool) {
	if o != (ReadOptions{From: o.From, Follow: o.Follow}) && o != (ReadOptions{After: o.After, Follow: o.Follow}) {
		return from, nil, false
	}
	text := o.From + o.After
	if t, err := segment.ParseToken(text); err == nil {
		from, token = segment.Pos{Epoch: t.Epoch, Seq: t.Seq}, &t
	} else if _, err := fmt.Sscanf(text, "%d.%d", &from.Epoch, &from.Seq); err != nil || from.String() != text {
		return from, nil, text == ""
	}
	if o.After != "" && from.Seq > 0 {
		from = from.Next()
	}
	return from, token, from.Epoch > 0 && from.Seq > 0
}

// termOf is the term in which this DB owns a stream's shard, or 0.
func (e *epoch) termOf(stream string) segment.Term {
	if e.writer == nil {
		return 0
	}
	shards := e.writer.Status()
	return shards[segment.ShardOf(stream, uint32(len(shards)))].Term
}
