package topics

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// partitionOn returns a partition of orders in one of two shards, and its stream.
func partitionOn(shard segment.Shard) (p Partition, stream string) {
	for p = orders0; ; p.Index++ {
		if stream = topic.DefaultPrefix.Stream(p.Topic, p.Index); segment.ShardOf(stream, 2) == shard {
			return p, stream
		}
	}
}

func (w *topicWriter) admits(p Partition) error {
	return sitetest.ErrOf(w.openPartition(w.x.T.Context(), toProduce, p))
}

func TestTopicIsUsableAtOnceOnEveryWriter(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		a, b := x.start(0), x.start(1)
		time.Sleep(2 * topicsPoll)
		p, _ := partitionOn(1)
		x.Want(b.admits(p), ErrNoTopic)
		a.create("orders", 8)
		x.Must(b.admits(p))
		x.Want(a.admits(p), localtier.ErrNotOwner)
		x.Want(fetchOne(t.Context(), a.Session, p, 0, 100, time.Second).Err, localtier.ErrNotOwner)
		x.Want(sitetest.ErrOf(a.DeleteRecords(t.Context(), p, 0)), localtier.ErrNotOwner)
		x.Want(b.admits(Partition{"orders", 8}), ErrNoTopic)
		x.Must(a.AddPartitions(t.Context(), "orders", 9, false))
		q := MetadataQuery{Topics: []string{"orders", "new", "no/such"}, Create: true}
		m := sitetest.Must(b.Metadata(t.Context(), q))(t)
		if len(m.Brokers) != 2 || len(m.Topics[0].Leaders) != 9 || m.Topics[0].Leaders[p.Index] != m.Controller || slices.Contains(m.Topics[0].Leaders, NoLeader) || len(m.Topics[1].Leaders) != 1 {
			t.Fatalf("%+v", m)
		}
		x.Want(m.Topics[2].Err, ErrTopicName)

		waiting := make(chan fetchedRecords)
		go func() { waiting <- fetchOne(t.Context(), b.Session, p, 0, 100, time.Minute) }()
		time.Sleep(time.Second)
		b.Stop()
		if got := <-waiting; !chainread.LogStopped(got.Err) {
			t.Errorf("a fetch that waited at the old owner: %+v", got)
		}
		if m = sitetest.Must(a.Metadata(t.Context(), q))(t); len(m.Brokers) != 1 || m.Topics[0].Leaders[p.Index] != NoLeader {
			t.Fatalf("without the owner: %+v", m)
		}

		// A new client waits for a handover, but not for a writer that stays away.
		leaderForNewClient := func() int32 {
			q.Connected = time.Now()
			return sitetest.Must(a.Metadata(t.Context(), q))(t).Topics[0].Leaders[p.Index]
		}
		if leader := leaderForNewClient(); leader != NoLeader {
			t.Errorf("without the owner, a new client got the leader %d", leader)
		}
		found := make(chan int32)
		go func() { found <- leaderForNewClient() }()
		time.Sleep(time.Second)
		x.start(1)
		if <-found == NoLeader {
			t.Error("a new client got no leader during a handover")
		}
	})
}

