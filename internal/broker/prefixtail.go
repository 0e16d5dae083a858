package broker

import (
	"cmp"
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// tailOptions select the rows of a prefixTail, and say where it stops.
type tailOptions struct {
	prefix string
	since  time.Time
	filter *Filter // may be nil
	// These are as in chainread.Cursor.
	waits, skipExpired, skipLost, onlyCounts bool
}

// tailEnd is why a prefixTail has stopped.
type tailEnd int

const (
	tailRunning  tailEnd = iota
	tailCaughtUp         // it has every row that was acknowledged before it began
	tailHeld             // an open Kafka transaction under the prefix precedes the other rows
	tailFinished         // the chain is closed
	tailFailed
)

// prefixTail is a read of the rows of a prefix in one chain, from a cursor's position on.
type prefixTail struct {
	session *Session
	query   chainread.Query
	// scans limits the scans of one consumer, which share its memory. It may be nil.
	scans chan struct{}
}

func streamsUnder(prefix string, allowed access.Prefixes) *chainread.Prefix {
	return &chainread.Prefix{Name: prefix, Has: func(stream string) bool { return isUnder(stream, prefix, allowed) }}
}

func (s *Session) newPrefixTail(o tailOptions, allowed access.Prefixes, chain segment.Chain, at streamops.ShardPosition) *prefixTail {
	t := &prefixTail{session: s}
	t.query = chainread.Query{
		Chain: chain, Prefix: streamsUnder(o.prefix, allowed), Range: Range{Since: o.since, Filter: o.filter},
		SkipDeleted: o.skipExpired, SkipLost: o.skipLost,
		Cursor: &chainread.Cursor{
			At: at, Waits: o.waits, OnlyCounts: o.onlyCounts, AdmitScan: t.admitScan,
		},
	}
	return t
}

// run passes each row to out, whose error ends the read. A row's bytes are valid only during the call.
func (t *prefixTail) run(ctx context.Context, out func(row *Row, read *chainread.Read) error) (tailEnd, error) {
	end := tailCaughtUp
	t.query.OnOpen = func(chainread.OpenTransaction) { end = tailHeld }
	read := t.session.view().NewRead(t.query)
	var outErr error
	err := read.Run(ctx, func(row *Row) bool {
		outErr = out(row, read)
		return outErr == nil
	})
	if err := cmp.Or(outErr, err); err != nil {
		return tailFailed, err
	}
	if read.Finished() {
		return tailFinished, nil
	}
	return end, nil
}

func (t *prefixTail) admitScan(ctx context.Context) (release func(), _ error) {
	if t.scans == nil {
		return t.session.AdmitRead(ctx)
	}
	select {
	case t.scans <- struct{}{}:
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	releaseRead, err := t.session.AdmitRead(ctx)
	if err != nil {
		<-t.scans
		return nil, err
	}
	return func() { releaseRead(); <-t.scans }, nil
}
