package rebuild_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

func TestMain(m *testing.M) {
	segment.KeepCoders(32)
	m.Run()
}

// must is for setup that cannot fail.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var firstChain = segment.Chain{Epoch: 1}

type row struct {
	segment.Pos
	text string
}

// site is a deployment with real writers and auditors, in memory and on virtual time.
type site struct {
	*testing.T
	node.Node
	ctx    context.Context
	store  *objstore.Store
	disk   *powercut.FS
	writer *localtier.Writer
	want   map[string][]row

	offsets map[string]int64 // see recordSlot
}

func newStore(d objstore.Driver) *objstore.Store { return must(objstore.New(d, objstore.Config{})) }

func newBucket() *objstore.Store {
	return newStore(memstore.New(memstore.Options{Shuffle: 7, PageSize: 5}))
}

func onSite(t *testing.T, test func(*site), replicas ...*objstore.Store) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, ctx: t.Context(), store: newBucket(), disk: powercut.New(), want: map[string][]row{}, offsets: map[string]int64{}}
		s.Dir, s.Classes = "/data", objstore.Classes{"standard": append(objstore.Set{s.store}, replicas...)}
		s.use(memory.New(memory.Options{}))
		must(check.Ensure(s.ctx, s.Catalog, s.Classes))
		must(s.Bootstrap(s.ctx, 1))
		defer s.abandon()
		test(s)
	})
}

func (s *site) use(cat catalog.Catalog) {
	s.Direct, s.Catalog = cat, journal.New(cat, s.Classes).Catalog()
}

func (s *site) ok(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) open() *localtier.Writer {
	if s.writer == nil {
		epochs := must(s.Catalog.Topologies(s.ctx))
		o := s.WriterOptions(epochs[len(epochs)-1])
		o.Config.WAL.FS, o.Config.MinFreeDisk = s.disk, -1
		s.writer = must(localtier.Open(s.ctx, o))
	}
	return s.writer
}

func (s *site) stop() {
	if s.writer != nil {
		s.ok(s.writer.Close(s.ctx))
		s.writer = nil
	}
}

// abandon stops a writer that may be unable to publish.
func (s *site) abandon() {
	if s.writer != nil {
		ctx, cancel := context.WithTimeout(s.ctx, time.Second)
		defer cancel()
		s.Log("writer closed:", s.writer.Close(ctx))
		s.writer = nil
	}
}

// slot publishes one slot with a row for each name. A name that starts with "big" gets stream objects.
func (s *site) slot(names ...string) (last segment.Token) {
	for _, name := range names {
		text := uuid.NewString()
		if strings.HasPrefix(name, "big") {
			text = strings.Repeat(text, 60)
		}
		res := must(s.open().Append(s.ctx, name, []segment.Row{{Payload: []byte(text)}}, localtier.AckLocal))
		last = segment.Token{Epoch: res.Epoch, Term: res.Term, Seq: res.Last}
		s.want[name] = append(s.want[name], row{last.Pos(), text})
	}
	s.ok(s.open().Flush(s.ctx))
	return last
}

// trim deletes a stream's first n rows.
func (s *site) trim(name string, n int) {
	must(s.Catalog.TrimStream(s.ctx, name, s.want[name][n-1].Next()))
	s.want[name] = s.want[name][n:]
}

func (s *site) remove(name string) {
	must(s.Catalog.DeleteStream(s.ctx, name))
	delete(s.want, name)
}

func (s *site) audit(linger time.Duration) {
	s.Helper()
	s.stop()
	a := must(s.NewAuditor(node.AuditorConfig{
		Duties: auditor.Config{GCLeast: 1, Concurrency: 1, ConsumerHoldMax: 1},
		Settle: settle.Config{SettleAge: -1, StreamObjectMin: 2000, TailTarget: 1},
	}))
	_, err := a.Once(s.ctx, auditor.OnceOptions{Linger: linger})
	s.ok(err)
}

// compact leaves the slots in place; drain also deletes whatever is obsolete.
func (s *site) compact() { s.audit(0) }
func (s *site) drain()   { s.audit(90 * time.Minute) }

func (s *site) reshard(shards uint32) {
	s.stop()
	s.ok((&node.Reshard{Node: &s.Node}).Run(s.ctx, node.Change{Epoch: func(t catalog.Topology) (catalog.Topology, error) {
		t.Shards = shards
		return t, nil
	}}))
}

