package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/kafka/transactions"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// viewedItems is enough partitions, groups and transactional IDs for each shard to have some.
const viewedItems = 24

// viewedWriter runs handlers without a socket.
type viewedWriter struct {
	*sitetest.Writer
	t      *testing.T
	server *Server
}

func startViewed(x *sitetest.Site, zone string, shards ...segment.Shard) *viewedWriter {
	w := &viewedWriter{t: x.T}
	w.Writer = x.Start(func(n *node.Node, log *localtier.Writer, top catalog.Topology) []sitetest.Task {
		b := must(broker.New(n, broker.RoleWriter, broker.Options{}))
		b.Serve(log, top)
		services := stack.New(b)
		x.Must(services.Topics.Enable(x.T.Context(), topics.Options{Advertise: zone + ".invalid:9092", Zone: zone}))
		w.server = NewServer(services, Options{Memory: memlimit.NewPool(256 << 20)})
		return []sitetest.Task{services.Topics.Run}
	}, shards...)
	time.Sleep(time.Second)
	return w
}

// at returns a request on a shard's port, through an entry with so many shard ports.
func (w *viewedWriter) at(shard, ports int) *call {
	c := &conn{server: w.server, reading: w.t.Context(), open: w.t.Context(), age: w.server.stack.Transactions.Connect()}
	c.entry = &relay.View{Host: "entry.invalid", Port: 9100, Shards: ports, Shard: shard}
	return &call{session: c.session(), conn: c}
}

func (w *viewedWriter) createTopic() {
	spec := topics.NewTopic{Name: "t", Partitions: viewedItems, Factor: 3}
	must(0, w.at(0, 1).topics().CreateTopics(w.t.Context(), []topics.NewTopic{spec})[0].Err)
}

func wantPrinted[T any](t *testing.T, what string, got T, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("%s: got %v, want %s", what, got, want)
	}
}

// inDegradedSite has four shards. Shard 0 has lost its owner, and the tests give shard 3 no port.
func inDegradedSite(t *testing.T, test func(*testing.T, *viewedWriter)) {
	sitetest.Run(t, 4, func(t *testing.T, x *sitetest.Site) {
		startViewed(x, "a", 0).Stop()
		startViewed(x, "b", 1)
		w := startViewed(x, "c", 2, 3)
		w.createTopic()
		test(t, w)
	})
}

func TestEntryShowsShardsAsBrokers(t *testing.T) {
	inDegradedSite(t, func(t *testing.T, w *viewedWriter) {
		for shard := relay.Bootstrap; shard < 3; shard++ {
			c := w.at(shard, 3)
			m := c.metadata(t.Context(), &kmsg.MetadataRequest{Version: 12})
			cluster := c.describeCluster(t.Context(), kmsg.NewPtrDescribeClusterRequest())
			var listed, described []string
			for _, b := range m.Brokers {
				listed = append(listed, fmt.Sprintf("%d=%s:%d/%s", b.NodeID, b.Host, b.Port, nullAsEmpty(b.Rack)))
			}
			for _, b := range cluster.Brokers {
				described = append(described, fmt.Sprintf("%d=%s:%d/%s", b.NodeID, b.Host, b.Port, nullAsEmpty(b.Rack)))
			}
			const brokers = "[0=entry.invalid:9101/a 1=entry.invalid:9102/b 2=entry.invalid:9103/c]"
			wantPrinted(t, "Metadata", listed, brokers)
			wantPrinted(t, "DescribeCluster", described, brokers)
			wantPrinted(t, "the controller", []int32{m.ControllerID, cluster.ControllerID}, "[2 2]")
			page := c.describeTopicPartitions(t.Context(), kmsg.NewPtrDescribeTopicPartitionsRequest())
			for i := range int32(viewedItems) {
				want := []string{"-1 -1 [0 0 0]", "1 -1 [1 1 1]", "2 -1 [2 2 2]", "-1 -1 [0 0 0]"}[segment.ShardOf(topic.DefaultPrefix.Stream("t", i), 4)]
				p, q := m.Topics[0].Partitions[i], page.Topics[0].Partitions[i]
				wantPrinted(t, "the leader, epoch and replicas", fmt.Sprint(p.Leader, p.LeaderEpoch, p.Replicas), want)
				wantPrinted(t, "DescribeTopicPartitions", fmt.Sprint(q.LeaderID, q.LeaderEpoch, q.Replicas), want)
			}
		}
		for ports, want := range map[int]string{1: "1 0", 2: "2 1", 32: "4 2"} {
			refused := &kmsg.MetadataRequest{Version: 11, Topics: []kmsg.MetadataRequestTopic{{TopicID: topics.UUID{1}}}}
			m := w.at(0, ports).metadata(t.Context(), refused)
			wantPrinted(t, "the broker count and controller", fmt.Sprint(len(m.Brokers), m.ControllerID), want)
		}
	})
}