func TestTopicConfigs(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		for name, value := range map[string]string{"cleanup.policy": "compact,never", "retention.bytes": "1k", "retention.ms": "soon", "max.message.bytes": "-1", "colour": "red"} {
			x.Want(sitetest.ErrOf(w.CreateTopic(ctx, NewTopic{Name: "orders", Partitions: 1, Configs: map[string]string{name: value}})), ErrTopicConfig)
		}
		x.Want(sitetest.ErrOf(w.CreateTopic(ctx, NewTopic{Name: "orders"})), ErrPartitions)
		create := NewTopic{Name: "orders", Partitions: -1, Configs: map[string]string{"retention.ms": "5000", "max.message.bytes": "99", "segment.ms": "1"}, DryRun: true}
		sitetest.Must(w.CreateTopic(ctx, create))(t)
		create.DryRun = false
		created := sitetest.Must(w.CreateTopic(ctx, create))(t)
		x.Want(sitetest.ErrOf(w.CreateTopic(ctx, create)), ErrTopicExists)
		x.Want(w.AddPartitions(ctx, "orders", 1, false), ErrPartitions)
		if got := sitetest.Must(w.Topic(ctx, "orders"))(t); !slices.Equal(got.Configs, created.Configs) || !slices.Contains(got.Configs, TopicConfig{Name: "retention.ms", Value: "5000", Type: Long, BrokerName: "log.retention.ms", BrokerValue: "-1"}) {
			t.Fatalf("%+v, created as %+v", got, created)
		}
		limit := func() int {
			return sitetest.Must(w.openPartition(ctx, toProduce, orders0))(t).record.Load().maxMessageBytes()
		}
		if rules := sitetest.Must(w.caller.Rules(ctx))(t); rules["topics/orders/"] != 5*time.Second || limit() != 99 {
			t.Fatalf("rules %v, limit %d", rules, limit())
		}
		x.Must(x.command().AlterTopic(ctx, "orders", map[string]*string{"max.message.bytes": nil}, false))
		if time.Sleep(2 * topicsPoll); limit() != defaultMaxMessageBytes {
			t.Errorf("the limit is still %d", limit())
		}
		x.Must(w.DeleteTopic(ctx, "orders"))
		if rules := sitetest.Must(w.caller.Rules(ctx))(t); len(rules) > 0 {
			t.Errorf("the rule outlived its topic: %v", rules)
		}
		x.Want(w.DeleteTopic(ctx, "orders"), ErrNoTopic)
	})
}

func TestRecreatedTopicStartsAtZero(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		ctx, a, b := t.Context(), x.start(0), x.start(1)
		p, stream := partitionOn(1)
		recreate := func() {
			t.Helper()
			a.create("orders", 8)
			if got := fetchOne(ctx, b.Session, p, 0, 1000, 0); got.Err != nil || got.End != 0 {
				t.Fatalf("the new topic: %+v", got)
			}
			b.Write(stream, localtier.AckShared, 2, 10)
			if got := fetchOne(ctx, b.Session, p, 0, 1000, 0); len(got.Records) != 2 || got.End != 2 {
				t.Fatalf("the new topic's records: %+v", got)
			}
			b.Write(stream, localtier.AckLocal, 3, 10)
		}
		recreate()

		t.Log("another owner has unpublished rows, and is enqueuing a batch")
		open := sitetest.Must(b.openPartition(ctx, toProduce, p))(t)
		x.Must(a.DeleteTopic(ctx, "orders"))
		x.Want(sitetest.ErrOf(b.Log.Topics().Enqueue(ctx, stream, "", topic.Batch{Records: []topic.Record{{}}, Closed: &open.closed})), topic.ErrClosed)
		x.Want(b.admits(p), ErrNoTopic)
		recreate()

		t.Log("a dead owner has them")
		fork := segment.Pos{Epoch: 1, Seq: sitetest.Must(x.Cat.Chain(ctx, b.caller.ChainOf(stream)))(t).NextSeq}
		term := b.Log.Term(1)
		b.Kill()
		time.Sleep(localtier.DefaultLeaseTime)
		x.Want(a.DeleteTopic(ctx, "orders"), ErrTopicDeleting)
		x.Want(sitetest.ErrOf(a.CreateTopic(ctx, NewTopic{Name: "orders", Partitions: 1})), ErrTopicDeleting)
		x.Want(sitetest.Must(a.Metadata(ctx, MetadataQuery{Topics: []string{"orders"}, Create: true}))(t).Topics[0].Err, ErrNoTopic)
		b = x.start(1)
		x.Want(b.admits(p), ErrNoTopic)
		time.Sleep(3 * topicsPoll)
		if d := sitetest.Must(stranded.DeletionOf(ctx, x.Cat, stream))(t); !d.Covers(fork, term) {
			t.Errorf("salvage would restore the dead owner's rows: %+v", d)
		}
		recreate()

		t.Log("no writer runs, and the catalog is lost afterwards")
		a.Stop()
		b.Stop()
		x.Must(x.command().DeleteTopic(ctx, "orders"))
		x.Rebuild(false)
		a, b = x.start(0), x.start(1)
		recreate()
	})
}

