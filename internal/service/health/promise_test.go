package health

import (
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/formatlevel"
	"github.com/strandline/strandline/internal/state/lostcommits"
	"github.com/strandline/strandline/internal/state/minack"
	"github.com/strandline/strandline/segment"
)

func recommended() *Status {
	return &Status{
		Auditors: 1, Epochs: []Epoch{{Epoch: 1, State: catalog.TopologyOpen, Shards: 1}}, Members: []Member{{State: memberServing}},
		MinAck: minack.Mirrored, CatalogFailover: lostcommits.Lossless, canFailOver: true, level: formatlevel.Newest,
	}
}

func TestPromiseNamesEachUnmetCondition(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change   func(*Status)
		unmet    Condition
		remedy   string
		problems int
	}{
		"recommended":   {change: func(*Status) {}},
		"sqlite":        {change: func(s *Status) { s.canFailOver, s.CatalogFailover = false, lostcommits.Lossy }},
		"no writer":     {func(s *Status) { s.Members = nil }, conditionAutomatic, "--shards auto", 0},
		"mixed writers": {func(s *Status) { s.staticShards = []segment.Shard{1} }, conditionAutomatic, "--shards auto", 0},
		"no minimum":    {func(s *Status) { s.MinAck = minack.Local }, conditionMinAck, "mirror enable", 0},
		"only mirror":   {func(s *Status) { s.MinAck, s.Mirror = minack.Local, &Mirror{Enabled: true} }, conditionMinAck, "strandline min-ack mirrored", 0},
		"old level":     {func(s *Status) { s.level = formatlevel.Release04 }, conditionLevel, "strandline upgrade", 0},
		"lossy":         {func(s *Status) { s.CatalogFailover = lostcommits.Lossy }, conditionLossless, "catalog-failover lossless", 0},
		"forced delete": {func(s *Status) { s.ForcedDeletes = []segment.Shard{0} }, conditionNotForced, "--force", 1},
		"lost commits":  {func(s *Status) { s.LostCommits = &lostcommits.Evidence{} }, conditionNoLoss, "--dismiss-loss", 1},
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
