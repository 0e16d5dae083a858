package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// pullBytes bounds what one pull holds in memory, one row aside: rows are counted by
// the caller, and may be of any size.
const pullBytes = 16 << 20

// Pull returns up to limit rows of the shard after the consumer's cursor, fewer if they
// are large, none if it has caught up. The cursor stays until Ack: what is pulled and not
// acknowledged is pulled again. A consumer that does not stand is made, at the oldest row
// that the shard has not given up, and published as by CreateConsumer.
//
// *NotLocalError: rows after the cursor are no longer on this disk. Read those before
// First from the bucket, acknowledge them, and pull again. Rows of reserved streams are
// left out; acknowledge past them with any later row.
//
// Trimmed, deleted and erased rows are left out too, if Options.Catalog is a catalog.Catalog, as
// every catalog.Catalog is. If nothing else follows the cursor, Pull moves the cursor past
// them: the consumer has no row to acknowledge, and would block retention. The same goes for
// the holes of an import.
func (w *Writer) Pull(ctx context.Context, shard segment.Shard, name string, limit int) ([]ShardRow, error) {
	if limit < 1 {
		return nil, fmt.Errorf("%w: a pull of %d rows: must be 1 or more", ErrInvalid, limit)
	}
	s, err := w.served(ctx, shard)
	if err != nil {
		return nil, err
	}
	if err := s.unreadableNow(); err != nil {
		return nil, err
	}
	cursor, usable := s.carried.confirmedCursor(name)
	if !usable {
		made, err := s.createConsumer(ctx, name, 0)
		if err != nil {
			return nil, err
		}
		cursor = made.Cursor
	}
	rows, last, err := s.pullLive(ctx, cursor, limit)
	if err != nil || len(rows) > 0 || last == cursor {
		return rows, err
	}
	_, err = s.changeConsumer(ctx, consumerRequest{name: name, decide: func(now segment.Seq, exists bool) (change, error) {
		if !exists || now != cursor {
			return change{cursor: now}, nil
		}
		return change{segment.KindAck, last}, nil
	}})
	return nil, err
}

// pullLive collects the rows after a cursor that were not trimmed or deleted. last is the last
// seq that it examined.
func (s *shardLog) pullLive(ctx context.Context, cursor segment.Seq, limit int) (live []ShardRow, last segment.Seq, err error) {
	const skipRows = 1024 // read at a time once deleted rows were found
	trims, bytes := catalog.Trims{}, 0
	last = cursor
	next := s.visible.next()
	for n := limit; len(live) < limit && bytes < pullBytes; n = max(limit, skipRows) {
		rows, err := s.pull(ctx, last+1, n)
		if len(live) > 0 && errors.Is(err, ErrNotLocal) {
			break
		}
		if err != nil {
			return nil, last, err
		}
		read := len(rows)
		if read == 0 {
			last = max(last+1, next) - 1 // past any holes
			break
		}
		last = rows[read-1].Seq
		if rows, err = s.dropTrimmed(ctx, trims, rows); err != nil {
			return nil, last, err
		}
		for i := 0; i < len(rows) && len(live) < limit && bytes < pullBytes; i++ {
			if len(rows) < read {
				rows[i].Row = rows[i].Clone() // do not keep the deleted rows' buffers
			}
			live, bytes = append(live, rows[i]), bytes+len(rows[i].Payload)+len(rows[i].Txn)
		}
		if len(rows) == read {
			break
		}
	}
	return live, last, nil
}

// dropTrimmed removes trimmed and erased rows. Any process may trim, so only the catalog knows them.
func (s *shardLog) dropTrimmed(ctx context.Context, trims catalog.Trims, rows []ShardRow) ([]ShardRow, error) {
	names := make([]string, len(rows))
	for i := range rows {
		names[i] = rows[i].Stream
	}
	if err := forgotten.LoadTrims(ctx, trims, s.catalog, segment.Pos{Epoch: s.chain.Epoch, Seq: rows[0].Seq}, names); err != nil {
		return nil, fmt.Errorf("pull from chain %s: %w", s.chain, err)
	}
	mask, err := s.limits.erasures.Mask(ctx, s.chain)
	if err != nil {
		return nil, fmt.Errorf("pull from chain %s: %w", s.chain, err)
	}
	return slices.DeleteFunc(rows, func(r ShardRow) bool { return r.Seq < trims[r.Stream] || mask.Has(r.Stream, r.Seq) }), nil
}

// pull collects rows from a seq on.
func (s *shardLog) pull(ctx context.Context, from segment.Seq, limit int) (rows []ShardRow, err error) {
	bytes := 0
	err = s.readShard(ctx, from, 0, func(r ShardRow) bool {
		rows = append(rows, r)
		bytes += len(r.Payload) + len(r.Txn)
		return len(rows) < limit && bytes < pullBytes
	})
	if err != nil && (len(rows) == 0 || !errors.Is(err, ErrNotLocal)) {
		return nil, err
	}
	return rows, nil // what was housekept while it was read comes with the next pull
}