func options(classes objstore.Classes, into catalog.Catalog) rebuild.Options {
	return rebuild.Options{Classes: classes, Now: time.Now, NewID: uuid.New, Create: func(context.Context) (catalog.Catalog, error) { return into, nil }}
}

func (s *site) rebuild(changes ...func(*rebuild.Options)) *rebuild.Report {
	s.Helper()
	cat := memory.New(memory.Options{})
	o := options(s.Classes, cat)
	for _, change := range changes {
		change(&o)
	}
	report, err := rebuild.Run(s.ctx, o)
	s.ok(err)
	if !o.DryRun {
		s.use(cat)
		s.ok(check.Verify(s.ctx, cat, s.Classes))
	}
	return report
}

// recovers rebuilds and expects nothing to be missing.
func (s *site) recovers() *rebuild.Report {
	s.Helper()
	s.stop()
	report := s.rebuild()
	if report.Incomplete() {
		s.Fatalf("missing: %+v", report.Missing)
	}
	s.checkRows()
	return report
}

func (s *site) reader() *coldload.Reader {
	return must(coldload.New(s.Catalog, s.Classes, coldload.Config{}))
}

func (s *site) read(name string, from segment.Pos) (rows []row, err error) {
	for r, err := range s.reader().Rows(s.ctx, name, from, segment.Pos{}) {
		if err != nil {
			return rows, err
		}
		rows = append(rows, row{segment.Pos{Epoch: r.Epoch, Seq: r.Seq}, string(r.Payload)})
	}
	return rows, nil
}

func (s *site) checkStream(name string) {
	s.Helper()
	if got, err := s.read(name, segment.Pos{}); err != nil || !slices.Equal(got, s.want[name]) {
		s.Fatalf("stream %s has %v (%v), want %v", name, got, err, s.want[name])
	}
}

// checkRows reads every stream and every shard, and runs fsck.
func (s *site) checkRows() {
	s.Helper()
	rows := 0
	for name := range s.want {
		s.checkStream(name)
		rows += len(s.want[name])
	}
	for _, c := range must(s.Catalog.Chains(s.ctx)) {
		for _, err := range s.reader().Scan(s.ctx, c.Chain, 0) {
			s.ok(err)
			rows--
		}
	}
	if r := must(check.Fsck(s.ctx, s.Catalog, s.Classes, check.Config{Deep: true})); rows != 0 || len(r.Damage) > 0 {
		s.Fatalf("the shards lack %d rows; damage: %+v", rows, r.Damage)
	}
}

// converges checks that the auditor deletes all that is obsolete and nothing else.
func (s *site) converges() {
	s.Helper()
	s.drain()
	s.checkRows()
	if r := must(check.Fsck(s.ctx, s.Catalog, s.Classes, check.Config{})); len(r.Garbage)+len(r.Rotten) > 0 {
		s.Fatalf("garbage %+v, rotten %+v", r.Garbage, r.Rotten)
	}
}

func (s *site) keys(prefix string) (keys []string) {
	for info, err := range s.store.ListSorted(s.ctx, prefix) {
		s.ok(err)
		keys = append(keys, info.Key)
	}
	return keys
}

func (s *site) get(key string) []byte {
	body, _, err := s.store.ReadAll(s.ctx, key, 1<<24)
	s.ok(err)
	return body
}

func (s *site) delete(keys ...string) { must(s.store.Delete(s.ctx, keys)) }

func (s *site) put(key string, body []byte) {
	s.delete(key)
	must(s.store.PutOnce(s.ctx, key, body, nil))
}

// dropJournal leaves the bucket as the first release would have written it.
func (s *site) dropJournal() {
	s.delete(append(s.keys(segment.JournalPrefix), segment.WitnessKey())...)
}

func (s *site) quarantined() (rows uint64) {
	s.open()
	synctest.Wait()
	for _, q := range must(localtier.ListQuarantineOn(s.ctx, s.disk, s.Dir+"/writer")) {
		if !q.Judged {
			s.Errorf("%s was not compared with the log", q.Dir)
		}
		rows += q.Rows
	}
	return rows
}

func (s *site) expectMissing(r *rebuild.Report, want ...string) {
	s.Helper()
	var got []string
	for _, m := range r.Missing {
		got = append(got, fmt.Sprintf("%s:%d-%d", m.Stream, m.First, m.Last))
	}
	if !slices.Equal(got, want) || r.Verified {
		s.Fatalf("missing %v, want %v: %+v", got, want, r)
	}
}
