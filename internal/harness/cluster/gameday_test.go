//go:build unix

package cluster

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

var (
	eventList   = flag.String("events", "", "the game day's events, separated by commas; all if empty")
	setupList   = flag.String("setups", "", "the game day's setups, each mirrored, plain, kafka, direct or entry; the first three if empty")
	outageScale = flag.Float64("scale", 1, "factor for the game day's long outages and waits")
	tickLength  = flag.Duration("tick", time.Second, "time between two of the game day's records in a partition")
	gameDir     = flag.String("dir", "", "where the game day keeps a directory of data and logs for each setup; temporary if empty")
)

// BenchmarkGameDay prints a table for each setup. A missed time is only marked; any finding fails it.
func BenchmarkGameDay(b *testing.B) {
	var setups []setup
	for name := range strings.SplitSeq(cmp.Or(*setupList, "mirrored,plain,kafka"), ",") {
		if !slices.Contains([]setup{setupMirrored, setupPlain, setupKafka, setupDirect, setupEntry}, setup(name)) {
			b.Fatalf("unknown setup %q; choose from mirrored, plain, kafka, direct and entry", name)
		}
		setups = append(setups, setup(name))
	}
	rounds := map[setup][]*outcome{}
	for _, s := range setups {
		runGameDay(b, &gameDay{setup: s}, io.Discard, func(g *gameDay, events []gameEvent) { rounds[s] = g.benchmark(os.Stdout, events) })
	}
	if rounds[setupDirect] != nil && rounds[setupEntry] != nil {
		compareEntry(os.Stdout, rounds[setupDirect], rounds[setupEntry])
	}
}

// soakGameDay overlaps the game day's events on the default configuration.
func soakGameDay(t *testing.T) {
	runGameDay(t, &gameDay{setup: setupMirrored, soaking: true}, os.Stdout, func(g *gameDay, events []gameEvent) {
		g.event("seed %d", g.seed)
		g.soak(*duration, events)
		if g.count("event: crash") > 1 && g.count(allFailovers) == 0 {
			g.complain("writers crashed, but no failover was recognised in the logs")
		}
	})
}

func runGameDay(tb testing.TB, g *gameDay, progress io.Writer, script func(*gameDay, []gameEvent)) {
	pgserver.Require(tb)
	on := g.setup
	must := func(err error) {
		if tb.Helper(); err != nil {
			tb.Fatal(err)
		}
	}
	events, err := selectEvents(*eventList)
	must(err)
	if events = slices.DeleteFunc(events, func(e gameEvent) bool { return !on.supports(e) }); len(events) == 0 {
		fmt.Printf("\nSetup `%s` has none of these events.\n", on)
		return
	}
	must(buildOnce())
	dir, err := newGameDir(on)
	must(err)
	timeline, err := os.Create(filepath.Join(dir, "timeline.txt"))
	must(err)
	progress = io.MultiWriter(timeline, progress)
	fmt.Printf("\nSetup `%s`, with its timeline and logs in %s\n\n", on, dir)
	s := on.scenario()
	s.Binary, s.seed = *binary, cmp.Or(*seed, rand.Uint64())
	report, err := s.run(tb.Context(), dir, func(r *run) {
		r.progress = progress
		g.run, g.scale, g.tick = r, *outageScale, *tickLength
		g.open()
		script(g, events)
		if r.count(recordsReread) == 0 {
			r.complain("no record was compared with what is stored")
		}
	})
	fmt.Fprint(progress, report)
	if err := errors.Join(err, timeline.Close()); err != nil {
		tb.Errorf("%s: %v", on, err)
	}
}

func newGameDir(on setup) (string, error) {
	if *gameDir == "" {
		return os.MkdirTemp("", "strandline-gameday-")
	}
	dir, err := filepath.Abs(filepath.Join(*gameDir, string(on)))
	if err := cmp.Or(err, os.MkdirAll(*gameDir, 0o755), os.Mkdir(dir, 0o755)); err != nil {
		return "", fmt.Errorf("%w; choose another -dir", err)
	}
	return dir, nil
}

