package exportsource

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

func describeRemovals(removals []Removal) (texts []string) {
	for _, r := range removals {
		name := "unnamed"
		for _, known := range []string{"a", "a/1", "a/2", "a/10", "b", "purged"} {
			if forgotten.HashOf(known) == r.Stream {
				name = known
			}
		}
		if r.Cause() == Purged {
			texts = append(texts, fmt.Sprintf("%s before %s", name, r.Before))
		}
		for first, last := range r.Seqs.Runs() {
			texts = append(texts, fmt.Sprintf("%s %d.%d-%d", name, r.Chain.Epoch, first, last))
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

func (s *site) wantRemoved(j *job, rows int, want ...string) {
	s.T.Helper()
	s.wantStale(j, rows, "")
	if got := describeRemovals(j.removals); !slices.Equal(got, want) {
		s.T.Errorf("the removals are %q, want %q", got, want)
	}
}

// purgeTrim does what trim --purge does to the catalog.
func (s *site) purgeTrim(stream string, below segment.Seq) {
	s.trim(stream, segment.Pos{Epoch: 1, Seq: below})
	s.Must(forgotten.RecordPurges(s.T.Context(), s.Cat, sitetest.Must(s.Cat.FindStreams(s.T.Context(), []string{stream}))(s.T)))
}

func (s *site) crowdOutPurge(stream string) {
	var others []catalog.Stream
	for i := 0; len(others) < 100; i++ {
		if name := fmt.Sprint(i); forgotten.HashOf(name)>>56 == forgotten.HashOf(stream)>>56 {
			others = append(others, catalog.Stream{Name: name})
		}
	}
	s.Must(forgotten.RecordPurges(s.T.Context(), s.Cat, others))
}

func (s *site) changeCursor(j *job, change func(*Cursor)) {
	var c Cursor
	s.Must(json.Unmarshal(j.saved, &c))
	change(&c)
	j.saved = sitetest.Must(json.Marshal(c))(s.T)
}

func TestErasuresAndPurgedTrimsAreReportedOnce(t *testing.T) {
	onBothSources(t, 1, func(s *site) {
		j := &job{Query: Query{Prefix: "a/"}}
		s.publish("a/1", "a/1", "a/1", "a/2", "a/2", "a/2", "b")
		s.Erase("a/1", 1)
		s.wantRemoved(j, 5)
		s.Erase("a/1", 3)
		s.Erase("b", 7)
		s.purgeTrim("a/2", 5)
		s.wantRemoved(j, 0, "a/1 1.3-3", "a/2 before 1.5")
		s.wantRemoved(j, 0)
		s.trim("a/2", segment.Pos{Epoch: 1, Seq: 6})
		s.wantRemoved(j, 0)

		s.Erase("a/1", 2)
		s.forget("a/1")
		s.wantRemoved(j, 0, "a/1 1.2-2")
	})
}

func TestErasuresOfAnotherHistoryAreAllReported(t *testing.T) {
	onSite(t, 1, func(s *site) {
		j := &job{}
		s.publish("a", "a")
		s.wantRemoved(j, 2)
		s.Erase("a", 1)
		s.changeCursor(j, func(c *Cursor) { c.Erasures = &erasureMark{Serial: 1, At: time.Unix(1, 0)} })
		s.wantRemoved(j, 0, "a 1.1-1")
	})
}

// Release 0.7.0 has passed these removals, and dropped the forgotten streams from its cursor.
func TestCursorWithoutAMarkGetsAllRemovals(t *testing.T) {
	onSite(t, 1, func(s *site) {
		j := &job{Query: Query{Prefix: "a"}}
		s.publish("a", "a", "a/1", "a/2", "b")
		s.wantRows(j, 4)
		s.Erase("a", 2)
		s.purgeTrim("a", 2)
		s.Erase("a/2", 4)
		s.Erase("b", 5)
		s.purge("a/1")
		s.forget("a/2")
		s.wantRows(j, 0)
		s.changeCursor(j, func(c *Cursor) { c.Erasures = nil })

		var c Cursor
		s.Must(json.Unmarshal(j.saved, &c))
		var ofTeam []Removal
		sitetest.Must(s.server(team{"a"}).remote().Read(s.T.Context(), j.Query, &c, Handler{Removed: func(found []Removal) error {
			ofTeam = append(ofTeam, found...)
			return nil
		}}))(s.T)
		if got := describeRemovals(ofTeam); !slices.Equal(got, []string{"a 1.2-2", "a before 1.2"}) {
			s.T.Errorf("a limited token got %q, want only the removals of streams that it can list", got)
		}
		s.wantRemoved(j, 0, "a 1.2-2", "a before 1.2", "a/1 before 1.4", "unnamed 1.4-4")
		s.wantRemoved(j, 0)
	})
}

func TestRemovalsThatTheCatalogHasDroppedAreFindings(t *testing.T) {
	onBothSources(t, 1, func(s *site) {
		j := &job{}
		s.publish("a", "a", "b", "b")
		s.wantRows(j, 4)
		s.purgeTrim("a", 2)
		s.crowdOutPurge("a")
		s.wantStale(j, 0, "purged possible")
		s.wantStaleStreams(j, "a")

		dropped := time.Now()
		time.Sleep(time.Second)
		s.Erase("b", 3)
		head := sitetest.Must(erasure.LoadHead(s.T.Context(), s.Cat))(s.T)
		head.Dropped = dropped
		change := catalog.StateChange{Key: erasure.HeadKey, Value: sitetest.Must(json.Marshal(head))(s.T), Expect: catalog.AnyVersion}
		sitetest.Must(s.Cat.UpdateState(s.T.Context(), change))(s.T)
		s.wantStale(j, 0, "erased possible")
		s.wantRemoved(j, 0)
	})
}
