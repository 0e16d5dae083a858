package auditor_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

func (x *damagedTier) setState(key, value string) {
	_, err := x.DB.UpdateState(x.Ctx(), catalog.StateChange{Key: key, Value: []byte(value), Expect: catalog.AnyVersion})
	x.Must(err)
}

func (x *damagedTier) put(key, body string) string {
	_, err := x.Store.PutOnce(x.Ctx(), key, []byte(body), nil)
	x.Must(err)
	return key
}

func (x *damagedTier) wantStored(key string, want bool) {
	x.T.Helper()
	if slices.Contains(x.Mem.Keys(), key) != want {
		x.T.Fatalf("%s: stored is not %v", key, want)
	}
}

// pack compacts a new slot, and returns the key of the result.
func (x *damagedTier) pack(streams ...string) string {
	x.slot(streams...)
	x.SettleAll()
	return slices.Max(x.Settled())
}

func TestOneBadItemHoldsUpNoOther(t *testing.T) {
	for name, test := range map[string]func(*damagedTier){
		"trim-check: an undeletable slot": func(x *damagedTier) {
			x.undeletable = []string{x.slot("a")}
			x.ignoreFailures(3)
			x.slot("a")
			if err := x.run(6); err == nil || !strings.Contains(err.Error(), x.undeletable[0]) {
				x.T.Errorf("the auditor reports %v", err)
			}
			x.wantSlots(x.undeletable...)
			x.undeletable = nil
			x.Must(x.run(3))
			x.wantSlots()
		},
		"trim-check: an unreadable record of arrival times": func(x *damagedTier) {
			x.setState(statetable.Arrivals+x.Chain.String(), "\xff")
			x.slot("a")
			x.Must(x.run(4))
			x.wantSlots()
		},
		"pack-merge: a corrupt pack": func(x *damagedTier) {
			corrupt, valid := x.pack("bad"), x.pack("bad")
			x.flip(corrupt)
			x.Must(x.DB.Arm(x.Ctx(), catalog.DutyPackMerge, catalog.PackMergeID(x.Chain, 0), "", 0))
			x.ignoreFailures(4)
			x.wantStored(corrupt, true)
			x.wantStored(valid, false)
		},
		"purge: a pack without a footer": func(x *damagedTier) {
			x.Mem.Tamper(x.pack("a"), func(b []byte) []byte { return b[:len(b)-1] })
			x.pack("private")
			x.purge("private")
			x.ignoreFailures(8)
			x.wantMarkers(catalog.DutyPurge, 0)
			if n := x.rows("a"); n != 1 {
				x.T.Errorf("the damaged pack's stream has %d rows", n)
			}
		},
		"purge: a pack whose rewrite keeps failing": func(x *damagedTier) {
			corrupt := x.pack("bad")
			x.flip(corrupt)
			x.Must(x.DB.Arm(x.Ctx(), catalog.DutyGC, corrupt, segment.ClassStandard, 0))
			x.pack("private")
			x.purge("private")
			x.ignoreFailures(10)
			x.wantMarkers(catalog.DutyPurge, 0)
		},
		"deadlines: an invalid marker": func(x *damagedTier) {
			x.Must(x.DB.Arm(x.Ctx(), catalog.DutyDeadBytes, x.pack("a", "private")+" invalid", "", 0))
			x.purge("private")
			x.ignoreFailures(8)
			x.wantMarkers(catalog.DutyPurge, 0)
		},
		"reap-check: an invalid marker": func(x *damagedTier) {
			pack := x.pack("private")
			x.purge("private")
			for range 4 {
				x.Must(x.DB.Arm(x.Ctx(), catalog.DutyReapCheck, "invalid", segment.ClassStandard, 0))
				x.ignoreFailures(1)
			}
			x.wantStored(pack, false)
		},
		"sweep: an unreadable orphan": func(x *damagedTier) {
			x.unreadable = []string{x.put(segment.PackKey(x.Chain, 1, 1, 0), "junk")}
			other := x.put(segment.PackKey(x.Chain, 2, 2, 0), "junk")
			x.Clock.Advance(2 * audittest.OrphanGrace)
			x.ignoreFailures(4)
			x.wantStored(x.unreadable[0], true)
			x.wantStored(other, false)
		},
		"erasing names: a corrupt trim record": func(x *damagedTier) {
			corrupt := x.put(segment.TrimKey(x.Chain, 1), "junk")
			x.slot("private")
			x.purge("private")
			if err := x.run(8); err == nil || !strings.Contains(err.Error(), corrupt) {
				x.T.Errorf("the auditor reports %v", err)
			}
			if left := x.Keys(segment.KeyTrim); !slices.Equal(left, []string{corrupt}) {
				x.T.Errorf("the trim records are %v", left)
			}
		},
		"mirror keys: an undeletable key": func(x *damagedTier) {
			table := x.EnableMirror()
			x.undeletable = []string{mirror.KeyObject(x.MirrorKey().ID)}
			x.MirrorKey()
			x.Clock.Advance(24 * time.Hour)
			x.ignoreFailures(4)
			if status, err := table.Status(x.Ctx()); err != nil || len(status.Keys) != 1 {
				x.T.Errorf("purges would wait for the keys %+v: %v", status.Keys, err)
			}
		},
		"expiry: an unreadable topic": func(x *damagedTier) {
			x.Must(streamops.New(x.DB, x.Classes, nil).ChangeRule(x.Ctx(), streamops.RuleChange{Prefix: "kafka/", Age: time.Minute}))
			x.setState(topic.PrefixKey, "kafka/")
			x.setState(topic.TopicKeys+"bad", "{")
			x.slot("kafka/bad/0", "kafka/good/0")
			if err := x.run(2); !errors.Is(err, catalog.ErrCorrupt) {
				x.T.Errorf("the auditor reports %v", err)
			}
			if bad, good := x.rows("kafka/bad/0"), x.rows("kafka/good/0"); bad != 1 || good != 0 {
				x.T.Errorf("the unreadable topic has %d rows, and the other %d", bad, good)
			}
			x.setState(topic.TopicKeys+"bad", "{}")
			x.Must(x.run(1))
			if n := x.rows("kafka/bad/0"); n != 0 {
				x.T.Errorf("the repaired topic has %d rows", n)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newDamagedTier(newTier(t)))
		})
	}
}
