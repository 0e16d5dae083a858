package kafkaclients

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/effort"
)

// fleet is automatic writers with a minimum acknowledgement, behind one balancer.
type fleet struct {
	t        *testing.T
	dir      string
	balancer *balancer
	writers  []server // that are running, oldest first
}

// TestEntryFaults keeps the same clients running through every event that closes relayed connections.
func TestEntryFaults(t *testing.T) {
	effort.KafkaEcosystem(t)
	t.Parallel()
	requireJava(t)
	f := startFleet(t)
	load := startFaultLoad(t, endpoint{Address: f.balancer.address}, f.dir)
	survive := func(event string, cause func()) {
		t.Log(time.Now().Format(time.TimeOnly), event)
		load.begin()
		cause()
		before := metricsOf(t, f.writers).routed("same-zone")
		load.advance()
		if metricsOf(t, f.writers).routed("same-zone") == before {
			t.Fatalf("nothing was relayed after %s", event)
		}
	}
	survive("the start", func() {})
	survive("a move between running writers", func() {
		f.add()
		f.awaitOwners(3)
	})
	survive("a switch to an entry without shards", func() {
		f.balancer.use(f.add())
		f.balancer.disconnectAll()
	})
	survive("the death of that entry", func() { f.kill(3) })
	survive("the death of an owner", func() {
		f.kill(0)
		f.awaitOwners(2)
	})
	for _, shards := range []int{entryShards, 2} {
		survive(fmt.Sprint("a reshard to ", shards), func() { f.cli("topology", "set", "--shards", fmt.Sprint(shards), "--yes") })
	}
	load.finish()
}

// startFleet starts two writers with three shards.
func startFleet(t *testing.T) *fleet {
	f := &fleet{t: t, dir: t.TempDir(), balancer: startBalancer(t)}
	f.cli("topology", "set", "--shards", "3")
	f.cli("min-ack", "shared", "--yes")
	f.add()
	f.add()
	for topic, partitions := range map[string]int{streamedTopic: faultPartitions, transactedTopic: faultPartitions, "clicks": 2, "regions": 2, "results": 2} {
		f.writers[0].newTopic(t, topic, partitions)
	}
	f.awaitOwners(2)
	return f
}

func (f *fleet) cli(args ...string) { strandline(f.t, append(args, deploymentIn(f.dir)...)...) }

func (f *fleet) add() server {
	args := []string{"writer", "--shards", "auto", "--dir", f.t.TempDir(), "--kafka-entry-advertise", f.balancer.address}
	s := serveEntry(f.t, "", append(args, deploymentIn(f.dir)...)...)
	f.writers = append(f.writers, s)
	f.balancer.use(f.writers...)
	return s
}

func (f *fleet) kill(i int) {
	f.writers[i].kill(f.t)
	f.writers = slices.Concat(f.writers[:i], f.writers[i+1:])
	f.balancer.use(f.writers...)
}

// awaitOwners waits until n writers lead all partitions. It asks the listener whose brokers are writers.
func (f *fleet) awaitOwners(n int) {
	awaitLeaders(f.t, endpoint{Address: f.writers[0].listener}, n)
}

func awaitLeaders(t *testing.T, e endpoint, n int) {
	broker := openFranz(t, e).SeedBrokers()[0]
	await(t, fmt.Sprint("give the shards to ", n, " writers"), func() bool {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), broker)
		if err != nil {
			return false
		}
		leaders := map[int32]bool{}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				leaders[p.Leader] = true
			}
		}
		return len(leaders) == n && !leaders[-1]
	})
}