func TestShardKeepsItsReplicasWithoutAnOwner(t *testing.T) {
	lists := newReplicaLists(topics.Metadata{Brokers: []topic.Endpoint{{ID: 0, Rack: "a"}, {ID: 1, Rack: "b"}}})
	p := lists.describe(topics.TopicLeaders{Leaders: []int32{topics.NoLeader}, Shards: []segment.Shard{1}}, 0)
	wantPrinted(t, "the replicas", p.Replicas, "[1]")
}

func TestEntryNamesShardsAsCoordinators(t *testing.T) {
	inDegradedSite(t, func(t *testing.T, w *viewedWriter) {
		const unavailable = "15 -1=:-1"
		c := w.at(relay.Bootstrap, 3)
		find := func(keyType int8, key string) string {
			at := c.coordinatorOf(t.Context(), keyType, key)
			return fmt.Sprintf("%d %d=%s:%d", at.ErrorCode, at.NodeID, at.Host, at.Port)
		}
		for i := range viewedItems {
			key := fmt.Sprint("key-", i)
			want := []string{"0 0=entry.invalid:9101", "0 1=entry.invalid:9102", "0 2=entry.invalid:9103", unavailable}
			wantPrinted(t, "transactional ID "+key, find(1, key), want[transactions.ShardOf(key, c.session.Shards())])
			want[0] = unavailable
			wantPrinted(t, "group "+key, find(0, key), want[segment.ShardOf(key, 4)])
		}
	})
}

func TestEntryHasTheConfigsOfShardBrokers(t *testing.T) {
	inDegradedSite(t, func(t *testing.T, w *viewedWriter) {
		const kind = kmsg.ConfigResourceTypeBroker
		listed := w.at(relay.Bootstrap, 3).listConfigResources(t.Context(), &kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: []int8{int8(kind)}})
		var ids []string
		for shard, r := range listed.ConfigResources {
			for _, config := range must(w.at(shard, 3).configsOf(t.Context(), kind, r.Name, nil)) {
				if strings.HasSuffix(config.Name, ".id") {
					ids = append(ids, *config.Value)
				}
			}
		}
		wantPrinted(t, "broker.id and node.id", ids, "[0 0 1 1 2 2]")
	})
}

func TestShardBrokerTakesOnlyItsOwnBatches(t *testing.T) {
	inDegradedSite(t, func(t *testing.T, w *viewedWriter) {
		c := w.at(2, 4)
		for i := range int32(viewedItems) {
			want := codeNotLeaderOrFollower
			if segment.ShardOf(topic.DefaultPrefix.Stream("t", i), 4) == 2 {
				want = codeNone
			}
			err := c.conn.producerSession(c.session).CheckProduce(t.Context(), topics.Produce{Topic: "t", Partition: i})
			wantGroupCode(t, fmt.Sprint("partition ", i), produceCode(err), want)
		}
	})
}

// fill creates groups, transactional IDs and partitions. The writer must own every shard.
func (w *viewedWriter) fill() {
	w.createTopic()
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	c := w.at(relay.Bootstrap, 1)
	for i := range viewedItems {
		name := fmt.Sprint("key-", i)
		c.offsetCommit(ctx, &kmsg.OffsetCommitRequest{Version: 8, Group: name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}},
		}})
		p := c.initProducerID(ctx, &kmsg.InitProducerIDRequest{TransactionalID: &name, TransactionTimeoutMillis: 3_600_000, ProducerID: -1, ProducerEpoch: -1})
		c.addOffsetsToTxn(ctx, &kmsg.AddOffsetsToTxnRequest{TransactionalID: name, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Group: name})
	}
}

