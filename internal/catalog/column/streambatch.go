package column

import "github.com/strandline/strandline/catalog"

// StreamIsLive is the condition that stream s has a live row. It reads refs only if the watermark
// has passed the stream's last row, because an older epoch may still have some.
const StreamIsLive = `(s.last_epoch, s.last_seq) >= (s.live_epoch, s.live_seq) AND (
 s.last_seq > COALESCE((SELECT c.watermark_seq FROM chain c WHERE c.epoch = s.last_epoch AND c.shard = s.last_shard), 0)
 OR (SELECT 1 FROM ref r JOIN chain c ON c.epoch = r.epoch AND c.shard = r.shard
  WHERE r.stream = s.id AND (r.epoch, r.last) >= (s.live_epoch, s.live_seq) AND r.last > c.watermark_seq LIMIT 1) IS NOT NULL)`

// PrefixEnd sorts after every stream name with the prefix, because UTF-8 has no byte 0xff.
func PrefixEnd(prefix string) string { return prefix + "\xff" }

// CheckTeardowns refuses markers of other duties, which may have their own rules.
func CheckTeardowns(markers []catalog.MarkerRef) error {
	for _, m := range markers {
		if m.Duty != catalog.DutyTeardown {
			return catalog.Invalid("ResolveTeardowns", "marker %s %s is not a teardown", string(m.Duty), m.ID)
		}
	}
	return nil
}
