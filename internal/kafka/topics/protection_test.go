package topics

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// protectionSwitch turns the protection of the topic orders on or off.
type protectionSwitch func(t *testing.T, s *Session, on bool) error

func switchOfPrefix(prefix string) protectionSwitch {
	return func(t *testing.T, s *Session, on bool) error { return s.caller.SetProtection(t.Context(), prefix, on) }
}

var protectionSwitches = map[string]protectionSwitch{
	"config": func(t *testing.T, s *Session, on bool) error {
		return setConfig(t, s, protectionConfig, fmt.Sprint(on))
	},
	"default": func(t *testing.T, s *Session, on bool) error {
		return setDefaults(t, s, fmt.Sprint(protectionConfig+"=", on))
	},
	"everything": switchOfPrefix(""),
	"partition":  switchOfPrefix(orders0Stream),
}

// withEachProtection starts each test with three unprotected records in orders0.
func withEachProtection(t *testing.T, test func(*testing.T, *topicWriter, protectionSwitch)) {
	for name, set := range protectionSwitches {
		t.Run(name, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				w := x.start()
				w.create("orders", 1)
				w.Write(orders0Stream, localtier.AckShared, 3, 10)
				test(t, w, set)
			})
		})
	}
}

// wantDeletesRefused tries every way to delete the records of orders0.
func (w *topicWriter) wantDeletesRefused(kind error, remedy string) {
	t := w.x.T
	t.Helper()
	ctx, forced := t.Context(), broker.DeleteOptions{Force: true, Purge: true}
	results := map[string]error{
		"topic":        w.DeleteTopic(ctx, "orders"),
		"some records": sitetest.ErrOf(w.DeleteRecords(ctx, orders0, 1)),
		"all records":  sitetest.ErrOf(w.DeleteRecords(ctx, orders0, Latest)),
		"stream":       sitetest.ErrOf(w.caller.Delete(ctx, orders0Stream, forced)),
		"trim":         sitetest.ErrOf(w.caller.Trim(ctx, orders0Stream, broker.Position{Pos: segment.Pos{Epoch: 1, Seq: 3}}, forced)),
		"trim by time": sitetest.ErrOf(w.caller.TrimBefore(ctx, orders0Stream, time.Now(), forced)),
	}
	for _, q := range []broker.PrefixDelete{
		{Prefix: "t"}, {Prefix: "topics/ord", DryRun: true}, {Prefix: "topics/orders/", OwnedOnly: true}, {Prefix: orders0Stream, Force: true},
	} {
		results["prefix "+q.Prefix] = sitetest.ErrOf(w.caller.DeletePrefix(ctx, q))
	}
	for request, err := range results {
		if !errors.Is(err, kind) || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: got %v, want %v and %q", request, err, kind, remedy)
		}
	}
}

func TestProtectionRefusesEveryDeleteAndSurvivesARebuild(t *testing.T) {
	withEachProtection(t, func(t *testing.T, w *topicWriter, set protectionSwitch) {
		ctx, x := t.Context(), w.x
		w.Write("table", localtier.AckShared, 1, 10)
		w.wantRange(0, 3)
		x.Must(set(t, x.command(), true))
		w.wantDeletesRefused(streamops.ErrProtected, "run strandline")
		if sitetest.Must(x.Cat.Stream(ctx, "table"))(t).Deleted {
			t.Error("a refused prefix delete has deleted an unprotected stream")
		}

		w.Kill()
		for _, byPrefix := range []bool{false, true} {
			x.Want(sitetest.ErrOf(x.forceDelete(ctx, orders0Stream, byPrefix)), streamops.ErrProtected)
		}
		x.wantTerm(1)

		x.Rebuild(false)
		w = x.start()
		w.wantDeletesRefused(streamops.ErrProtected, "run strandline")
		w.wantRange(0, 3)
		x.Must(set(t, x.command(), false))
		x.Must(w.DeleteTopic(ctx, "orders"))
	})
}

func TestProtectedRecordsExpire(t *testing.T) {
	effort.Long(t)
	for _, limit := range []string{retentionConfig, retentionBytesConfig} {
		withEachProtection(t, func(t *testing.T, w *topicWriter, set protectionSwitch) {
			w.Write(orders0Stream, localtier.AckShared, 1, 10)
			w.x.Must(set(t, w.Session, true))
			w.x.Must(setConfig(t, w.Session, limit, "1"))
			time.Sleep(2 * sizePoll)
			w.x.Audit()
			if start := sitetest.Must(w.x.command().Partitions(t.Context(), "orders", 0, 1))(t)[0].Start; start < 3 {
				t.Errorf("with %s, the first offset is %d", limit, start)
			}
		})
	}
}

