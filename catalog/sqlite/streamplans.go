package sqlite

import (
	"context"
	"maps"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/serial"
)

// maxStreamPlans bounds streamPlans to about 2 MiB.
const maxStreamPlans = 8192

// streamPlans has the plans without refs that were read since the last commit of any process. It
// spares a read four statements. SQLite reports a commit to each connection separately, and each
// connection empties the cache before it uses it again.
type streamPlans struct {
	mu       sync.Mutex
	byStream map[string]catalog.Plan
	emptied  uint64 // how often
}

func (s *streamPlans) empty() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byStream = nil
	s.emptied++
}

func (s *streamPlans) get(stream string) (p catalog.Plan, found bool, emptied uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, found = s.byStream[stream]
	p.Cuts = maps.Clone(p.Cuts)
	return p, found, s.emptied
}

// put drops a plan if a commit was noticed since get returned emptied, because it may be older.
func (s *streamPlans) put(p catalog.Plan, emptied uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if emptied != s.emptied || len(s.byStream) == maxStreamPlans {
		return
	}
	if s.byStream == nil {
		s.byStream = map[string]catalog.Plan{}
	}
	p.Cuts = maps.Clone(p.Cuts)
	s.byStream[p.Stream.Name] = p
}

// planStreamOnly serves a request with StreamOnly.
func (d *DB) planStreamOnly(ctx context.Context, r catalog.PlanRequest) (p catalog.Plan, _ error) {
	err := d.withReader(ctx, "Plan", func(c *conn) error {
		if c.noticeCommit(ctx) {
			d.streamPlans.empty()
		}
		cached, found, emptied := d.streamPlans.get(r.Stream)
		if found {
			p = cached
			return d.inSession(ctx, "Plan", func(*tx) error { return ctx.Err() })(nil)
		}
		err := d.readOn(ctx, c, "Plan", func(t *tx) (err error) {
			p, err = serial.Plan(t.uninterrupted(), r)
			return err
		})
		if err == nil {
			d.streamPlans.put(p, emptied)
		}
		return err
	})
	return p, err
}

// noticeCommit reports whether there may have been a commit since the connection's last call.
func (c *conn) noticeCommit(ctx context.Context) bool {
	if c.inSnapshot { // it would see no commit
		return true
	}
	var version int64
	t := &tx{ctx: context.WithoutCancel(ctx), c: c}
	if found, _ := t.one("PRAGMA data_version", nil, &version); !found { // the read that follows reports an error
		return true
	}
	unchanged := c.dataVersion != nil && *c.dataVersion == version
	c.dataVersion = &version
	return !unchanged
}
