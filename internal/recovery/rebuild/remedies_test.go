package rebuild_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// objectsOfASecondShard returns another deployment's slots, packs and stream objects of shard 1 in epoch 2.
func objectsOfASecondShard(t *testing.T) map[string][]byte {
	objects := map[string][]byte{}
	onSite(t, func(s *site) {
		s.reshard(2)
		s.slot("a", "b", "c", "d", "big1", "big2", "big3", "big4")
		s.compact()
		for _, key := range s.keys("") {
			k := must(segment.ParseKey(key))
			shared := (k.Kind == segment.KeySlot || k.Kind == segment.KeyPack) && k.Chain.Shard == 1
			if shared || k.Kind == segment.KeyStream && segment.ShardOf(k.Stream, 2) == 1 {
				objects[key] = s.get(key)
			}
		}
	})
	return objects
}

func TestRemedyForObjectsOfAnUnknownShard(t *testing.T) {
	t.Parallel()
	foreign := objectsOfASecondShard(t)
	onSite(t, func(s *site) {
		s.ok((&node.Reshard{Node: &s.Node}).Run(s.ctx, node.Change{Epoch: func(t catalog.Topology) (catalog.Topology, error) {
			t.Settle = false // epoch 2 also has one shard
			return t, nil
		}}))
		s.slot("a", "big1")
		s.stop()
		for key, body := range foreign {
			s.put(key, body)
		}
		_, err := rebuild.Run(s.ctx, options(s.Classes, memory.New(memory.Options{})))
		if !errors.Is(err, segment.ErrCorrupt) || len(foreign) < 3 {
			s.Fatalf("with %d foreign objects: %v", len(foreign), err)
		}
		for _, key := range s.keys("") {
			named := strings.Contains(err.Error(), key)
			if named != (foreign[key] != nil) {
				s.Errorf("%s is named: %v, in: %v", key, named, err)
			}
			if named {
				s.delete(key)
			}
		}
		s.recovers()
	})
}

func TestRemedyForRowsThatSalvageIsUnsureOf(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.slot("other")
		s.appendAt(localtier.Producer{}, localtier.AckLocal, 1, 2, 3, 4)
		salvage := s.failOver()
		s.slot("other", "s", "other")
		s.slot("s")
		s.trim("s", 1)
		s.slot("other")
		s.stop()
		s.delete(segment.SlotKey(firstChain, 2), segment.SlotKey(firstChain, 3))
		s.rebuild()
		if got := salvage(); len(got.Uncertain) != 1 {
			s.Fatalf("%+v", got)
		}
		got := s.salvageWith(localtier.SalvageOptions{IncludeDeleted: true})
		s.stop()
		live := s.want["s"][0]
		rows, err := s.read("s", live.Pos)
		if err != nil || got.Rows != 4 || len(rows) != 5 || rows[0] != live {
			s.Errorf("after %+v, the stream has %v, want its live row and four salvaged ones: %v", got, rows, err)
		}
	})
}
