package health

import (
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func recommended() *Status {
	return &Status{
		Auditors: 1, Epochs: []Epoch{{Epoch: 1, State: catalog.TopologyOpen, Shards: 1}}, Members: []Member{{State: memberServing}},
		MinAck: acklevel.Mirrored, CatalogFailover: lostcommits.Lossy, layout: acklevel.Database,
	}
}

func TestPromiseNamesEachUnmetCondition(t *testing.T) {
	t.Parallel()
	local := []Shard{{Epoch: 1, State: localtier.StateServing, DefaultAck: localtier.AckLocal}}
	for name, c := range map[string]struct {
		change   func(*Status)
		unmet    Condition
		remedy   string
		problems int
	}{
		"default":        {change: func(*Status) {}},
		"no writer":      {change: func(s *Status) { s.Members = nil }},
		"SQLite and S3":  {change: func(s *Status) { s.layout, s.MinAck = acklevel.SeparateBucket, acklevel.Local }},
		"one directory":  {change: func(s *Status) { s.layout, s.MinAck, s.Shards = acklevel.OneDirectory, acklevel.Local, local }, remedy: "one directory"},
		"--ack local":    {func(s *Status) { s.layout, s.MinAck, s.Shards = acklevel.SeparateBucket, acklevel.Local, local }, conditionDefaultAck, "--ack local", 0},
		"mixed writers":  {func(s *Status) { s.staticShards = []segment.Shard{1} }, conditionAutomatic, "--shards", 0},
		"before upgrade": {func(s *Status) { s.MinAck = acklevel.Local }, conditionMinAck, "strandline upgrade", 0},
		"no mirror":      {func(s *Status) { s.MinAck, s.chosen.NoMirror = acklevel.Local, true }, conditionMinAck, "mirror enable", 0},
		"only mirror": {
			func(s *Status) { s.MinAck, s.chosen.Minimum, s.Mirror = acklevel.Local, true, &Mirror{Enabled: true} }, conditionMinAck, "strandline min-ack mirrored", 0,
		},
		"forced delete": {change: func(s *Status) { s.ForcedDeletes = []segment.Shard{0} }, problems: 1},
		"lost commits":  {change: func(s *Status) { s.LostCommits = &lostcommits.Evidence{} }, problems: 1},
	} {
		st := recommended()
		c.change(st)
		got := st.promise()
		var unmet Condition
		for _, u := range got.Unmet {
			unmet += u.Condition
		}
		if unmet != c.unmet || got.Met != (c.unmet == "") || !strings.Contains(got.String(), c.remedy) {
			t.Errorf("%s: %s", name, got)
		}
		if c.remedy == "" && got.String() != "" {
			t.Errorf("%s: nothing is switched off, but status prints: %s", name, got)
		}
		if problems := st.problems(); len(problems) != c.problems {
			t.Errorf("%s: problems %q", name, problems)
		}
	}
}

func TestAMissingStandbyIsNamedFirst(t *testing.T) {
	t.Parallel()
	st := recommended()
	st.ExpiryHeld, st.Standby = true, &Standby{Names: "standby_a", Missing: true}
	if got := st.problems(); len(got) != 2 || !strings.Contains(got[0].What, "standby_a") {
		t.Errorf("problems %q", got)
	}
	if err := st.Standby.explain(catalog.ErrUnavailable); !errors.Is(err, catalog.ErrUnavailable) || !strings.Contains(err.Error(), "standby") {
		t.Errorf("a failed read: %v", err)
	}
}
