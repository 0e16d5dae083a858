package postgres

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

// across are refs with First <= at < Last, by (last, stream), after the one given. A ref
// of d hex digits of length that lies across a cut ends within 16^d rows behind it, and
// there each stream has few refs of that length, so every class of lengths is one short
// range of an index: what it costs follows the refs across, not those behind. Short ones
// end within 4,096 rows, and no two refs of a chain end at one row. All classes are one
// round trip.
func (t *tx) across(c column.Cut, after *catalog.Ref, n int) (refs []catalog.Ref, more bool, err error) {
	const (
		inner = ` AND (x.last, x.stream) > ($3::int8, $4::int8) AND x.first <= $6
 AND (NOT $7 OR EXISTS (SELECT 1 FROM object k WHERE k.id = x.object AND k.kind IN ('stream', 'pack')))
 ORDER BY x.last, x.stream LIMIT $8) r` + refJoins
		chain = "(SELECT x.* FROM ref x WHERE x.epoch = $1::int8 AND x.shard = $2::int8"
		short = "SELECT " + refCols + " FROM " + chain + " AND x.last - x.first < 4096 AND x.last <= $5" + inner
		long  = "SELECT " + refCols + " FROM unnest($5::int8[], $9::int4[]) d(reach, digits) CROSS JOIN LATERAL " + chain +
			" AND x.last - x.first >= 4096 AND length(to_hex(x.last - x.first)) = d.digits AND x.last <= d.reach" + inner
	)
	var reaches []int64
	var classes []int32
	for digits := column.LongDigits; digits <= column.MaxDigits; digits++ {
		reaches, classes = append(reaches, c.Reach(digits)), append(classes, int32(digits))
	}
	from, stream := c.Behind(after)
	epoch, shard, at, limit := int64(c.Epoch), int64(c.Shard), column.Seq(c.At), int64(n+1)
	var live []catalog.LiveRef
	t.askRefs(&live, short, epoch, shard, from, stream, c.Reach(column.LongDigits-1), at, c.Settled, limit)
	t.askRefs(&live, long, epoch, shard, from, stream, reaches, at, c.Settled, limit, classes)
	if err := t.flush(); err != nil {
		return nil, false, err
	}
	refs, more = column.PageAcross(live, n)
	return refs, more, nil
}
