package postgres

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

const piecesOfChain = "WHERE epoch = $1::int8 AND shard = $2::int8"

// pagePieces bounds the pieces that one Read examines for its page.
const pagePieces = 16384

// readPieces chooses the page by keys and sizes, and only then fetches data. Its last column is
// the number of candidates.
const readPieces = `WITH candidate AS (
	SELECT c.i, m.* FROM unnest($1::int8[], $2::int8[], $3::int8[], $4::int8[], $5::int8[]) WITH ORDINALITY c(epoch, shard, base, id, to_offset, i),
	LATERAL (SELECT ctid AS address, base, id, to_offset, size FROM mirror
		WHERE epoch = c.epoch AND shard = c.shard AND (base, id, to_offset) > (c.base, c.id, c.to_offset) AND ($6::int8 IS NULL OR $6 = ANY (streams))
		ORDER BY base, id, to_offset LIMIT $7::int8 + 1) m
), page AS (
	SELECT address, row_number() OVER w AS n, sum(size) OVER w - size AS preceding, count(*) OVER () AS candidates
	FROM candidate WINDOW w AS (ORDER BY i, base, id, to_offset ROWS UNBOUNDED PRECEDING)
)
SELECT m.*, page.candidates FROM page, LATERAL (
	SELECT epoch, shard, term, id, uuid, prev, base, from_offset, to_offset, first, next, streams, key, data FROM mirror WHERE ctid = page.address OFFSET 0
) m WHERE page.n <= $7 AND page.preceding < $8::int8`

// Read takes one round trip if the query lists its chains.
func (m mirrorStore) Read(ctx context.Context, q mirrortable.Query) (mirrortable.Page, error) {
	var page mirrortable.Page
	var stream *maybeStream
	err := m.read(ctx, "ReadMirror", func(t *tx, hasTables bool) error {
		page = mirrortable.Page{NextSeq: make(map[segment.Chain]segment.Seq)}
		if q.Stream != "" {
			stream = t.askStream("s.name = $1", []byte(q.Stream), "")
		}
		after, err := t.cursorsOf(q)
		if err != nil {
			return err
		}
		var epochs, shards, bases, ids, offsets []int64
		for _, c := range after {
			epochs, shards = append(epochs, int64(c.Chain.Epoch)), append(shards, int64(c.Chain.Shard))
			bases, ids, offsets = append(bases, column.Seq(c.Base)), append(ids, column.Seq(segment.Seq(c.ID))), append(offsets, c.To)
		}
		t.askNextSeqs(page.NextSeq, epochs, shards)
		if !hasTables {
			return nil
		}
		if q.Gaps && len(q.After) > 0 {
			t.askGaps(&page.Gaps, epochs, shards)
		}
		var hash pgtype.Int8
		if q.Stream != "" {
			hash = pgtype.Int8{Int64: mirrortable.StreamHash(q.Stream), Valid: true}
		}
		room := max(1, cmp.Or(q.Bytes, mirrortable.PageBytes))
		t.ask(readPieces, func(scan column.Scan) error { return scanPiece(scan, &page) }, epochs, shards, bases, ids, offsets, hash, min(room, pagePieces), room)
		return nil
	})
	if err != nil {
		return mirrortable.Page{}, err
	}
	if stream != nil {
		page.Last = stream.Last
	}
	slices.SortFunc(page.Pieces, func(a, b mirrortable.Piece) int { return a.Cursor().Compare(b.Cursor()) })
	if len(q.After) == 0 {
		all := page.NextSeq
		page.NextSeq = make(map[segment.Chain]segment.Seq)
		for i := range page.Pieces {
			page.NextSeq[page.Pieces[i].Chain] = all[page.Pieces[i].Chain]
		}
	}
	return page, nil
}

// cursorsOf returns one cursor for each chain that may hold the query's pieces, in order.
func (t *tx) cursorsOf(q mirrortable.Query) ([]mirrortable.Cursor, error) {
	if len(q.After) > 0 {
		sorted := slices.SortedFunc(slices.Values(q.After), mirrortable.Cursor.Compare)
		return slices.CompactFunc(sorted, func(a, b mirrortable.Cursor) bool { return a.Chain == b.Chain }), nil
	}
	var epochs []catalog.Topology
	t.askTopologies(&epochs, "ORDER BY epoch")
	if err := t.flush(); err != nil {
		return nil, err
	}
	var after []mirrortable.Cursor
	for _, e := range epochs {
		for shard := range segment.Shard(e.Shards) {
			if q.Stream == "" || shard == segment.ShardOf(q.Stream, e.Shards) {
				after = append(after, mirrortable.Cursor{Chain: segment.Chain{Epoch: e.Epoch, Shard: shard}})
			}
		}
	}
	return after, nil
}