func TestStalledDeletionSparesTheNextTopic(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		stalled := topicDeletion{name: "orders", id: sitetest.Must(w.Definition(t.Context(), "orders"))(t).ID}
		x.Must(w.DeleteTopic(t.Context(), "orders"))
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 2, 10)
		for _, step := range []func(context.Context, deletionBatch) error{w.deletePartitions, w.confirmPages, w.finishDeletions} {
			d := &deletionProgress{topicDeletion: stalled, page: []int32{0}}
			deletionBatch{d}.journal(t.Context(), step)
			x.Want(d.err, errDeletionOver)
		}
		w.wantRange(0, 2)
	})
}

// Another process deletes the topic, and may create it again, before each catalog call of a deletion in turn.
func TestRacingDeletionsSucceed(t *testing.T) {
	effort.Long(t)
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.start().Stop()
		ctx, rival := t.Context(), x.command()
		create := func(name string) Definition {
			sitetest.Must(rival.CreateTopic(ctx, NewTopic{Name: name, Partitions: 1}))(t)
			return sitetest.Must(rival.Definition(ctx, name))(t)
		}
		var before func()
		x.Cat = verbs.Around(x.Cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			if before != nil {
				before()
			}
			return do(ctx)
		})
		s := x.command()
		for _, again := range []bool{false, true} {
			for at, raced := 1, true; raced; at++ {
				name, calls := fmt.Sprintf("t-%d-%v", at, again), 0
				var next Definition
				create(name)
				before = func() {
					if calls++; calls != at {
						return
					}
					rec := sitetest.Must(rival.Definition(ctx, name))(t)
					if rec.Deleting {
						x.Must(rival.DeleteTopic(ctx, name))
					}
					if again && rec.checkLive(name) != nil {
						next = create(name)
					}
				}
				began := time.Now()
				if err := s.DeleteTopic(ctx, name); err != nil || time.Since(began) >= deletePoll {
					t.Fatalf("call %d: %v after %v", at, err, time.Since(began))
				}
				raced = calls >= at
				if got := sitetest.Must(rival.Definition(ctx, name))(t); got.ID != next.ID || got.Deleting {
					t.Fatalf("call %d: the old topic remains, or the new one is deleted", at)
				}
			}
		}
	})
}

// ordersTokens limits every token but root to the topic orders. A token is its only scope.
type ordersTokens struct{ sitetest.TeamToken }

func (ordersTokens) Authorize(token, scope string) (access.Rights, error) {
	switch token {
	case "root":
		return access.Rights{}, nil
	case scope:
		return access.Rights{Limits: access.Limits{Streams: access.Prefixes{"topics/orders/"}}}, nil
	}
	return access.Rights{}, access.ErrForbidden
}

func TestLimitedTokenSeesOnlyItsTopics(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.tokens = ordersTokens{}
		ctx, w := t.Context(), x.start()
		w.create("secret", 1)
		viewer, producer := w.as(broker.Caller{Token: access.View}), w.as(broker.Caller{Token: access.Append})
		q := MetadataQuery{Topics: []string{"secret", "missing", "orders"}, Create: true}
		m := sitetest.Must(viewer.Metadata(ctx, q))(t)
		x.Want(m.Topics[0].Err, access.ErrLimited)
		x.Want(m.Topics[1].Err, access.ErrLimited)
		x.Want(m.Topics[2].Err, ErrNoTopic)
		x.Want(sitetest.ErrOf(producer.CreateTopic(ctx, NewTopic{Name: "orders", Partitions: 1, Configs: map[string]string{"retention.ms": "1"}})), access.ErrForbidden)
		x.Must(sitetest.Must(producer.Metadata(ctx, q))(t).Topics[2].Err)
		m, listed := sitetest.Must(viewer.Metadata(ctx, MetadataQuery{All: true}))(t), sitetest.Must(viewer.Topics(ctx))(t)
		if len(m.Topics) != 1 || len(listed) != 1 || listed[0].Name != "orders" {
			t.Errorf("%+v and %+v", m.Topics, listed)
		}
		x.Must(fetchOne(ctx, viewer, orders0, 0, 1, 0).Err)
		x.Want(fetchOne(ctx, producer, orders0, 0, 1, 0).Err, access.ErrForbidden)
		x.Want(sitetest.ErrOf(w.as(broker.Caller{}).Metadata(ctx, q)), access.ErrForbidden)
	})
}

