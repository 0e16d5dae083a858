package sqlite

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// A ref is read with left joins: one that names a missing row is corruption, and
// must not look like no ref at all.
const (
	refCols = `r.stream, COALESCE(s.name, ''), r.epoch, r.shard, r.first, r.last, r.prev_epoch, r.prev_seq,
 COALESCE(o.key, ''), COALESCE(o.kind, ''), COALESCE(o.class, ''), COALESCE(o.revision, 0), COALESCE(o.generation, 0),
 r.chunks, r.offset, r.stored, r.raw, r.codec, r.crc, r.sum, r.rows, r.row_sum, r.bytes, r.min_time, r.max_time,
 COALESCE(s.live_epoch, -1), COALESCE(s.live_seq, 0), COALESCE(c.watermark_seq, -1)`
	refJoins = ` LEFT JOIN object o ON o.id = r.object LEFT JOIN stream s ON s.id = r.stream
 LEFT JOIN chain c ON c.epoch = r.epoch AND c.shard = r.shard `
	selectRefs = "SELECT " + refCols + " FROM ref r" + refJoins
	// These reach the refs from their objects, and the objects from their slots, each step by an index.
	objectJoins = ` CROSS JOIN ref r ON r.object = o.id
 LEFT JOIN stream s ON s.id = r.stream LEFT JOIN chain c ON c.epoch = r.epoch AND c.shard = r.shard `
	fromSlots = " FROM slot w CROSS JOIN object o ON o.key = w.key" + objectJoins
)

// scanRef reads refCols, and more columns after them.
func scanRef(scan column.Scan, more ...any) (catalog.LiveRef, error) {
	var name string
	l, err := column.Ref(scan, &name, more...)
	l.Stream = name
	return l, err
}

func scanLiveRef(scan column.Scan) (catalog.LiveRef, error) { return scanRef(scan) }

// refs returns the rows of a query for refCols.
func (t *tx) refs(q string, args ...any) ([]catalog.LiveRef, error) {
	return all(t, scanLiveRef, q, args...)
}

func (t *tx) CheckKinds(verb string) error {
	var kind, key string
	odd, err := t.one("SELECT kind, key FROM object WHERE kind <> 'slot' AND kind <> 'stream' AND kind <> 'pack' AND kind <> 'lost' LIMIT 1", nil, &kind, &key)
	if err != nil {
		return err
	}
	if odd {
		return catalog.ErrUnknownKind(verb, catalog.RefKind(kind), key)
	}
	return nil
}

func (t *tx) StoredRefs(refs []catalog.Ref) (column.Standing, error) {
	set, err := idsOf(refs)
	if err != nil {
		return nil, err
	}
	have, err := t.refs("SELECT "+refCols+` FROM json_each(?) j
 CROSS JOIN ref r ON r.stream = j.value ->> 0 AND r.epoch = j.value ->> 1 AND r.first = j.value ->> 2`+refJoins, set)
	if err != nil {
		return nil, err
	}
	out := make(column.Standing, len(have))
	for _, l := range have {
		out[column.IDOf(&l.Ref)] = l
	}
	return out, nil
}

func (t *tx) RefsBefore(refs []catalog.Ref) ([]catalog.LiveRef, error) {
	ends := make([][3]int64, len(refs))
	for i := range refs {
		r := &refs[i]
		ends[i] = [3]int64{r.StreamID, int64(r.PrevLast.Epoch), int64(r.PrevLast.Seq)}
	}
	set, err := column.JSON(ends)
	if err != nil {
		return nil, err
	}
	// The ref that ends at a position, if one does, is the last that begins at or before it.
	return t.refs("SELECT "+refCols+` FROM json_each(?) j
 CROSS JOIN ref r ON r.stream = j.value ->> 0 AND r.epoch = j.value ->> 1 AND r.first = (
 SELECT MAX(x.first) FROM ref x WHERE x.stream = j.value ->> 0 AND x.epoch = j.value ->> 1 AND x.first <= j.value ->> 2)`+refJoins, set)
}

func (t *tx) StreamRefs(stream int64, visit func(*catalog.LiveRef) bool) error {
	return each(t, scanLiveRef, visit, selectRefs+"WHERE r.stream = ? ORDER BY r.epoch, r.first", stream)
}

func (t *tx) SpanRefs(stream int64, from, through segment.Pos, visit func(*catalog.LiveRef) bool) error {
	var epoch, seq int64
	if _, err := t.one("SELECT epoch, first FROM ref WHERE stream = ? AND (epoch, first) <= (?, ?) ORDER BY epoch DESC, first DESC LIMIT 1",
		[]any{stream, int64(from.Epoch), int64(from.Seq)}, &epoch, &seq); err != nil {
		return err
	}
	return each(t, scanLiveRef, visit, selectRefs+"WHERE r.stream = ? AND (r.epoch, r.first) >= (?, ?) AND (r.epoch, r.first) <= (?, ?) ORDER BY r.epoch, r.first",
		stream, epoch, seq, int64(through.Epoch), int64(through.Seq))
}