func (t *tx) askNextSeqs(out map[segment.Chain]segment.Seq, epochs, shards []int64) {
	t.ask(`SELECT c.epoch, c.shard, c.next_seq FROM unnest($1::int8[], $2::int8[]) j(epoch, shard)
 JOIN chain c ON c.epoch = j.epoch AND c.shard = j.shard`, func(scan column.Scan) error {
		var c segment.Chain
		var next segment.Seq
		err := scan(&c.Epoch, &c.Shard, &next)
		out[c] = next
		return err
	}, epochs, shards)
}

func (t *tx) askGaps(out *[]mirrortable.Gap, epochs, shards []int64) {
	t.ask(`SELECT c.epoch, c.shard, m.have, m.first FROM unnest($1::int8[], $2::int8[]) j(epoch, shard)
 JOIN chain c ON c.epoch = j.epoch AND c.shard = j.shard,
 LATERAL (SELECT first, greatest(c.next_seq, max(next) OVER (ORDER BY first ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING)) AS have
  FROM mirror WHERE epoch = j.epoch AND shard = j.shard) m
 WHERE m.first > m.have ORDER BY 1, 2, 3`, func(scan column.Scan) error {
		var g mirrortable.Gap
		err := scan(&g.Chain.Epoch, &g.Chain.Shard, &g.First, &g.Next)
		*out = append(*out, g)
		return err
	}, epochs, shards)
}

func scanPiece(scan column.Scan, page *mirrortable.Page) error {
	var p mirrortable.Piece
	var id, prev, key []byte
	var candidates int
	err := scan(&p.Chain.Epoch, &p.Chain.Shard, &p.Term, &p.ID, &id, &prev, &p.Base, &p.From, &p.To, &p.First, &p.Next, &p.Streams, &key, &p.Data, &candidates)
	copy(p.UUID[:], id)
	copy(p.Prev[:], prev)
	copy(p.Key[:], key)
	page.Pieces = append(page.Pieces, p)
	page.More = candidates > len(page.Pieces)
	return err
}

func (m mirrorStore) Extents(ctx context.Context, c segment.Chain) (extents []mirrortable.Extent, err error) {
	err = m.read(ctx, "MirrorExtents", func(t *tx, hasTables bool) error {
		if extents = nil; hasTables {
			t.askExtents(&extents, piecesOfChain, int64(c.Epoch), int64(c.Shard))
		}
		return nil
	})
	return extents, err
}

func (t *tx) askExtents(out *[]mirrortable.Extent, where string, args ...any) {
	t.ask(`SELECT epoch, shard, term, id, uuid, prev, base, max(next), max(to_offset), count(*), sum(size), min(created) FROM mirror `+where+`
 GROUP BY epoch, shard, base, id, term, uuid, prev ORDER BY epoch, shard, base, id, max(to_offset)`, func(scan column.Scan) error {
		var e mirrortable.Extent
		var id, prev []byte
		var oldest int64
		err := scan(&e.Chain.Epoch, &e.Chain.Shard, &e.Term, &e.ID, &id, &prev, &e.Base, &e.Next, &e.To, &e.Pieces, &e.Stored, &oldest)
		copy(e.UUID[:], id)
		copy(e.Prev[:], prev)
		e.Oldest = column.At(oldest)
		*out = append(*out, e)
		return err
	}, args...)
}

func (m mirrorStore) Status(ctx context.Context) (s mirrortable.Status, err error) {
	var done *tx // its clock and version may be read in the round trip that commits
	err = m.read(ctx, "MirrorStatus", func(t *tx, hasTables bool) error {
		if s, done = (mirrortable.Status{}), t; !hasTables {
			return nil
		}
		t.askDraining(&s.Draining)
		t.askOne("SELECT pg_total_relation_size('mirror'), current_setting('synchronous_standby_names') = '' AND NOT pg_is_in_recovery()", nil, nil, &s.TableBytes, &s.NoStandby)
		t.askExtents(&s.Extents, "")
		t.ask("SELECT epoch, shard, term, next_seq FROM mirror_gate ORDER BY epoch, shard", func(scan column.Scan) error {
			var g mirrortable.Gate
			err := scan(&g.Chain.Epoch, &g.Chain.Shard, &g.Term, &g.NextSeq)
			s.Gates = append(s.Gates, g)
			return err
		})
		t.ask("SELECT id, created, retired, revoked FROM mirror_key ORDER BY created, id", func(scan column.Scan) error {
			var id []byte
			var created, retired int64
			var revoked bool
			err := scan(&id, &created, &retired, &revoked)
			k := mirrortable.Key{Created: column.At(created), Revoked: revoked, Retired: column.At(retired)}
			copy(k.ID[:], id)
			s.Keys = append(s.Keys, k)
			return err
		})
		return nil
	})
	if err != nil {
		return mirrortable.Status{}, err
	}
	if !done.mirroring() {
		return mirrortable.Status{Now: done.now}, nil
	}
	s.Enabled, s.Now = true, done.now
	return s, nil
}
