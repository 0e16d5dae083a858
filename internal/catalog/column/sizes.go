package column

import "github.com/strandline/strandline/catalog"

// These expressions are about a ref r, its stream s and its chain c.
const (
	refIsLive = "r.last > c.watermark_seq AND (r.epoch, r.last) >= (s.live_epoch, s.live_seq)"
	// The object of lost rows has an empty key.
	refIsStored = "r.object NOT IN (SELECT id FROM object WHERE key = '')"
	refSeqs     = "(r.last - r.first + 1)"
	// refLiveSeqs and the expressions that use it are valid only if refIsLive.
	refLiveSeqs = `(CASE
 WHEN s.live_epoch = r.epoch AND s.live_seq > r.first AND s.live_seq > c.watermark_seq THEN r.last - s.live_seq + 1
 WHEN c.watermark_seq >= r.first THEN r.last - c.watermark_seq
 ELSE ` + refSeqs + " END)"
	refIsCut = "(c.watermark_seq >= r.first OR s.live_epoch = r.epoch AND s.live_seq > r.first)"
	// It is 1 plus the rest's share, rounded down. A bare CAST would round in PostgreSQL, and truncate in SQLite.
	refLiveBytes = "CASE WHEN " + refIsCut + " THEN CAST(ROUND(0.5 + (r.stored - 1.0) * " + refLiveSeqs + " / " + refSeqs + ") AS bigint) ELSE r.stored END"
	refRowShare  = "1.0 * r.rows * " + refLiveSeqs + " / " + refSeqs
	// A live ref has at least its last row.
	refLiveRows = "CASE WHEN NOT " + refIsCut + " THEN r.rows WHEN " + refRowShare + " < 1 THEN 1 ELSE CAST(ROUND(" + refRowShare + ") AS bigint) END"
	// The codecs from 4 on are those of segment.Codec.HasGaps.
	refHasGaps = "r.codec >= 4"
	// r.rows includes holes. An undelete's have topic.LossGap offsets each, and the others are
	// limited by the fact that a row takes at least one raw byte.
	refRowsBesideLossGaps = "(" + refLiveRows + ") % 4294967296"
	refRowsWithoutHoles   = "CASE WHEN NOT " + refHasGaps + " THEN " + refLiveRows +
		" WHEN " + refRowsBesideLossGaps + " > r.raw THEN r.raw ELSE " + refRowsBesideLossGaps + " END"
	refIsEstimated = "(" + refHasGaps + " OR " + refIsCut + " AND r.rows < " + refSeqs + ")"
	sumLiveBytes   = "CAST(SUM(CASE WHEN " + refIsLive + " THEN " + refLiveBytes + " ELSE 0 END) AS bigint)"
)

// LiveBytes is a query that sums the live part of the refs r, as catalog.Sizer defines it.
// Callers append further conditions with AND. CROSS JOIN fixes SQLite's join order.
const LiveBytes = "SELECT CAST(COALESCE(SUM(" + refLiveBytes + `), 0) AS bigint)
 FROM ref r CROSS JOIN stream s CROSS JOIN chain c
 WHERE s.id = r.stream AND c.epoch = r.epoch AND c.shard = r.shard AND ` + refIsLive

// AllLiveBytes omits lost rows.
const AllLiveBytes = LiveBytes + " AND " + refIsStored

// LiveObjects selects the key and live bytes of each referenced object o.
const LiveObjects = "SELECT o.key, (" + LiveBytes + " AND r.object = o.id) FROM object o WHERE EXISTS (SELECT 1 FROM ref x WHERE x.object = o.id)"

// StreamSizes selects up to $4 streams from $1 to before $2, without $3. ScanStreamSize reads its rows.
const StreamSizes = "SELECT s.name, CAST(SUM(CASE WHEN " + refIsLive + " THEN " + refRowsWithoutHoles + " ELSE 0 END) AS bigint), " + sumLiveBytes +
	", COUNT(CASE WHEN " + refIsEstimated + " AND " + refIsLive + ` THEN 1 END) > 0
 FROM (SELECT id, name, live_epoch, live_seq FROM stream WHERE name >= $1 AND name < $2 AND name <> $3 ORDER BY name LIMIT $4) s
 LEFT JOIN ref r ON r.stream = s.id AND ` + refIsStored + `
 LEFT JOIN chain c ON c.epoch = r.epoch AND c.shard = r.shard
 GROUP BY s.name ORDER BY s.name`

// ScanStreamSize returns a function that appends one row of StreamSizes.
func ScanStreamSize(out *[]catalog.StreamSize) func(Scan) error {
	return func(scan Scan) error {
		var s catalog.StreamSize
		var name []byte
		err := scan(&name, &s.Rows, &s.Bytes, &s.Estimated)
		s.Name = string(name)
		*out = append(*out, s)
		return err
	}
}

// ObjectSizes selects up to $3 referenced objects between $1 and $2. ScanObjectSize reads its rows.
// offset is the dialect's name of that column. The query groups in the order of the index, because
// a pack can have too many refs to sort in memory.
func ObjectSizes(offset string) string {
	return "SELECT o.key, CAST(SUM(r.rows) AS bigint), CAST(SUM(r.chunks & 4294967295) AS bigint), CAST(SUM(r.stored) AS bigint), " +
		sumLiveBytes + ", MAX(r." + offset + ` + r.stored)
 FROM object o LEFT JOIN ref r ON r.object = o.id LEFT JOIN stream s ON s.id = r.stream
 LEFT JOIN chain c ON c.epoch = r.epoch AND c.shard = r.shard
 WHERE o.key > $1 AND o.key < $2 GROUP BY o.key HAVING COUNT(r.stream) > 0 ORDER BY o.key LIMIT $3`
}

// KeyPrefixEnd sorts after every object key with the prefix, because keys are printable ASCII.
func KeyPrefixEnd(prefix string) string { return prefix + "\x7f" }

// ScanObjectSize returns a function that appends one row of ObjectSizes.
func ScanObjectSize(out *[]catalog.ObjectSize) func(Scan) error {
	return func(scan Scan) error {
		var o catalog.ObjectSize
		err := scan(&o.Key, &o.Rows, &o.Chunks, &o.Bytes, &o.LiveBytes, &o.End)
		*out = append(*out, o)
		return err
	}
}
