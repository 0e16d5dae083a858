package exportsource

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/segment"
)

func (s *site) wantLosses(j *job, want string) {
	s.T.Helper()
	var got []string
	for _, l := range j.losses {
		got = append(got, fmt.Sprintf("%s %d-%d %s", cmp.Or(l.Stream, "?"), l.First.Seq, l.Last.Seq, l.Certainty))
	}
	if strings.Join(got, ", ") != want {
		s.T.Errorf("the losses are %q, want %q", got, want)
	}
}

func TestLosses(t *testing.T) {
	effort.Long(t)
	for name, c := range map[string]struct {
		streams string // each gets a row after row 1 was exported
		remove  func(*site)
		rows    int
		losses  string
	}{
		"other streams expired":              {"b b", (*site).expire, 0, ""},
		"expired":                            {"a b", (*site).expire, 0, "a 2-2 certain"},
		"new stream expired":                 {"b a2", (*site).expire, 0, "a2 2-3 certain"},
		"trimmed to the next row":            {"b a", func(s *site) { s.trim("a", segment.Pos{Epoch: 1, Seq: 3}) }, 1, ""},
		"trimmed":                            {"a b a", func(s *site) { s.trim("a", segment.Pos{Epoch: 1, Seq: 3}) }, 1, "a 2-2 certain"},
		"deleted":                            {"a", func(s *site) { s.delete("a") }, 0, "a 2-2 certain"},
		"forgotten after export":             {"b", func(s *site) { s.forget("a") }, 0, ""},
		"forgotten":                          {"a", func(s *site) { s.forget("a") }, 0, "? 2-2 possible, a 2-2 possible"},
		"never listed":                       {"a2", func(s *site) { s.forget("a2") }, 0, "? 2-2 possible"},
		"recreated":                          {"a", func(s *site) { s.forget("a"); s.publish("a") }, 1, "? 2-2 possible, a 2-2 possible"},
		"never listed, expired":              {"a2", func(s *site) { s.trim("a2", segment.Pos{Epoch: 1, Seq: 3}); s.Audit(); s.Audit() }, 0, "? 2-2 possible"},
		"never listed, other prefix":         {"b", func(s *site) { s.forget("b") }, 0, ""},
		"compacted, trimmed to the next row": {"b a", func(s *site) { s.Audit(); s.trim("a", segment.Pos{Epoch: 1, Seq: 3}) }, 1, ""},
		"compacted and trimmed":              {"a b a", func(s *site) { s.Audit(); s.trim("a", segment.Pos{Epoch: 1, Seq: 4}) }, 1, "a 2-2 certain"},
		"compacted by key": {"a a", func(s *site) {
			s.Audit()
			tier := tiertest.Tier{T: s.T, Catalog: s.Cat, Store: s.Reads}
			tier.Clean(tiertest.Cleaning{Streams: []string{"a"}, Dead: func(r *segment.Row) bool { return r.Seq < 3 }})
		}, 1, ""},
		"accepted as lost": {"a a2 a", func(s *site) {
			refs := sitetest.Must(s.Cat.Plan(s.T.Context(), catalog.PlanRequest{Stream: "a"}))(s.T).Refs
			sitetest.Must(s.Cat.AcceptLoss(s.T.Context(), refs[1].Key, "a"))(s.T)
		}, 1, "a 2-4 certain"},
	} {
		t.Run(name, func(t *testing.T) {
			onBothSources(t, 1, func(s *site) {
				j := &job{Query: Query{Prefix: "a"}}
				s.publish("a")
				s.wantRows(j, 1)
				s.publish(strings.Fields(c.streams)...)
				c.remove(s)
				s.wantRows(j, c.rows)
				s.wantRows(j, 0)
				s.wantLosses(j, c.losses)
			})
		})
	}
}

