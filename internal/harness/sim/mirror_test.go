package sim

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

var (
	mirrorSeeds = flag.Uint64("mirrorseeds", 12, "how many seeds TestMirrorWithAutoWriters runs")
	mirrorFrom  = flag.Uint64("mirrorfrom", 1, "the first of them")
)

func runClean(t *testing.T, cfg Config) {
	t.Helper()
	if flag.Lookup("show").Value.String() == "true" {
		cfg.Trace = os.Stdout
	}
	synctest.Test(t, func(t *testing.T) {
		r := Run(cfg)
		if err := r.Err(); err != nil {
			t.Error(err)
		}
	})
}

// TestMirrorScenarios runs each scenario without a bug. TestPlants adds the bugs.
func TestMirrorScenarios(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for _, p := range mirrorPlants() {
		t.Run(strings.TrimPrefix(p.Name, "mirror: "), func(t *testing.T) {
			t.Parallel()
			runClean(t, p.Tuned(Default(1)))
		})
	}
}

// TestMirrorWithAutoWriters covers failovers, clients of brokers, and deletes.
// TestSim mirrors with fixed writers.
func TestMirrorWithAutoWriters(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	seeds := *mirrorSeeds
	for n := *mirrorFrom; n < *mirrorFrom+seeds; n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			with := []func(Config) Config{Config.WithAutoWriters, Config.WithBrokers, Config.WithDeletes}[n/4%3]
			runClean(t, with(Default(n)).WithMirror())
		})
	}
}

// A rebuild cannot publish mirrored rows that follow a destroyed slot which the previous catalog has
// not registered, and holds their key. The run ends clean only if the operator accepts that loss.
func TestOperatorReleasesKeysHeldAfterALostSlot(t *testing.T) {
	t.Parallel()
	cfg := Default(1)
	mirrorScript(func(s *script) {
		s.crash(s.twoMirroredSegments())
		s.bucketAway(0)
		s.backUp()
		taker := s.spawn("w2")
		s.dieBefore(taker, "store put "+segment.SlotKey(scriptChain, 3), func() error { return s.open(taker) })
		s.must(s.trim(s.spawn("op1"), 2))
		key := s.loseSlot(2, s.buckets...)
		s.check.lost[key] = s.check.objects[key]
		s.restore(true)
		s.recovery.started = true
		if s.must(s.spawn("op2").rebuild(nil)); s.check.broken() {
			return
		}
		s.adoptRebuilt()
		held, _, err := mirror.HeldKeys(context.Background(), s.cat)
		s.must(err)
		s.expect(len(held) == 1, ruleScript, "the rebuild holds %d keys, want 1", len(held))
	})(&cfg)
	runClean(t, cfg)
}

// A restore brings back pieces whose key was deleted after their rows were published.
func TestReadsOfRestoredPiecesWithoutTheirKey(t *testing.T) {
	t.Parallel()
	cfg := Default(1)
	mirrorScript(func(s *script) {
		owner := s.mirroringOwner()
		s.backUp()
		s.must(s.append(owner, localtier.AckShared))
		s.crash(owner)
		s.retireKeys()
		s.restore(true)
		s.expect(len(s.check.mirror.deletedKeys) == 1, ruleScript, "the restored pieces lack %d keys, want 1", len(s.check.mirror.deletedKeys))
		s.expect(!s.check.failedAtRestoredPiece("object is corrupt"), ruleScript, "the checker accepts other damage")

		p := s.spawn("r1")
		reader, err := p.newReader(3)
		s.must(err)
		mirrored := s.chainRow().NextSeq
		for _, err := range reader.Scan(p.ctx, scriptChain, mirrored) {
			s.expect(err != nil, ruleScript, "a row was read without its key")
			s.check.readEnd(p, scriptChain.String(), false, false, err)
		}
		server, err := p.server()
		s.must(err)
		from := segment.Pos{Epoch: scriptChain.Epoch, Seq: mirrored}
		stream := s.model.chain(scriptChain).rows[mirrored-1].stream
		p.followed(server, &following{stream: stream, next: from, from: from.String()}, 10, 5*time.Second)
		s.crash(p)

		s.recovery.started = true
		if s.must(s.spawn("op1").rebuild(nil)); !s.check.broken() {
			s.adoptRebuilt()
		}
	})(&cfg)
	runClean(t, cfg)
}
