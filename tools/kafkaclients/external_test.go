package kafkaclients

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/testport"
)

// TestExternalListener asks both listeners of a writer for every address. The third writer has
// no external listener, as during the rollout that adds one.
func TestExternalListener(t *testing.T) {
	t.Parallel()
	dir, topic := t.TempDir(), "orders"
	deployment := []string{"--catalog", "sqlite://" + dir + "/catalog.db", "--store", "standard=file://" + dir + "/bucket"}
	strandline(t, append([]string{"topology", "set", "--shards", "3"}, deployment...)...)
	first := testport.Address(t)
	var writers []server
	for shard, flags := range [][]string{
		{"--kafka-external", first},
		{"--kafka-external", "127.0.0.1:0", "--kafka-external-advertise", "second.invalid:30942"},
		nil,
	} {
		writers = append(writers, serve(t, "", slices.Concat([]string{"writer", "--dir", t.TempDir(), "--shards", fmt.Sprint(shard)}, flags, deployment)...))
	}
	writers[0].newTopic(t, topic, 24)
	outside := writers[0].endpoint
	outside.Address = first
	inner, outer := openFranz(t, writers[0].endpoint).SeedBrokers()[0], openFranz(t, outside).SeedBrokers()[0]

	var want map[string]namedBroker
	await(t, "list every leader", func() bool {
		want = namedBrokers(t, inner, topic)
		return !slices.ContainsFunc(slices.Collect(maps.Values(want)), func(b namedBroker) bool { return b.address == "" })
	})
	external, seen := map[string]string{writers[0].Address: first, writers[1].Address: "second.invalid:30942", writers[2].Address: ""}, map[string]bool{}
	got := namedBrokers(t, outer, topic)
	for role, b := range want {
		address, known := external[b.address]
		if seen[b.address] = true; !known {
			t.Errorf("%s: the first listener names %s", role, b.address)
		}
		if b.address = address; address == "" {
			b = namedBroker{}
		}
		if got[role] != b {
			t.Errorf("%s: the external listener names %v, want %v", role, got[role], b)
		}
	}
	if len(seen) != len(writers) {
		t.Errorf("the first listener names only %v", seen)
	}
}

// namedBroker is zero for a leader or coordinator that is not available.
type namedBroker struct {
	id      int32
	address string
}

// namedBrokers returns the brokers in all replies that name one, by their role there.
func namedBrokers(t *testing.T, to kmsg.Requestor, topic string) map[string]namedBroker {
	named := map[string]namedBroker{}
	m, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(t.Context(), to)
	must(t, err)
	for _, b := range m.Brokers {
		named[fmt.Sprint("broker ", b.NodeID)] = namedBroker{b.NodeID, fmt.Sprint(b.Host, ":", b.Port)}
	}
	var keys []string
	for _, p := range m.Topics[0].Partitions {
		leader, listed := named[fmt.Sprint("broker ", p.Leader)]
		if !listed && p.ErrorCode != kerr.LeaderNotAvailable.Code {
			t.Errorf("partition %d has the unlisted leader %d and code %d", p.Partition, p.Leader, p.ErrorCode)
		}
		named[fmt.Sprint("partition ", p.Partition)], keys = leader, append(keys, fmt.Sprint("key", p.Partition))
	}
	cluster, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(t.Context(), to)
	must(t, err)
	for _, b := range cluster.Brokers {
		named[fmt.Sprint("described ", b.NodeID)] = namedBroker{b.NodeID, fmt.Sprint(b.Host, ":", b.Port)}
	}
	for kind := range int8(2) {
		found, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKeys: keys}).RequestWith(t.Context(), to)
		must(t, err)
		for _, c := range found.Coordinators {
			var b namedBroker
			if c.ErrorCode != kerr.CoordinatorNotAvailable.Code {
				b = namedBroker{c.NodeID, fmt.Sprint(c.Host, ":", c.Port)}
			}
			named[fmt.Sprint("coordinator ", kind, " ", c.Key)] = b
		}
	}
	return named
}
