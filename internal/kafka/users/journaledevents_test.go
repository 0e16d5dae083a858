package users_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/kafka/users"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// publish gives each stream three rows, and leaves no owner.
func publish(x *sitetest.Site, streams ...string) {
	w := x.Start(func(*node.Node, *localtier.Writer, catalog.Topology) []sitetest.Task { return nil })
	for _, name := range streams {
		w.Write(name, localtier.AckLocal, 3, 10)
	}
	w.Stop()
	time.Sleep(time.Second)
}

// changeEvents lists the events that name a principal or a loss, with their times.
func changeEvents(x *sitetest.Site) (events []string) {
	for _, e := range sitetest.Must(x.Cat.AuditRows(x.T.Context(), 0, 0))(x.T) {
		if e.Kind == "rebuild" { // each rebuild adds its own
			continue
		}
		if e.Kind == catalog.AuditLoss || strings.Contains(e.Detail, " by token root") || strings.Contains(e.Detail, " by local user ") {
			events = append(events, fmt.Sprintln(e.Time.UnixNano(), e.Kind, e.Subject, e.Detail))
		}
	}
	return events
}

func wantEvents(x *sitetest.Site, when string, want []string) {
	x.T.Helper()
	if got := changeEvents(x); !slices.Equal(got, want) {
		x.T.Fatalf("%s:\n%s\nwant\n%s", when, got, want)
	}
}

func journalRecords(x *sitetest.Site) (records []*journal.Record) {
	for info, err := range x.Reads.ListSorted(x.T.Context(), segment.JournalPrefix) {
		x.Must(err)
		body, _, err := x.Reads.ReadAll(x.T.Context(), info.Key, journal.MaxRecordBytes)
		x.Must(err)
		records = append(records, sitetest.Must(journal.Decode(body))(x.T))
	}
	return records
}

func acceptLoss(x *sitetest.Site, stream string) error {
	plan := sitetest.Must(x.Cat.Plan(x.T.Context(), catalog.PlanRequest{Stream: stream}))(x.T)
	return sitetest.ErrOf(x.Node(nil).Catalog.AcceptLoss(x.T.Context(), plan.Refs[0].Key, stream))
}