func TestGameLedger(t *testing.T) {
	type sightings [][2]int // tick and offset
	whole, withoutSecond := sightings{{1, 0}, {2, 1}, {3, 2}}, sightings{{1, 0}, {3, 1}}
	gapped := sightings{{1, 0}, {2, 1}, {3, 2 + topic.LossGap}}
	for name, c := range map[string]struct {
		acked, read, output, stored sightings
		aborted                     bool
		gaps                        int
		want                        string
	}{
		"whole":            {},
		"failed send":      {acked: withoutSecond, read: withoutSecond, output: withoutSecond},
		"redelivery":       {read: slices.Concat(whole, whole)},
		"lost":             {read: withoutSecond, want: "loss"},
		"not copied":       {output: withoutSecond, want: "loss"},
		"lost later":       {stored: whole[1:], want: "loss"},
		"copied twice":     {output: sightings{{1, 0}, {1, 1}}, want: "duplicate"},
		"moved":            {acked: sightings{{1, 5}}, want: "moved"},
		"moved later":      {stored: withoutSecond, want: "moved"},
		"jump":             {read: sightings{{1, 0}, {2, 2}}, want: "jump"},
		"jump in the copy": {output: sightings{{1, 1 << 30}}, want: "jump"},
		"gap":              {read: sightings{{1, 0}, {2, 1 + topic.LossGap}}, want: "jump"},
		"allowed gap":      {acked: gapped, read: gapped, output: gapped, gaps: 1},
		"two gaps":         {read: sightings{{1, topic.LossGap}, {2, 1 + 2*topic.LossGap}}, gaps: 1, want: "jump"},
		"more than a gap":  {read: sightings{{1, 0}, {2, 2 + topic.LossGap}}, gaps: 1, want: "jump"},
		"lost in a gap":    {acked: gapped, read: sightings{{1, 0}, gapped[2]}, output: gapped, gaps: 1, want: "jump"},
		"reordered":        {read: sightings{{2, 0}, {1, 1}}, want: "order"},
		"aborted":          {aborted: true, want: "aborted"},
	} {
		var first string
		l := gameLedger{complain: func(format string, _ ...any) { first = cmp.Or(first, format) }}
		l.allowGaps(c.gaps)
		observed := func(choices ...sightings) (out []observation) {
			for _, s := range choices[slices.IndexFunc(choices, func(s sightings) bool { return s != nil })] {
				out = append(out, observation{Number: s[0], Offset: int64(s[1]), Text: "t"})
			}
			return out
		}
		for s, seen := range []sightings{c.acked, c.read, c.output} {
			for _, o := range observed(seen, whole) {
				l.enter(stage(s), o)
			}
		}
		l.judge(map[string]bool{"t": c.aborted})
		for _, o := range observed(c.stored, c.read, whole) {
			l.enterReread(consumed, o)
			l.enterReread(copied, o)
		}
		l.judgeReread(1)
		if kind, _, _ := strings.Cut(first, ":"); kind != c.want {
			t.Errorf("%s: the first finding is %q, want %q", name, first, c.want)
		}
	}
}

func TestGameOutagesCountOnce(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	p := periods{windows: []window{{at(0), at(20)}, {at(12), at(15)}, {at(18), at(30)}, {from: at(45)}}}
	if got := p.cover(window{at(10), at(50)}); got != 25*time.Second {
		t.Errorf("the outages cover %v, want 25s", got)
	}
}

func TestGameTrend(t *testing.T) {
	r := resource{percent: 25, noise: 10}
	if !r.level(trend([]int64{100, 90, 110, 105, 900, 100})) {
		t.Error("a spike counts as a leak")
	}
	if r.level(trend([]int64{100, 115, 130, 145, 160, 175})) {
		t.Error("steady growth counts as level")
	}
}

