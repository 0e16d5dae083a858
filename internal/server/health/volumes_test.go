package health

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/server/volumes"
	"github.com/strandline/strandline/segment"
)

func TestVolumeVerdicts(t *testing.T) {
	t.Parallel()
	now := time.Unix(1e9, 0)
	started := volumes.Record{ID: "v", Address: "a", Run: "r", Updated: now.Add(-time.Minute)}
	safe, old := started, started
	safe.Verdict = volumes.Safe
	old.Verdict, old.Updated = volumes.Safe, now.Add(-safeListedFor-time.Hour)
	failover := []stranded.Failover{{Holder: stranded.Holder{Address: "a"}}}
	for name, c := range map[string]struct {
		record volumes.Record
		status Status
		want   volumes.Verdict
	}{
		"running":                       {started, Status{Members: []Member{{run: "r", State: memberStandby}}}, volumes.InUse},
		"crashed":                       {started, Status{}, volumes.Unknown},
		"crashed with mirrored rows":    {started, Status{Members: []Member{{run: "r", State: memberSilent}}}, volumes.Unknown},
		"crashed with local rows":       {started, Status{Members: []Member{{run: "r", State: memberSilent, Local: []segment.Shard{1}}}}, volumes.Keep},
		"crashed and failed over":       {started, Status{Stranded: failover}, volumes.Keep},
		"stopped":                       {safe, Status{Chains: []Chain{{Address: "a", LeaseEnd: safe.Updated}}}, volumes.Safe},
		"stopped long ago":              {old, Status{}, ""},
		"stopped, with a failover":      {safe, Status{Stranded: failover}, volumes.Unknown},
		"an older release has a lease":  {safe, Status{Chains: []Chain{{Address: "a", LeaseEnd: now.Add(-time.Second)}}}, volumes.Unknown},
		"an older release is a standby": {safe, Status{Members: []Member{{Address: "a", Heartbeat: now}}}, volumes.Unknown},
	} {
		c.status.Time = now
		c.status.addVolumes([]volumes.Record{c.record})
		var got Volume
		if len(c.status.Volumes) > 0 {
			got = c.status.Volumes[0]
		}
		if got.Verdict != c.want || got.SafeToDelete != (c.want == volumes.Safe) {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
}

func TestTwoVolumesAtOneAddress(t *testing.T) {
	t.Parallel()
	st := Status{Members: []Member{
		{Address: "a", run: "1", State: memberSilent, Shards: []segment.Shard{0}, Local: []segment.Shard{0}},
		{Address: "a", run: "2", State: memberServing},
	}}
	st.addVolumes([]volumes.Record{
		{ID: "new-disk", Address: "a", Run: "2"}, {ID: "old-disk", Address: "a", Run: "1"}, {ID: "oldest", Address: "a", Verdict: volumes.Safe},
	})
	if v := st.Volumes; len(v) != 2 || v[0].Verdict != volumes.InUse || v[0].Replaced || v[1].Verdict != volumes.Keep || !v[1].Replaced {
		t.Errorf("volumes: %+v", v)
	}
	if p := st.memberProblems(); len(p) != 1 || !strings.Contains(p[0].Next, "new-disk") || !strings.Contains(p[0].Next, "old-disk") {
		t.Errorf("problems: %+v", p)
	}
}

func TestDeadWriters(t *testing.T) {
	t.Parallel()
	now := time.Unix(1e9, 0)
	earlier := now.Add(-time.Minute)
	auto, static := volumes.Record{ID: "v", Address: "a", Run: "r", Updated: earlier}, volumes.Record{ID: "v", Address: "a", Updated: earlier}
	leased := []Chain{{Address: "a", LeaseEnd: now.Add(time.Minute)}}
	for name, c := range map[string]struct {
		records []volumes.Record
		status  Status
		dead    bool
	}{
		"taken over":              {[]volumes.Record{auto}, Status{}, true},
		"awaiting failover":       {[]volumes.Record{auto}, Status{Chains: leased, Members: []Member{{run: "r", State: memberSilent, Heartbeat: earlier}}}, true},
		"lease ended":             {[]volumes.Record{static}, Status{Chains: []Chain{{Address: "a", LeaseEnd: earlier}}}, true},
		"late heartbeat":          {[]volumes.Record{auto}, Status{Members: []Member{{run: "r", State: memberSilent, Heartbeat: now.Add(-6 * time.Second)}}}, false},
		"running":                 {[]volumes.Record{static}, Status{Chains: leased}, false},
		"starting":                {[]volumes.Record{{ID: "v", Updated: now}}, Status{}, false},
		"stopping":                {[]volumes.Record{static}, Status{Chains: []Chain{{Address: "a", LeaseEnd: now}}}, false},
		"stopped cleanly":         {[]volumes.Record{{ID: "v", Verdict: volumes.Keep, Updated: earlier}}, Status{}, false},
		"restarted on a new disk": {[]volumes.Record{{ID: "new", Address: "a", Updated: now}, auto}, Status{}, false},
	} {
		c.status.Time = now
		c.status.addVolumes(c.records)
		if got := c.status.Volumes[len(c.records)-1]; got.WriterDead != c.dead {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
