package assign

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
)

// viewsUntilHandover observes one view per second, and returns 0 if self keeps its shard.
func viewsUntilHandover(self, other Member, delays latency.Delays) int {
	var p Planner
	p.NoteDelays(0, delays)
	self.ID, self.Address, self.BucketRead = "a", "a", time.Millisecond
	other.ID, other.Address, other.BucketRead, other.Stable = "b", "b", time.Millisecond, true
	began := time.Now()
	for n := range 40 {
		self.Version++
		other.Version++
		v := viewOf(self, other)
		p.Observe(v, began.Add(time.Duration(n)*time.Second))
		if len(p.Plan(v, self, nil).Give) > 0 {
			return n
		}
	}
	return 0
}

func TestWhenASlowMemberHandsOver(t *testing.T) {
	const fast, slow = time.Millisecond, 2 * time.Second
	distant := Member{Latency: latency.Report{Catalog: slow}}
	uploads := func(latest, measured, age time.Duration) Member {
		return Member{Upload: latest, UploadAge: age, Latency: latency.Report{Bucket: measured}}
	}
	for name, c := range map[string]struct {
		self, other Member
		delay       time.Duration
		want        int
	}{
		"only its catalog is slow":  {distant, Member{}, slow, 6},
		"the other is late":         {distant, Member{Age: 3 * time.Second}, slow, 20},
		"the other has slack":       {distant, Member{Slack: time.Second}, slow, 20},
		"its last call was fast":    {distant, Member{}, 0, 20},
		"both catalogs are slow":    {distant, distant, slow, 0},
		"only its uploads are slow": {uploads(slow, slow, 0), uploads(fast, fast, 0), 0, 20},
		"all uploads are slow":      {uploads(slow, slow, 0), uploads(slow, fast, 0), 0, 0},
		"the other is idle":         {uploads(slow, slow, 0), uploads(0, fast, 0), 0, 0},
		"its uploads are large":     {uploads(slow, fast, 0), uploads(fast, fast, 0), 0, 0},
		"its upload is older":       {uploads(slow, slow, time.Minute), uploads(fast, fast, 0), 0, 0},
	} {
		if got := viewsUntilHandover(c.self, c.other, latency.Delays{Catalog: c.delay}); got != c.want {
			t.Errorf("%s: it hands over after %d views, want %d", name, got, c.want)
		}
	}
}

func TestSlowMemberGetsNoShardForBalance(t *testing.T) {
	for name, c := range map[string]struct {
		report latency.Report
		read   time.Duration
		want   int
	}{
		"fast":         {latency.Report{Catalog: time.Millisecond}, 0, 1},
		"slow catalog": {latency.Report{Catalog: latency.SlowCatalog}, 0, 0},
		"slow bucket":  {latency.Report{Bucket: latency.SlowBucket}, latency.SlowBucket, 0},
		"slow uploads": {latency.Report{Bucket: latency.SlowBucket}, time.Millisecond, 1},
	} {
		var p Planner
		self := Member{ID: "a", Address: "a", Stable: true}
		v := viewOf(self, Member{ID: "b", Address: "b", Stable: true, Latency: c.report, BucketRead: c.read})
		v.Shards[1].Claim.Member = self.ID
		p.Observe(v, time.Now())
		if got := len(p.Plan(v, self, nil).Give); got != c.want {
			t.Errorf("%s: %d shards move, want %d", name, got, c.want)
		}
	}
}