func TestGameRoundsShareNoServer(t *testing.T) {
	d := dealer{rng: rand.New(rand.NewPCG(1, 0)), events: gameEvents(), brokers: []*host{{name: "a", spared: true}, {name: "b"}, {name: "c"}}}
	played := map[string]bool{}
	for range 300 {
		var used []string
		for _, p := range d.deal() {
			played[p.name] = true
			if p.has(endsVictim) && p.victim.spared {
				t.Fatalf("%s ends the spared writer", p.name)
			}
			if p.has(hitsOne) {
				used = append(used, p.victim.name)
			}
			if p.has(endsAll) {
				used = append(used, "b", "c")
			}
			if p.has(usesDatabase) {
				used = append(used, "database")
			}
		}
		slices.Sort(used)
		shared := len(slices.Compact(slices.Clone(used))) < len(used)
		if shared || strings.HasPrefix(strings.Join(used, ""), "abc") {
			t.Fatalf("a round uses %v", used)
		}
	}
	if len(played) != len(d.events) {
		t.Errorf("%d of %d events were played", len(played), len(d.events))
	}
}

func TestGameForeseesMoves(t *testing.T) {
	even, uneven := assign.Weights{6, 6, 6, 6, 6, 6}, assign.Weights{10, 10, 6, 6, 2, 2}
	for name, c := range map[string]struct {
		owners  string
		weights assign.Weights
		moves   bool
	}{
		"balanced":          {"aabbcc", even, false},
		"a writer returns":  {"aaabbb", even, true},
		"a dead owner":      {"aabbcd", even, true},
		"a later exchange":  {"aabbcc", uneven, true},
		"after an exchange": {"acbbca", uneven, false},
	} {
		v := &assign.View{Weights: c.weights}
		for _, id := range []string{"a", "b", "c"} {
			v.Members = append(v.Members, assign.Member{ID: id, Address: id, Weights: c.weights.Digest()})
		}
		v.Members[0].Probation, v.Members[2].Lagging = []string{"c"}, true // both end by themselves
		for n, owner := range c.owners {
			s := assign.Shard{Claim: assign.Claim{Member: string(owner), Term: 1}}
			s.Row.Shard, s.Row.Term = segment.Shard(n), 1
			v.Shards = append(v.Shards, s)
		}
		if err := checkNoMovePlanned(v); (err != nil) != c.moves {
			t.Errorf("%s: got %v, want a move: %t", name, err, c.moves)
		}
	}
}

func TestGameFsckAllowsOnlyPendingObjects(t *testing.T) {
	if got := fsckProblems(&check.Report{GarbageTotal: 2, PendingTotal: 2}); got != nil {
		t.Errorf("pending objects count as %q", got)
	}
	for _, r := range []check.Report{
		{GarbageTotal: 3, PendingTotal: 2}, {DamageTotal: 1}, {RottenTotal: 1}, {UnreadableTotal: 1}, {OwedTotal: 1}, {LostTotal: 1},
	} {
		if got := fsckProblems(&r); len(got) != 1 {
			t.Errorf("%+v has the problems %q, want one", r, got)
		}
	}
}

func TestASlowTakeoverIsJudgedByItsStart(t *testing.T) {
	began := time.UnixMilli(0x01a2d5b7971c)
	logged := began.Add(27 * time.Second)
	for owner, want := range map[string]time.Time{"01a2d5b7-971c-7d93-a5c4-a22f8e91a0b6": began, "": logged} {
		if got := takeoverStart(owner, logged); !got.Equal(want) {
			t.Errorf("the takeover by %q began at %v, want %v", owner, got, want)
		}
	}
}

func TestOnlyADeadOwnerJustifiesALateFailover(t *testing.T) {
	second := func(n int64) time.Time { return time.Unix(n, 0) }
	h := &host{kills: []time.Time{second(10)}}
	takeovers := []takeover{{chain: "resumed", to: h, at: second(20)}, {chain: "returned later", to: h, at: second(90)}}
	for chain, want := range map[string]bool{"abandoned": true, "resumed": false, "returned later": true} {
		if got := h.diedWithShard(chain, window{second(5), second(60)}, takeovers); got != want {
			t.Errorf("%s: got %t, want %t", chain, got, want)
		}
	}
	if h.diedWithShard("abandoned", window{second(30), second(60)}, nil) {
		t.Error("a kill in an earlier round justified a failover")
	}
}
