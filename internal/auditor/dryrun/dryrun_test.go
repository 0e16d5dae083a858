package dryrun_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/auditor/dryrun"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// site is a deployment whose dry runs have a read-only connection to the catalog.
type site struct {
	*audittest.Tier
	readOnly catalog.Catalog
	cfg      node.AuditorConfig
}

type opener func(clock func() time.Time, readOnly bool) (catalog.Catalog, error)

func onSQLite(t *testing.T) opener {
	path := t.TempDir() + "/catalog.db"
	return func(clock func() time.Time, readOnly bool) (catalog.Catalog, error) {
		return sqlite.Open(t.Context(), sqlite.Options{Path: path, Clock: clock, Create: !readOnly, ReadOnly: readOnly})
	}
}

func onPostgres(t *testing.T) opener {
	dsn := pgserver.Start(t, pgserver.Options{NoSync: true}).NewDatabase(t)
	return func(clock func() time.Time, readOnly bool) (catalog.Catalog, error) {
		return postgres.Open(t.Context(), postgres.Options{DSN: fmt.Sprint(dsn, "&default_transaction_read_only=", readOnly), Clock: clock, ReadOnly: readOnly})
	}
}

func newSite(t *testing.T, open opener) *site {
	x := &site{Tier: audittest.NewOn(t, memstore.Options{}, func(_ testing.TB, clock func() time.Time) (catalog.Catalog, error) {
		return open(clock, false)
	})}
	var err error
	x.readOnly, err = open(x.Clock.Now, true)
	x.Must(err)
	t.Cleanup(func() { x.Must(x.readOnly.Close()) })
	x.Policies()
	x.cfg = node.AuditorConfig{Once: true, Settle: x.Settling, Duties: auditor.Config{Concurrency: 1, GCLeast: 1}}
	x.Must(streamops.New(x.DB, x.Classes, nil).ChangeRule(x.Ctx(), streamops.RuleChange{Prefix: "short", Age: 30 * time.Minute}))
	return x
}

func (x *site) node(cat catalog.Catalog) *node.Node {
	return &node.Node{Catalog: cat, Direct: cat, Classes: x.Classes, Now: x.Clock.Now}
}

func (x *site) audit(ctx context.Context, n *node.Node) (auditor.Summary, error) {
	a, err := n.NewAuditor(x.cfg)
	x.Must(err)
	return a.Once(ctx, auditor.OnceOptions{InOrder: true})
}

func (x *site) realRun() auditor.Summary {
	did, err := x.audit(x.Ctx(), x.node(x.DB))
	x.Must(err)
	return did
}

func (x *site) dryRun(audit dryrun.Audit) *dryrun.Result {
	result, err := dryrun.Run(x.Ctx(), x.node(x.readOnly), audit)
	x.Must(err)
	return result
}

var streams = []string{"short/a", "short/ü", "b", "c"}

// readable counts the rows that a reader gets.
func (x *site) readable() map[string]int64 {
	reader, err := coldload.New(x.DB, x.Classes, coldload.Config{})
	x.Must(err)
	rows := map[string]int64{}
	for _, name := range streams {
		for _, err := range reader.Rows(x.Ctx(), name, segment.Pos{}, segment.Pos{}) {
			if errors.Is(err, coldload.ErrDeleted) || errors.Is(err, catalog.ErrNotFound) {
				break
			}
			x.Must(err)
			rows[name]++
		}
	}
	return rows
}

// compare checks a plan against what the real run then does to readers and to the bucket.
func (x *site) compare() *dryrun.Result {
	objects, rows := x.Mem.Dump(), x.readable()
	planned := x.dryRun(x.audit)
	if !reflect.DeepEqual(objects, x.Mem.Dump()) {
		x.T.Fatal("the dry run changed the bucket")
	}
	did := x.realRun()

	for _, s := range planned.Plan.Streams {
		rows[s.Stream] -= s.Rows
	}
	maps.DeleteFunc(rows, func(_ string, n int64) bool { return n == 0 })
	if left := x.readable(); !maps.Equal(rows, left) {
		x.T.Errorf("the plan leaves the rows %v, and the run left %v", rows, left)
	}

	wantDeleted, deleted, after := map[string]int64{}, map[string]int64{}, x.Mem.Dump()
	for _, o := range planned.Plan.Deleted {
		if _, existed := objects[o.Key]; existed || !strings.HasPrefix(o.Key, segment.MetaPrefix) {
			wantDeleted[o.Key] = o.Bytes
		}
	}
	for key, body := range objects {
		if _, kept := after[key]; !kept {
			deleted[key] = int64(len(body))
		}
	}
	if !maps.Equal(wantDeleted, deleted) {
		x.T.Errorf("the plan deletes %v, and the run deleted %v", wantDeleted, deleted)
	}

	for _, name := range auditor.DutyNames() {
		want, got := planned.Duties[name], did.Duties[name]
		if want.Rows != got.Rows || want.Bytes != got.Bytes || !maps.Equal(want.Outcomes, got.Outcomes) {
			x.T.Errorf("%s: planned %+v, did %+v", name, want, got)
		}
	}
	return planned
}

func randomWrites(rng *rand.Rand) (writes []audittest.Write) {
	for range 3 + rng.IntN(5) {
		writes = append(writes, audittest.Write{Stream: streams[rng.IntN(len(streams))], Rows: 1 + rng.IntN(6), Size: 8 << rng.IntN(9)})
	}
	return writes
}