func (t *tx) ChainRefs(c segment.Chain, from, through segment.Seq, limit int) ([]catalog.Ref, error) {
	live, err := t.refs(selectRefs+"WHERE r.epoch = ? AND r.shard = ? AND r.last >= ? AND r.last <= ? ORDER BY r.last, r.stream LIMIT ?",
		c.Epoch, c.Shard, int64(from), int64(through), limit)
	return catalog.PlainRefs(live), err
}

func (t *tx) CountChainRefs(c segment.Chain, from segment.Seq, limit int) (n int, err error) {
	_, err = t.one("SELECT count(*) FROM (SELECT 1 FROM ref WHERE epoch = ? AND shard = ? AND last >= ? LIMIT ?)", []any{c.Epoch, c.Shard, int64(from), limit}, &n)
	return n, err
}

func (t *tx) SlotRefs(c segment.Chain, from, through segment.ID, visit func(segment.ID, *catalog.LiveRef) bool) error {
	var slot segment.ID
	decode := func(scan column.Scan) (catalog.LiveRef, error) { return scanRef(scan, &slot) }
	return each(t, decode, func(l *catalog.LiveRef) bool { return visit(slot, l) },
		"SELECT "+refCols+", w.id"+fromSlots+"WHERE w.epoch = ? AND w.shard = ? AND w.id BETWEEN ? AND ? ORDER BY w.id", c.Epoch, c.Shard, int64(from), int64(through))
}

func (t *tx) RefsNamingSlots(c segment.Chain, from, to segment.ID, limit int) ([]catalog.Ref, error) {
	live, err := t.refs("SELECT "+refCols+fromSlots+"WHERE w.epoch = ? AND w.shard = ? AND w.id >= ? AND w.id < ? AND "+column.NotKept("w.key")+" LIMIT ?",
		c.Epoch, c.Shard, int64(from), int64(to), limit)
	return catalog.PlainRefs(live), err
}

func (t *tx) ObjectRefs(key string, visit func(*catalog.LiveRef) bool) error {
	return each(t, scanLiveRef, visit, "SELECT "+refCols+" FROM object o"+objectJoins+"WHERE o.key = ? ORDER BY r.stream, r.epoch, r.first", key)
}

func (t *tx) ObjectRefsOfStream(key, stream string) ([]catalog.Ref, error) {
	live, err := t.refs("SELECT "+refCols+` FROM stream s CROSS JOIN object o ON o.key = ? CROSS JOIN ref r ON r.object = o.id AND r.stream = s.id
 LEFT JOIN chain c ON c.epoch = r.epoch AND c.shard = r.shard WHERE s.name = ? ORDER BY r.epoch, r.first`, key, stream)
	return catalog.PlainRefs(live), err
}

func (t *tx) CountObjectRefs(key string) (n int, err error) {
	_, err = t.one("SELECT COUNT(*) FROM object o JOIN ref r ON r.object = o.id WHERE o.key = ?", []any{key}, &n)
	return n, err
}

func (t *tx) Named(keys []string) (map[string]bool, error) {
	set, err := column.JSON(keys)
	if err != nil {
		return nil, err
	}
	named := map[string]bool{}
	err = each(t, scanString, func(key *string) (stop bool) {
		named[*key] = true
		return false
	}, "SELECT j.value FROM json_each(?) j WHERE EXISTS (SELECT 1 FROM object o JOIN ref r ON r.object = o.id WHERE o.key = j.value)", set)
	return named, err
}

func (t *tx) ObjectKeys(from, to string) ([]string, error) {
	return all(t, scanString, "SELECT key FROM object WHERE key >= ? AND key < ?", from, to)
}

// Packs reads every ref of a dead pack, but the teardown that retires them is already armed.
func (t *tx) Packs(c segment.Chain, generation uint32, limit int) ([]string, error) {
	// A chain's prefix ends in "/", and "0" is the next byte.
	prefix := segment.PackChainPrefix(c)
	end := prefix[:len(prefix)-1] + "0"
	return all(t, scanString, `SELECT o.key FROM object o WHERE o.kind = 'pack' AND o.generation = ? AND o.key > ? AND o.key < ? AND EXISTS (
 SELECT 1 FROM ref r CROSS JOIN stream s ON s.id = r.stream CROSS JOIN chain c ON c.epoch = r.epoch AND c.shard = r.shard
 WHERE r.object = o.id AND (r.epoch, r.last) >= (s.live_epoch, s.live_seq) AND r.last > c.watermark_seq) ORDER BY o.key LIMIT ?`, generation, prefix, end, limit)
}
