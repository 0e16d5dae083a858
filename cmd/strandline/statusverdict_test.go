package main

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestStatusVerdict(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	recent, old := now.Add(-2*time.Hour), now.Add(-48*time.Hour)
	for name, tc := range map[string]struct {
		change  func(*statusOut)
		healthy bool
		want    string
	}{
		"idle":            {func(*statusOut) {}, true, "all rows uploaded"},
		"pending rows":    {func(s *statusOut) { s.Shards[0].NextSeq += 3 }, true, "3 rows waiting"},
		"embedded writer": {func(s *statusOut) { s.Shards = nil }, true, "unknown"},
		"old alarm":       {func(s *statusOut) { s.Alarms = []alarmOut{{Time: old, Kind: "lost"}} }, true, "1 shard"},
		"work due":        {func(s *statusOut) { s.Markers["gc"] = markersOut{Due: 1, Oldest: &now} }, true, "1 shard"},
		"long settle age": {func(s *statusOut) { s.Markers["settle"] = markersOut{Due: 1, Oldest: &recent} }, true, "1 shard"},
		"salvaged":        {func(s *statusOut) { s.Quarantine = []quarantineOut{{State: "salvaged"}} }, true, "1 shard"},
		"alarm":           {func(s *statusOut) { s.Alarms = []alarmOut{{Time: now, Kind: "lost"}} }, false, "strandline fsck"},
		"resharding":      {func(s *statusOut) { s.Epochs[0].State = catalog.TopologyClosing }, false, "strandline topology set"},
		"no writer":       {func(s *statusOut) { s.Untaken = &untaken{1, []segment.Shard{0}} }, false, "strandline writer"},
		"unreachable":     {func(s *statusOut) { s.Silent = map[string]string{"http://w": "refused"} }, false, "--server http://w"},
		"upload fails":    {func(s *statusOut) { s.Shards[0].LastError = "denied" }, false, "denied"},
		"halted":          {func(s *statusOut) { s.Shards[0].State = localtier.StateHalted }, false, "strandline fsck"},
		"fenced":          {func(s *statusOut) { s.Shards[0].State = localtier.StateFenced }, false, "strandline quarantine ls"},
		"lease lost":      {func(s *statusOut) { s.Shards[0].State = localtier.StateLeaseLost }, false, "catalog"},
		"no auditor":      {func(s *statusOut) { s.Auditors = 0 }, false, "strandline auditor"},
		"job fails":       {func(s *statusOut) { s.Markers["gc"] = markersOut{LastError: "denied"} }, false, "denied"},
		"job overdue":     {func(s *statusOut) { s.Markers["gc"] = markersOut{Due: 1, Oldest: &old} }, false, "48h"},
		"failover waits": {func(s *statusOut) {
			s.Members = []memberOut{{State: memberSilent, Local: []segment.Shard{0}, LeaseEnd: now.Add(90 * time.Second)}}
		}, false, "2026-03-01T12:01:30Z, in 1m30s"},
		"on a writer": {func(s *statusOut) { s.Members = []memberOut{{Quarantined: 2}} }, false, "2 quarantined rows"},
		"quarantine":  {func(s *statusOut) { s.Quarantine = []quarantineOut{{State: "waits"}} }, false, "strandline salvage"},
	} {
		st := &statusOut{
			Time: now, Auditors: 1, Markers: map[string]markersOut{},
			Epochs: []epochOut{{Epoch: 1, State: catalog.TopologyOpen, Shards: 1}},
			Chains: []chainOut{{Epoch: 1, NextSeq: 5}},
			Shards: []shardOut{{Epoch: 1, NextSeq: 5, State: localtier.StateServing}},
		}
		tc.change(st)
		if got := st.verdict(); strings.HasPrefix(got, "Healthy.") != tc.healthy || !strings.Contains(got, tc.want) {
			t.Errorf("%s: want healthy=%t and %q, got:\n%s", name, tc.healthy, tc.want, got)
		}
	}
}

func TestStatusOfDeployment(t *testing.T) {
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "2")
	for _, stream := range []string{"kept", "deleted"} {
		cli(t, "x\n", "append", stream, "--ack", "shared", "--server", up.url).want(t, exitOK)
	}
	cli(t, "", "rm", "deleted", "--dir", dir).want(t, exitOK)
	var r result
	eventually(t, "the auditor has registered", func() bool {
		r = cli(t, "", "status", "--dir", dir)
		return !strings.Contains(r.out, "No auditor")
	})
	if !strings.HasPrefix(r.out, "Healthy. 2 shards, 1 stream, all rows uploaded.\n") || strings.Contains(r.out, "CONDEMNED") {
		t.Errorf("%+v", r)
	}
	cli(t, "", "status", "--dir", dir, "--verbose").want(t, exitOK, "Healthy.", "CONDEMNED", "OBJECTS")
	up.end(t)
	cli(t, "", "status", "--dir", dir).want(t, exitOK, "Needs attention", "shards 0-1", "strandline up")

	up = startUp(t, dir, "--min-free-disk", "1EiB")
	cli(t, "", "status", "--dir", dir).want(t, exitOK, "Needs attention", "--min-free-disk")
	up.end(t)
}
