package column

// LiveBytes is a query that sums the live part of the refs r, as catalog.Sizer defines it.
// Callers append further conditions with AND. CROSS JOIN fixes SQLite's join order.
const LiveBytes = `SELECT CAST(COALESCE(SUM(CASE
 WHEN s.live_epoch = r.epoch AND s.live_seq > r.first AND s.live_seq > c.watermark_seq
  THEN 1 + (r.stored - 1.0) * (r.last - s.live_seq + 1) / (r.last - r.first + 1)
 WHEN c.watermark_seq >= r.first
  THEN 1 + (r.stored - 1.0) * (r.last - c.watermark_seq) / (r.last - r.first + 1)
 ELSE r.stored END), 0) AS bigint)
 FROM ref r CROSS JOIN stream s CROSS JOIN chain c
 WHERE s.id = r.stream AND c.epoch = r.epoch AND c.shard = r.shard
 AND r.last > c.watermark_seq AND (r.epoch, r.last) >= (s.live_epoch, s.live_seq)`

// AllLiveBytes omits lost rows, whose object has an empty key.
const AllLiveBytes = LiveBytes + " AND r.object NOT IN (SELECT id FROM object WHERE key = '')"

// LiveObjects selects the key and live bytes of each referenced object o.
const LiveObjects = "SELECT o.key, (" + LiveBytes + " AND r.object = o.id) FROM object o WHERE EXISTS (SELECT 1 FROM ref x WHERE x.object = o.id)"