// compareHistory compares each run of a random history, and adds up the outcomes.
func (x *site) compareHistory(seed uint64, seen map[string]int) {
	const stepsWithOwner, steps = 4, 8
	rng := rand.New(rand.NewPCG(seed, 0))
	pause := func(minutes int) { x.Clock.Advance(time.Duration(1+rng.IntN(minutes)) * time.Minute) }
	x.Policy(catalog.Retention{Mode: catalog.RetentionInterest, Age: 2 * time.Hour})
	for step := range steps {
		if step < stepsWithOwner {
			for range 1 + rng.IntN(3) {
				x.Slot(randomWrites(rng)...)
				pause(15)
			}
		}
		if step == stepsWithOwner {
			x.Release()
		}
		if s, err := x.DB.Stream(x.Ctx(), streams[rng.IntN(len(streams))]); err == nil {
			_, err = x.DB.TrimStream(x.Ctx(), s.Name, segment.Pos{Epoch: 1, Seq: 1 + segment.Seq(rng.Uint64N(uint64(s.Last.Seq)))})
			x.Must(err)
		}
		pause(10 * (step + 1))
		for name, job := range x.compare().Duties {
			for outcome, n := range job.Outcomes {
				seen[name+": "+outcome] += n
			}
		}
	}
}

func TestPlanMatchesTheRealRun(t *testing.T) {
	effort.Long(t)
	seeds := uint64(4)
	if !effort.Exhaustive() {
		seeds = 1
	}
	seen := map[string]int{}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { newSite(t, onSQLite(t)).compareHistory(seed, seen) })
	}
	if !effort.Exhaustive() {
		return
	}
	for _, outcome := range []string{
		"settle: outputs", "pack-merge: rewritten", "tail-fill: rewritten", "gc: rewritten", "teardown: refs retired",
		"reclaim: streams trimmed", "reclaim: watermarks raised", "trim-check: slots deleted", "reap-check: reaped",
	} {
		if seen[outcome] == 0 {
			t.Errorf("no history has %q", outcome)
		}
	}
}

func TestPlanMatchesTheRealRunOnPostgres(t *testing.T) {
	x := newSite(t, onPostgres(t))
	x.EnableMirror()
	x.MirrorKey()
	seen := map[string]int{}
	x.compareHistory(100, seen)
	if seen["orphan: mirror keys deleted"] != 1 {
		t.Errorf("outcomes: %v", seen)
	}
}

func TestPlanIncludesTheLastSlotOfADeadWriter(t *testing.T) {
	x := newSite(t, onSQLite(t))
	x.cfg.Duties.Concurrency = len(auditor.DutyNames()) // the jobs must keep their order anyway
	x.PublishOnly(audittest.Write{Stream: "short/a", Rows: 7})
	x.Release()
	x.Clock.Advance(time.Hour)
	if plan := x.dryRun(x.audit).Plan; plan.Compacted.Rows != 7 || plan.Expired.Rows != 7 {
		t.Errorf("%+v", plan)
	}
	x.realRun()
}

func TestPlanIncludesIdleStreamsThatAnOwnerWouldDelete(t *testing.T) {
	x := newSite(t, onSQLite(t))
	x.Must(formatlevel.ForceUpgrade(x.Ctx(), x.DB))
	x.Must(streamops.New(x.DB, x.Classes, nil).ChangeRule(x.Ctx(), streamops.RuleChange{Prefix: "b", Age: 30 * time.Minute, Idle: true}))
	x.Slot(audittest.Write{Stream: "b", Rows: 7})
	x.Clock.Advance(time.Hour)
	if plan := x.dryRun(x.audit).Plan; plan.Expired.Rows != 7 || x.readable()["b"] != 7 {
		t.Errorf("%+v", plan)
	}
}

func TestPlanIgnoresWhatOthersDoMeanwhile(t *testing.T) {
	x := newSite(t, onSQLite(t))
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	write := func() {
		x.Slot(audittest.Write{Stream: "short/a", Rows: 5}, audittest.Write{Stream: "b", Rows: 9, Size: 1024})
	}
	write()
	x.realRun()
	write()
	x.Clock.Advance(time.Hour)
	alone := x.dryRun(x.audit).Plan
	beside := x.dryRun(func(ctx context.Context, n *node.Node) (auditor.Summary, error) {
		for range 3 {
			x.Clock.Advance(time.Second)
			write()
			x.realRun()
		}
		return x.audit(ctx, n)
	}).Plan
	if alone.Expired.Rows != 10 || !reflect.DeepEqual(alone, beside) {
		t.Errorf("alone %+v, beside a writer and an auditor %+v", alone, beside)
	}
	if left, err := os.ReadDir(temp); len(left) > 0 || err != nil {
		t.Errorf("temporary files: %v, %v", left, err)
	}
}

func TestDryRunDeletesTheCatalogOfAKilledOne(t *testing.T) {
	x, temp := newSite(t, onSQLite(t)), t.TempDir()
	t.Setenv("TMPDIR", temp)
	x.dryRun(func(ctx context.Context, n *node.Node) (auditor.Summary, error) {
		own, err := os.ReadDir(temp)
		x.Must(err)
		dir := temp + "/" + own[0].Name()
		x.Must(os.CopyFS(dir+"-killed", os.DirFS(dir)))
		return x.audit(ctx, n)
	})
	x.dryRun(x.audit)
	if left, err := os.ReadDir(temp); len(left) > 0 || err != nil {
		t.Errorf("temporary files: %v, %v", left, err)
	}
}

func TestNoPlanIfTheAuditorDoesNotStart(t *testing.T) {
	x, refused := newSite(t, onSQLite(t)), errors.New("refused")
	result, err := dryrun.Run(x.Ctx(), x.node(x.readOnly), func(context.Context, *node.Node) (auditor.Summary, error) {
		return auditor.Summary{}, refused
	})
	if result != nil || !errors.Is(err, refused) {
		t.Errorf("got %v, %v", result, err)
	}
}