func TestReplacingAllConfigsKeepsProtection(t *testing.T) {
	withEachProtection(t, func(t *testing.T, w *topicWriter, set protectionSwitch) {
		w.x.Must(set(t, w.Session, true))
		w.x.Must(w.AlterTopics(t.Context(), Alteration{Name: "orders", Replace: true})[0].Err)
		w.x.Must(w.AlterDefaults(t.Context(), Alteration{Replace: true}))
		w.x.Want(w.DeleteTopic(t.Context(), "orders"), streamops.ErrProtected)
	})
}

func TestUnreadableProtectionKeepsTheData(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		sitetest.Must(x.Cat.UpdateState(t.Context(), catalog.StateChange{Key: "retention/protected", Value: []byte("{")}))(t)
		w.wantDeletesRefused(catalog.ErrCorrupt, "upgrade")
	})
}

func TestRetryOfAnUnjournaledProtectionIsDurable(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		var failing atomic.Bool
		x.failJournal(failing.Load)
		ctx, w := t.Context(), x.start()
		failing.Store(true)
		x.Want(w.caller.SetProtection(ctx, "s", true), catalog.ErrUnavailable)
		failing.Store(false)
		x.Must(w.caller.SetProtection(ctx, "s", true))
		w.Kill()
		x.Rebuild(false)
		x.Want(sitetest.ErrOf(x.forceDelete(ctx, "s", false)), streamops.ErrProtected)
	})
}

func TestProtectionSparesOtherTopicsAndStreams(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.create("orders2", 1)
		w.create("orders", 1)
		x.Must(setDefaults(t, w.Session, protectionConfig+"=true"))
		x.Must(setConfig(t, w.Session, protectionConfig, "false"))
		x.Must(w.caller.SetProtection(ctx, "plain/", true))
		for _, stream := range []string{"plain", orders0Stream, "topics/none/0", "topics/orders2/notes"} {
			w.Write(stream, localtier.AckShared, 1, 10)
			sitetest.Must(w.caller.Delete(ctx, stream, broker.DeleteOptions{}))(t)
		}
		for _, prefix := range []string{"plainer", "topics/orders/", "topics/orders2/n"} {
			sitetest.Must(w.caller.DeletePrefix(ctx, broker.PrefixDelete{Prefix: prefix}))(t)
		}
		results := w.DeleteTopics(ctx, []string{"orders", "orders2", "none"})
		for i, want := range []error{nil, streamops.ErrProtected, ErrNoTopic} {
			x.Want(results[i], want)
		}
	})
}

func TestLateProtectionStopsDelegatedDeletesButNotTopicDeletions(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.create("orders", 1)
		w.produce(1)
		w.appendLocal("s")
		marked := &requestedDeletion{topicDeletion: topicDeletion{name: "orders"}}
		x.Must(w.updateTopic(ctx, "orders", topicUpdate{apply: marked.mark}))
		x.Must(w.caller.SetProtection(ctx, "", true))
		x.Must(setDefaults(t, w.Session, protectionConfig+"=true"))
		x.Must(w.DeleteTopic(ctx, "orders"))

		peer := w.broker.As(broker.Caller{Forwarding: broker.ForwardDone})
		x.Want(sitetest.ErrOf(peer.DeletePrefix(ctx, broker.PrefixDelete{Prefix: "s"})), streamops.ErrProtected)
		x.Want(sitetest.ErrOf(peer.DeletePrefix(ctx, broker.PrefixDelete{Prefix: "s", OwnedOnly: true})), streamops.ErrProtected)
	})
}

func TestKafkaStreamsTrimsRepartitionTopicsUnlessTheyAreNamed(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w, p := t.Context(), x.start(), Partition{"app-join-repartition", 0}
		trim := func() error { return sitetest.ErrOf(w.DeleteRecords(ctx, p, Latest)) }
		w.create(p.Topic, 1)
		x.Must(setDefaults(t, w.Session, protectionConfig+"=true"))
		x.Want(w.DeleteTopic(ctx, p.Topic), streamops.ErrProtected)
		x.Must(w.caller.SetProtection(ctx, "", true))
		x.Must(trim())
		x.Must(w.caller.SetProtection(ctx, "topics/app", true))
		x.Want(trim(), streamops.ErrProtected)
		x.Must(w.caller.SetProtection(ctx, "topics/app", false))
		x.Must(w.AlterTopic(ctx, p.Topic, map[string]*string{protectionConfig: new("true")}, false))
		x.Want(trim(), streamops.ErrProtected)
	})
}

func TestAProducerCannotOptOutOfProtection(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.tokens = ordersTokens{}
		producer := x.start().as(broker.Caller{Token: access.Append})
		_, err := producer.CreateTopic(t.Context(), NewTopic{Name: "orders", Partitions: 1, Configs: overrides{protectionConfig: "false"}})
		x.Want(err, access.ErrForbidden)
	})
}