// list returns the items and error codes of a broker's four listings.
func (w *viewedWriter) list(shard, ports int) (items []string, codes []int16) {
	c, ctx := w.at(shard, ports), w.t.Context()
	add := func(kind, name string, in segment.Shard) {
		items = append(items, kind+" "+name)
		if shard != relay.Bootstrap && int(in) < ports && int(in) != shard {
			w.t.Errorf("broker %d lists %s %s of shard %d", shard, kind, name, in)
		}
	}
	groups, dirs := c.listGroups(ctx, &kmsg.ListGroupsRequest{}), c.describeLogDirs(ctx, &kmsg.DescribeLogDirsRequest{})
	for _, g := range groups.Groups {
		add("group", g.Group, c.session.ChainOf(g.Group).Shard)
	}
	for _, t := range dirs.Dirs[0].Topics {
		for _, p := range t.Partitions {
			stream := topic.DefaultPrefix.Stream(t.Topic, p.Partition)
			add("partition", stream, c.session.ChainOf(stream).Shard)
		}
	}
	codes = []int16{groups.ErrorCode, dirs.ErrorCode}
	for kind, states := range map[string][]string{"ID": nil, "transaction": {"Ongoing"}} {
		resp := c.listTransactions(ctx, &kmsg.ListTransactionsRequest{StateFilters: states, DurationFilterMillis: -1})
		for _, p := range resp.TransactionStates {
			add(kind, p.TransactionalID, transactions.ShardOf(p.TransactionalID, c.session.Shards()))
		}
		codes = append(codes, resp.ErrorCode)
	}
	return items, codes
}

func (w *viewedWriter) wantEachListedOnce(ports int, brokers ...int) {
	w.t.Helper()
	var all []string
	for _, shard := range brokers {
		items, codes := w.list(shard, ports)
		wantPrinted(w.t, "the error codes", codes, "[0 0 0 0]")
		all = append(all, items...)
	}
	if different := len(distinct(slices.Clone(all), itself)); len(all) != 4*viewedItems || different != len(all) {
		w.t.Errorf("brokers %v list %d items, %d of them different, want %d", brokers, len(all), different, 4*viewedItems)
	}
}

func TestEntryListsEachItemOnce(t *testing.T) {
	sitetest.Run(t, 4, func(t *testing.T, x *sitetest.Site) {
		w := startViewed(x, "a")
		w.fill()
		w.wantEachListedOnce(32, 0, 1, 2, 3)
		w.wantEachListedOnce(32, relay.Bootstrap)
		w.wantEachListedOnce(2, 0, 1)
		w.Stop()

		w = startViewed(x, "b", 1) // the other shards have no owner
		w.wantEachListedOnce(32, 0, 1, 2, 3)
		w.Stop()

		x.Reshard(2)
		_, codes := w.list(0, 32)
		wantPrinted(t, "the codes in the old epoch", codes, "[16 56 16 16]")
		w = startViewed(x, "c")
		w.wantEachListedOnce(32, 0, 1)
		w.wantEachListedOnce(32, 0, 1, 2, 3) // the client's brokers are from before the reshard
	})
}

// kafka-ui reads the version as a decimal number, and needs 2.3 for IncrementalAlterConfigs.
func TestBrokerReportsAVersion(t *testing.T) {
	inDegradedSite(t, func(t *testing.T, w *viewedWriter) {
		var versions []string
		for _, config := range must(w.at(0, 3).configsOf(t.Context(), kmsg.ConfigResourceTypeBroker, "0", nil)) {
			if config.Name == "inter.broker.protocol.version" && config.ReadOnly {
				versions = append(versions, *config.Value)
			}
		}
		wantPrinted(t, "the version", versions, "[4.0]")
	})
}