// topicOperations each name a topic, and need one of their scopes.
func topicOperations(ctx context.Context) map[string]topicOperation {
	p, admin, view := orders0, []string{access.Admin}, []string{access.View}
	return map[string]topicOperation{
		"CreateTopic":   {[]string{access.Admin, access.Append}, func(s *Session) error { return sitetest.ErrOf(s.CreateTopic(ctx, NewTopic{Name: p.Topic})) }},
		"CreateTopics":  {[]string{access.Admin, access.Append}, func(s *Session) error { return s.CreateTopics(ctx, []NewTopic{{Name: p.Topic}})[0].Err }},
		"AlterTopics":   {admin, func(s *Session) error { return s.AlterTopics(ctx, Alteration{Name: p.Topic})[0].Err }},
		"CheckProduce":  {[]string{access.Append}, func(s *Session) error { return s.CheckProduce(ctx, Produce{Topic: p.Topic}) }},
		"Namesake":      {anyScope, func(s *Session) error { return sitetest.ErrOf(s.Namesake(ctx, p.Topic)) }},
		"Topic":         {anyScope, func(s *Session) error { return sitetest.ErrOf(s.Topic(ctx, p.Topic)) }},
		"Produce":       {[]string{access.Append}, func(s *Session) error { return sitetest.ErrOf(s.Produce(ctx, Produce{Topic: p.Topic})) }},
		"DeleteTopic":   {admin, func(s *Session) error { return s.DeleteTopic(ctx, p.Topic) }},
		"PurgeTopic":    {admin, func(s *Session) error { return sitetest.ErrOf(s.PurgeTopic(ctx, p.Topic, "")) }},
		"DeleteTopics":  {admin, func(s *Session) error { return s.DeleteTopics(ctx, []string{p.Topic})[0] }},
		"DeleteListed":  {admin, func(s *Session) error { return s.DeleteListed(ctx, &Directory{}, []Deletion{{Name: p.Topic}})[0] }},
		"AddPartitions": {admin, func(s *Session) error { return s.AddPartitions(ctx, p.Topic, 2, false) }},
		"AlterDefaults": {admin, func(s *Session) error { return s.AlterDefaults(ctx, Alteration{}) }},
		"Reassign":      {admin, func(s *Session) error { return sitetest.ErrOf(s.Reassign(ctx, Reassignment{Name: p.Topic})) }},
		"GrowTopics":    {admin, func(s *Session) error { return s.GrowTopics(ctx, []Growth{{p.Topic, 2}}, false)[p.Topic] }},
		"Reconfigure":   {admin, func(s *Session) error { return sitetest.ErrOf(s.Reconfigure(ctx, p.Topic, nil, 2)) }},
		"AlterTopic":    {admin, func(s *Session) error { return s.AlterTopic(ctx, p.Topic, nil, false) }},
		"DeleteRecords": {admin, func(s *Session) error { return sitetest.ErrOf(s.DeleteRecords(ctx, p, 0)) }},
		"DeleteRecordsOf": {admin, func(s *Session) error {
			r := &RecordDeletion{Partition: p}
			s.DeleteRecordsOf(ctx, []*RecordDeletion{r})
			return r.Err
		}},
		"SeekOffsets": {admin, func(s *Session) error { return sitetest.ErrOf(s.SeekOffsets(ctx, []Partition{p}, Seek{})) }},
		"Partitions":  {view, func(s *Session) error { return sitetest.ErrOf(s.Partitions(ctx, p.Topic, 0, 1)) }},
		"Fetch":       {view, func(s *Session) error { return fetchOne(ctx, s, p, 0, 1, 0).Err }},
		"Describer":   {anyScope, func(s *Session) error { return sitetest.ErrOf(s.Describer(ctx, []string{p.Topic})(p.Topic)) }},
		"Preload": {toProduce.Scopes, func(s *Session) error {
			return sitetest.ErrOf(s.Preload(ctx, []Partition{p, p}).openPartition(ctx, toProduce, p))
		}},
		"ReadFromOffset": {view, func(s *Session) error {
			_, _, err := s.ReadFromOffset(ctx, topic.DefaultPrefix.Stream(p.Topic, 0), 0, broker.Range{})
			return err
		}},
		"StartAtOffset": {view, func(s *Session) error {
			return sitetest.ErrOf(s.StartAtOffset(ctx, topic.DefaultPrefix.Stream(p.Topic, 0), 0))
		}},
		"ForProduce": {[]string{access.Append}, func(s *Session) error {
			return sitetest.ErrOf(s.ForProduce().Produce(ctx, Produce{Topic: p.Topic, TransactionalID: "a"}))
		}},
		"ProducingTo": {[]string{access.Append}, func(s *Session) error {
			return sitetest.ErrOf(s.ProducingTo(0).Produce(ctx, Produce{Topic: p.Topic}))
		}},
		"ForProduceWith": {[]string{access.Append}, func(s *Session) error {
			return sitetest.ErrOf(s.ForProduceWith(s.ForProduce()).Produce(ctx, Produce{Topic: p.Topic, TransactionalID: "a"}))
		}},
		"AuthorizeImport": {admin, func(s *Session) error { return s.AuthorizeImport(ctx, p.Topic) }},
		"CheckImport":     {admin, func(s *Session) error { return s.CheckImport(ctx, Import{Topic: p.Topic}) }},
		"Import":          {admin, func(s *Session) error { return sitetest.ErrOf(s.Import(ctx, Import{Topic: p.Topic})) }},
		"Producers": {view, func(s *Session) error {
			_, errs := s.Producers(ctx, []Partition{p})
			return errs[0]
		}},
		"ListOffsets": {view, func(s *Session) error {
			l := &OffsetLookup{Partition: p}
			s.ListOffsets(ctx, []*OffsetLookup{l})
			return l.Err
		}},
		"ListOffset": {view, func(s *Session) error {
			_, _, err := s.ListOffset(ctx, p, Latest)
			return err
		}},
	}
}