func TestRefusedReadListsAllLostRows(t *testing.T) {
	for name, c := range map[string]struct {
		remove func(*site)
		stale  bool
		losses int
	}{
		"lost rows":    {remove: func(*site) {}, losses: 3},
		"deleted rows": {remove: func(s *site) { s.delete("c") }, losses: 5},
		"stale rows":   {remove: func(s *site) { s.markUndelete("a") }, stale: true, losses: 3},
	} {
		t.Run(name, func(t *testing.T) {
			onBothSources(t, 1, func(s *site) {
				j := &job{}
				s.publish("a", "b")
				s.wantRows(j, 2)
				s.publishLost("a")
				s.publish("c")
				s.writer.Stop()
				s.Reshard(2)
				s.start()
				s.publishLost("b")
				s.publish("c")
				s.publishLost("a")
				c.remove(s)

				var cursor Cursor
				s.Must(json.Unmarshal(j.saved, &cursor))
				var listed []Loss
				_, err := s.reader().Read(s.T.Context(), j.Query, &cursor, Handler{
					Row: func(*Row) error { return errors.New("a row followed the refusal") },
					Lost: func(losses []Loss) error {
						listed = append(listed, losses...)
						if c.stale {
							return nil
						}
						return errKilled
					},
					Stale: func([]Stale) error { return errKilled },
				})
				s.Want(err, errKilled)
				s.run(j)
				unlisted := slices.ContainsFunc(j.losses, func(l Loss) bool { return !slices.Contains(listed, l) })
				if unlisted || len(listed) != c.losses || len(j.losses) != c.losses {
					s.T.Errorf("listed %q and then skipped %q, want the same %d losses", listed, j.losses, c.losses)
				}
			})
		})
	}
}

// publishLost uploads a row, and marks it as lost.
func (s *site) publishLost(stream string) {
	pos := s.add(stream, segment.Row{})
	s.flush()
	refs := sitetest.Must(s.Cat.Plan(s.T.Context(), catalog.PlanRequest{Stream: stream, From: pos}))(s.T).Refs
	sitetest.Must(s.Cat.AcceptLoss(s.T.Context(), refs[0].Key, stream))(s.T)
}

func TestRowsAfterUntilAreLostOnlyForARunThatWantsThem(t *testing.T) {
	onSite(t, 1, func(s *site) {
		j := &job{Query: Query{Until: time.Unix(0, 5)}}
		s.add("a", segment.Row{Time: 1}, segment.Row{Time: 9})
		s.add("b", segment.Row{Time: 1})
		s.flush()
		s.wantRows(j, 2)
		s.expire()
		s.wantRows(j, 0)
		s.wantLosses(j, "")
		j.Until = time.Time{}
		s.wantRows(j, 0)
		s.wantLosses(j, "a 2-2 certain")
	})
}

func TestRebuildDoesNotHideTheExpiryOfListedRows(t *testing.T) {
	onSite(t, 1, func(s *site) {
		j := &job{onRow: func(*Row) error { return errKilled }}
		s.publish("a", "a")
		s.wantRows(j, 1)
		s.expire()
		s.writer.Stop()
		s.Audit()
		s.Rebuild(false)
		s.start()
		s.publish("a")
		s.wantRows(j, 1)
		s.wantLosses(j, "a 2-2 certain")
	})
}

func TestCursorOfAnotherHistoryIsRefused(t *testing.T) {
	onSite(t, 1, func(s *site) {
		s.publish("a")
		s.writer.Stop()
		s.Rebuild(false)
		ahead := &Cursor{Chains: []*chainCursor{{Epoch: 1, Next: 9, Listed: 9}}}
		s.Want(sitetest.ErrOf(s.source().Read(s.T.Context(), Query{}, ahead, Handler{})), ErrDiverged)
	})
}

func TestLateFirstRunReportsOnlyRowsAfterSince(t *testing.T) {
	onSite(t, 1, func(s *site) {
		s.add("old", segment.Row{Time: 1})
		s.add("new", segment.Row{Time: 9})
		s.flush()
		j := s.parts(Query{Since: time.Unix(0, 5)}, 1)[0]
		s.expire()
		s.wantRows(j, 0)
		s.wantLosses(j, "new 1-2 certain")
	})
}

func TestIndexDoesNotHideADelete(t *testing.T) {
	onSite(t, 1, func(s *site) {
		j := &job{indexed: true}
		s.publish("a")
		s.wantRows(j, 1)
		s.publish("a", "b")
		s.writer.Stop()
		s.Reshard(2)
		s.start()
		s.delete("a")
		s.publish("a")
		s.Audit()
		s.wantRows(j, 2)
		s.wantLosses(j, "a 2-2 possible")
	})
}
