package settle

import (
	"testing"

	"github.com/strandline/strandline/catalog"
)

func TestStreamsThatCompressWellShareAPackInALargeBatch(t *testing.T) {
	const kib, mib = 1 << 10, 1 << 20
	for _, c := range []struct {
		streams     int
		raw, stored int64
		own         bool
	}{
		{streams: 8, raw: 2 * mib, stored: 100 * kib, own: true},
		{streams: 25, raw: 2 * mib, stored: 2 * mib},
		{streams: 25, raw: 5 * mib, stored: 800 * kib},
		{streams: 25, raw: 5 * mib, stored: 2 * mib, own: true},
		{streams: 25, raw: 16 * mib, stored: 100 * kib, own: true},
	} {
		members := make([]*member, c.streams)
		for i := range members {
			members[i] = &member{runs: []*run{{refs: []catalog.Ref{{Bytes: c.raw, Stored: c.stored}}}}}
		}
		if own := objectRule(members, Config{}.withDefaults())(members[0]); own != c.own {
			t.Errorf("%+v: gets its own object: %t", c, own)
		}
	}
}