type topicOperation struct {
	scopes []string
	call   func(*Session) error
}

// The broker has no parts, so an operation that looks anything up before its check panics.
func TestTopicOperationsCheckTheName(t *testing.T) {
	t.Parallel()
	for _, name := range sitetest.OwnMethods[*Session, *Service]() {
		if name == "Sizes" || name == "Defaults" { // see TestConfigsAndSizesNeedRights
			continue
		}
		// See TestLimitedTokenSeesOnlyItsTopics for the listings.
		if _, ok := topicOperations(t.Context())[name]; !ok && name != "NameOf" && name != "Metadata" && name != "Topics" {
			t.Errorf("add Session.%s to topicOperations", name)
		}
	}
	for name, op := range topicOperations(t.Context()) {
		withoutACLs := broker.Parts{Catalog: memory.New(memory.Options{})}.New(broker.RoleWriter, broker.Options{})
		withoutACLs.PrefixCache().Set(topic.DefaultPrefix)
		withoutACLs.Directory().Set(&acl.Snapshot{})
		if err := op.call(New(withoutACLs).as(broker.Caller{Principal: acl.Principal{Name: "User:a"}})); !chainread.IsAny(err, access.ErrForbidden) {
			t.Errorf("%s as a principal without ACLs: %v", name, err)
		}
		for _, scope := range anyScope {
			b := broker.Parts{Catalog: memory.New(memory.Options{})}.New(broker.RoleWriter, broker.Options{Tokens: sitetest.TeamToken(scope)})
			b.PrefixCache().Set(topic.DefaultPrefix)
			if err := op.call(New(b).as(broker.Caller{})); !chainread.IsAny(err, access.ErrForbidden) || chainread.IsAny(err, access.ErrLimited) != slices.Contains(op.scopes, scope) {
				t.Errorf("%s with the scope %s: %v", name, scope, err)
			}
		}
	}
}
