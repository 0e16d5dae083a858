package health

import (
	"strings"
	"testing"
	"time"
)

func TestMirrorProblems(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for name, c := range map[string]struct {
		mirror *Mirror
		next   string // of the only problem
	}{
		"off":     {},
		"recent":  {mirror: &Mirror{Shards: []MirroredShard{{Rows: 1, Oldest: now.Add(-time.Minute)}}}},
		"overdue": {&Mirror{Shards: []MirroredShard{{Rows: 1, Oldest: now.Add(-time.Hour)}, {Shard: 1, Rows: 1, Oldest: now.Add(-time.Hour)}}}, "Start a writer"},
		"halted":  {&Mirror{Shards: []MirroredShard{{Rows: 1, Oldest: now.Add(-time.Hour), Damage: "corrupt"}}}, "accept-loss --mirror"},
		"held":    {&Mirror{HeldKeys: 2}, "accept-loss --mirror"},
	} {
		got := (&Status{Time: now, Mirror: c.mirror}).mirrorProblems()
		if c.next == "" && len(got) > 0 || c.next != "" && (len(got) != 1 || !strings.Contains(got[0].Next, c.next)) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