func TestEventsShareTheirChangesEntryAndSurviveRebuilds(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		publish(x, "trimmed", "deleted", "team/a", "team/b", "lost")
		ctx, w := t.Context(), start(x)
		s := w.stack.Broker.As(broker.Caller{})
		admin := w.stack.Topics.For(s)
		third := broker.Position{Pos: segment.Pos{Epoch: 1, Seq: 3}}
		defaults := topics.Alteration{Changes: []topics.ConfigChange{{Name: "log.retention.ms", Value: "86400000"}}}
		for _, c := range []struct {
			kind   string
			change func() error
		}{
			{"trim", func() error { return sitetest.ErrOf(s.Trim(ctx, "trimmed", third, broker.DeleteOptions{})) }},
			{"trim", func() error { return sitetest.ErrOf(s.TrimBefore(ctx, "trimmed", time.Now(), broker.DeleteOptions{})) }},
			{"delete", func() error { return sitetest.ErrOf(s.Delete(ctx, "deleted", broker.DeleteOptions{})) }},
			{"delete-prefix", func() error { return sitetest.ErrOf(s.DeletePrefix(ctx, broker.PrefixDelete{Prefix: "team/"})) }},
			{"retention-rule", func() error { return s.ChangeRule(ctx, streamops.RuleChange{Prefix: "logs/", Age: time.Hour}) }},
			{"topic-create", func() error { return sitetest.ErrOf(admin.CreateTopic(ctx, topics.NewTopic{Name: "t", Partitions: 1})) }},
			{"topic-change", func() error {
				return admin.AlterTopic(ctx, "t", map[string]*string{"retention.ms": new("3600000")}, false)
			}},
			{"topic-change", func() error { return admin.AddPartitions(ctx, "t", 2, false) }},
			{"topic-defaults", func() error { return admin.AlterDefaults(ctx, defaults) }},
			{"topic-delete", func() error { return admin.DeleteTopic(ctx, "t") }},
			{"acl-create", func() error { return w.CreateACLs(ctx, []acl.Binding{reads("t")})[0] }},
			{"acl-delete", func() error { return w.deleteAll(ctx) }},
			{"user-set", func() error {
				return sitetest.ErrOf(w.AlterCredentials(ctx, []users.CredentialChange{password("alice", "salt")}))
			}},
			{"min-ack", func() error { return acklevel.SetMinimum(ctx, x.Node(nil).Catalog, acklevel.Shared) }},
			{"accept-loss", func() error { return acceptLoss(x, "lost") }},
		} {
			time.Sleep(time.Millisecond)
			before := len(journalRecords(x))
			x.Must(c.change())
			r := journalRecords(x)[before]
			hasChange := len(r.Streams)+len(r.State)+len(r.Spans) > 0
			if !hasChange || len(r.Events) == 0 || r.Events[len(r.Events)-1].Kind != c.kind {
				t.Errorf("the first entry of %s is %+v", c.kind, r)
			}
		}
		w.stop()
		want := changeEvents(x)
		if len(want) != 16 {
			t.Fatalf("%d events: %s", len(want), want)
		}
		x.Rebuild(false)
		wantEvents(x, "after a rebuild", want)

		previous := x.Cat
		x.Cat = memory.New(memory.Options{})
		create := func(context.Context) (catalog.Catalog, error) { return x.Cat, nil }
		sitetest.Must(rebuild.Run(ctx, rebuild.Options{Classes: x.Classes, Now: time.Now, NewID: uuid.New, Previous: previous, Create: create}))(t)
		wantEvents(x, "after a rebuild that reads the previous catalog", want)

		sitetest.Must(journal.New(x.Cat, x.Classes).Replace(ctx, 1))(t)
		x.Rebuild(false)
		wantEvents(x, "after the journal was replaced", want)
	})
}

func TestJournaledEventsLoseTheNamesOfForgottenStreams(t *testing.T) {
	for _, purge := range []bool{false, true} {
		sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
			publish(x, "secret-a", "secret-b")
			s := newWriter(x, superuser{}).stack.Broker.As(broker.Caller{})
			x.Must(acceptLoss(x, "secret-a"))
			sitetest.Must(s.Delete(t.Context(), "secret-a", broker.DeleteOptions{Purge: purge}))(t)
			sitetest.Must(s.DeletePrefix(t.Context(), broker.PrefixDelete{Prefix: "secret-b", Purge: purge}))(t)
			publish(x, "later")
			x.Audit()
			x.Audit()
			if events := fmt.Sprint(changeEvents(x)); purge && strings.Contains(events, "secret") {
				t.Errorf("the catalog has a purged name: %s", events)
			}
			for _, r := range journalRecords(x) {
				if text := fmt.Sprint(*r); strings.Contains(text, "secret") {
					t.Fatalf("purge %t: the journal has a name: %s", purge, text)
				}
			}
			x.Rebuild(false)
			if events := changeEvents(x); len(events) != 4 {
				t.Errorf("purge %t: restored %s", purge, events)
			}
		})
	}
}

func TestEventOfAFailedEntryReachesTheJournalLater(t *testing.T) {
	for _, retried := range []bool{true, false} {
		sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
			w := start(x)
			x.PutsFail.Store(true)
			x.Want(w.CreateACLs(t.Context(), []acl.Binding{reads("t")})[0], catalog.ErrAmbiguous)
			x.PutsFail.Store(false)
			if retried {
				w.create(reads("t"))
			} else {
				x.Must(journal.New(x.Cat, x.Classes).Maintain(t.Context()))
			}
			w.stop()
			want := changeEvents(x)
			if len(want) != 1 {
				t.Fatalf("events: %s", want)
			}
			x.Rebuild(false)
			wantEvents(x, "after a rebuild", want)
		})
	}
}
