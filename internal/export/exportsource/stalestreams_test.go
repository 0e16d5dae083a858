package exportsource

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

func (s *site) streamOps() *streamops.Manager {
	n := s.Node(nil)
	return streamops.New(n.Catalog, n.Reads, nil)
}

func (s *site) purge(prefix string) {
	sitetest.Must(s.streamOps().DeletePrefix(s.T.Context(), prefix, streamops.DeleteOptions{Purge: true}))(s.T)
}

// markUndelete does what an undelete does besides its appends.
func (s *site) markUndelete(stream string) {
	id := streamops.CursorID{Stream: stream, Name: "undelete:snapshot:name:request"}
	sitetest.Must(s.streamOps().ResetCursor(s.T.Context(), id, segment.Pos{}))(s.T)
	s.Must(s.streamOps().RemoveCursor(s.T.Context(), id))
}

func (s *site) wantStaleStreams(j *job, want ...string) {
	s.T.Helper()
	if len(j.stale) != 1 || !slices.Equal(j.stale[0].Streams, want) {
		s.T.Errorf("the findings are %+v, want one about %q", j.stale, want)
	}
}

func TestPurgeIsReportedOnceAndIsNoLoss(t *testing.T) {
	effort.Long(t)
	finish := func(s *site) { s.Audit(); s.Audit() }
	for name, c := range map[string]struct {
		after   func(*site)
		rows    int
		indexed bool
	}{
		"pending":          {after: func(*site) {}},
		"pending, indexed": {after: func(*site) {}, indexed: true},
		"finished":         {after: finish},
		"indexed":          {after: finish, indexed: true},
		"name kept":        {after: func(s *site) { s.publish("a/1"); finish(s) }, rows: 1},
		"name used again":  {after: func(s *site) { finish(s); s.publish("a/1") }, rows: 1},
		"rebuilt":          {after: func(s *site) { finish(s); s.writer.Stop(); s.Rebuild(false) }},
	} {
		t.Run(name, func(t *testing.T) {
			onBothSources(t, 1, func(s *site) {
				j := &job{Query: Query{Prefix: "a/"}, indexed: c.indexed}
				s.publish("a/1", "a/2", "a/3")
				s.wantStale(j, 3, "")
				s.publish("a/1", "a/10")
				s.delete("a/2")
				s.purge("a/1")
				c.after(s)
				want := []string{"a/1 before 1.5"}
				if strings.HasPrefix(name, "pending") { // a listed name can have had an earlier stream
					want = append(want, "a/10 before 1.6")
				}
				s.wantRemoved(j, c.rows, want...)
				s.wantRemoved(j, 0)
				finish(s)
				s.wantRemoved(j, 0)
				s.wantLosses(j, "")
			})
		})
	}
}

func TestPurgeDuringARunIsNoLoss(t *testing.T) {
	onSite(t, 1, func(s *site) {
		s.publish("a")
		s.writer.Stop()
		s.Reshard(2)
		s.start()
		s.publish("a")
		j := &job{onRow: func(*Row) error { s.purge("a"); return nil }}
		s.wantStale(j, 1, "")
		s.wantRemoved(j, 0, "a before 2.2")
		s.wantLosses(j, "")
	})
}

func TestPurgeAmongTooManyToRecord(t *testing.T) {
	onSite(t, 1, func(s *site) {
		j := &job{}
		s.publish("deleted", "purged", "kept")
		s.wantRows(j, 3)
		s.forget("deleted")
		s.wantStale(j, 0, "")
		s.purge("purged")
		s.Audit()
		s.Audit()
		s.crowdOutPurge("purged")
		s.wantRemoved(j, 0, "purged before 1.3")
		s.wantLosses(j, "")
	})
}

func TestUndeleteIsReportedOnce(t *testing.T) {
	onSite(t, 1, func(s *site) {
		j := &job{Query: Query{Prefix: "a/"}}
		s.publish("a/deleted", "a/forgotten", "a/reused", "b")
		s.wantStale(j, 3, "")
		s.forget("a/forgotten")
		s.wantStale(j, 0, "")
		for _, name := range []string{"a/deleted", "a/reused", "b"} {
			s.delete(name)
		}
		s.markUndelete("a/deleted")
		s.markUndelete("b")
		s.publish("a/deleted", "a/forgotten", "a/reused", "b")
		s.markUndelete("a/forgotten")
		s.writer.Stop()
		s.Rebuild(false)
		s.wantStale(j, 3, "undeleted certain")
		s.wantStaleStreams(j, "a/deleted", "a/forgotten")
		s.wantStale(j, 0, "")
		s.wantStale(s.parts(j.Query, 1)[0], 3, "")
	})
}

// An undelete can mark a forgotten name only after its first append, and may be killed before that.
func TestUndeleteIsReportedBeforeItsMark(t *testing.T) {
	for want, runsBeforeAppend := range map[string]int{"undeleted certain": 0, "undeleted possible": 1} {
		onSite(t, 1, func(s *site) {
			j := &job{}
			s.publish("a")
			s.wantStale(j, 1, "")
			s.forget("a")
			s.wantStale(j, 0, "")
			id := streamops.CursorID{Stream: "a", Name: "undelete:snapshot:name:request"}
			if _, err := s.streamOps().ResetCursor(s.T.Context(), id, segment.Pos{}); !errors.Is(err, catalog.ErrNotFound) {
				s.T.Fatalf("marking a forgotten stream: %v", err)
			}
			for range runsBeforeAppend {
				s.wantStale(j, 0, "")
			}
			s.publish("a")
			s.wantStale(j, 1, want)
			s.wantStale(j, 0, "")
		})
	}
}

func TestUndeleteConcernsThePartThatInheritedTheStream(t *testing.T) {
	var query Query
	query.Parts = 2
	name := "a"
	for query.partOf(name, 1) != 1 || query.partOf(name, 3) != 2 {
		name += "a"
	}
	for title, c := range map[string]struct {
		before    func(s *site, heir *job) // the reshard
		inherited bool
	}{
		"listed":       {func(s *site, heir *job) { s.publish(name); s.run(heir); s.delete(name) }, true},
		"never listed": {func(s *site, _ *job) { s.publish(name); s.delete(name) }, true},
		"forgotten":    {func(s *site, _ *job) { s.publish(name); s.forget(name) }, true},
		"new name":     {func(*site, *job) {}, false},
	} {
		t.Run(title, func(t *testing.T) {
			onBothSources(t, 1, func(s *site) {
				parts := s.parts(query, query.Parts)
				c.before(s, parts[1])
				s.writer.Stop()
				s.Reshard(3)
				s.start()
				s.publish(name)
				s.markUndelete(name)
				for rows, want := range []bool{false, c.inherited} {
					j := parts[rows]
					s.wantStale(j, rows, "undeleted certain")
					if got := j.stale[0].Inherited; got != want {
						s.T.Errorf("part %d inherited the stream: %t, want %t", j.Part, got, want)
					}
				}
			})
		})
	}
}

func TestPrefixNoticesAnUndeletedTopic(t *testing.T) {
	onSite(t, 1, func(s *site) {
		s.publish("topics/t/0")
		s.recordTopicPrefix()
		s.storeTopic(`"id":"1"`)
		j := &job{}
		s.wantStale(j, 1, "")
		s.delete("topics/t/0")
		s.storeTopic(`"id":"2"`)
		s.wantStale(j, 0, "")
		s.storeTopic(`"id":"3","import":{"source":"undelete:a:b:c"}`)
		s.wantStale(j, 0, "undeleted certain")
		s.wantStaleStreams(j, "topics/t/0")
		s.wantStale(j, 0, "")
	})
}

func TestRestoreIsReportedOnce(t *testing.T) {
	onBothSources(t, 1, func(s *site) {
		s.publish("a")
		s.writer.Stop()
		s.Rebuild(false)
		restored := s.Newest()
		restored.Epoch += 100
		restored.State = catalog.TopologyOpening
		sitetest.Must(s.Cat.EnsureTopology(s.T.Context(), restored))(s.T)
		for _, saved := range []string{
			`{"chains":[{"epoch":1,"next":2,"listed":2}]}`,
			`{"chains":[{"epoch":1,"next":9,"listed":9},{"epoch":7,"next":9,"listed":9}]}`,
		} {
			j := &job{saved: []byte(saved)}
			s.wantStale(j, 0, "restored possible")
			s.wantStale(j, 0, "")
		}
		later := s.parts(Query{}, 1)[0]
		s.wantStale(later, 1, "")
	})
}
