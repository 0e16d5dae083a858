package kafkaclients

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/testport"
)

const (
	zonePartitions = 48
	zoneRecords    = 960
	zoneValueBytes = 1 << 10
	leastLocal     = 0.8
)

var zones = []string{"a", "b", "c"}

// zoneMeter counts the bytes of Produce requests and Fetch responses of clients with the ID NAME.ZONE.
type zoneMeter struct {
	mu           sync.Mutex
	local, total map[string]int // by name
}

func (m *zoneMeter) counter(writerZone string) func(clientID string, bytes int) {
	return func(clientID string, bytes int) {
		m.mu.Lock()
		defer m.mu.Unlock()
		name, zone, _ := strings.Cut(clientID, ".")
		if m.total[name] += bytes; zone == writerZone {
			m.local[name] += bytes
		}
	}
}

func (m *zoneMeter) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.local, m.total = map[string]int{}, map[string]int{}
}

func (m *zoneMeter) expect(t *testing.T, name string, wantLocal bool) {
	t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	share := float64(m.local[name]) / float64(m.total[name])
	t.Logf("%s: %.1f%% of %d bytes stayed in their zone", name, 100*share, m.total[name])
	if m.total[name] < zoneRecords*zoneValueBytes {
		t.Errorf("%s: the proxies counted fewer bytes than the records have", name)
	}
	if (share >= leastLocal) != wantLocal {
		t.Errorf("%s: a share of at least %v: got %t, want %t", name, leastLocal, !wantLocal, wantLocal)
	}
}

// threeZones starts a writer with two shards in each zone, behind a metered proxy. It returns once
// each of them lists all the leaders of a new topic.
func threeZones(t *testing.T, topic string, m *zoneMeter) endpoint {
	deployment := deploymentIn(t.TempDir())
	strandline(t, append([]string{"topology", "set", "--shards", "6"}, deployment...)...)
	var writers []server
	for i, zone := range zones {
		front := testport.Address(t)
		s := serve(t, "", append([]string{
			"writer", "--dir", t.TempDir(), "--shards", fmt.Sprint(2*i, "-", 2*i+1), "--zone", zone, "--kafka-advertise", front,
			"--shared-window", "5ms", "--publish-rate", "1000", // the proxy forwards one request at a time
		}, deployment...)...)
		(&kafkaProxy{count: m.counter(zone)}).serve(t, front, s.Address)
		writers = append(writers, s)
	}
	// Replicas in all three zones would make every partition look local to an assignor.
	writers[0].cli(t, "topics", "create", topic, "--partitions", fmt.Sprint(zonePartitions), "--set", "replication.factor=3")
	for _, s := range writers {
		broker := openFranz(t, s.endpoint).SeedBrokers()[0]
		await(t, "list every leader", func() bool {
			resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(t.Context(), broker)
			return err == nil && resp.Topics[0].ErrorCode == 0 &&
				!slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.ErrorCode != 0 })
		})
	}
	return writers[0].endpoint
}

func openFranz(t *testing.T, e endpoint, options ...kgo.Opt) *kgo.Client {
	c, err := franz{}.open(job{endpoint: e}, options...)
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

// stableMembers is 0 while the group rebalances.
func stableMembers(t *testing.T, c *kgo.Client, j job) int {
	groups := []string{j.Group}
	if j.GroupProtocol == "consumer" {
		if resp, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: groups}).RequestWith(t.Context(), c); err == nil && resp.Groups[0].State == "Stable" {
			return len(resp.Groups[0].Members)
		}
	} else if resp, err := (&kmsg.DescribeGroupsRequest{Groups: groups}).RequestWith(t.Context(), c); err == nil && resp.Groups[0].State == "Stable" {
		return len(resp.Groups[0].Members)
	}
	return 0
}

func incompressible() []byte {
	value := make([]byte, zoneValueBytes)
	_, _ = rand.Read(value) // never fails
	return value
}

// TestZones counts the bytes that cross zones.
func TestZones(t *testing.T) {
	t.Parallel()
	t.Run("racks", stayInRacks)
	t.Run("entries", crossThroughEntries)
	t.Run("bucket", crossThroughBucket)
}

// stayInRacks has one client of each kind per zone, and records without keys.
func stayInRacks(t *testing.T) {
	t.Parallel()
	requireJava(t)
	var m zoneMeter
	m.reset()
	j := job{Topic: "orders"}
	j.endpoint = threeZones(t, j.Topic, &m)
	t.Run("groups", func(t *testing.T) { consumeInZones(t, j, &m) })
	for range zoneRecords / len(zones) {
		j.Records = append(j.Records, record{Value: incompressible()})
	}
	for name, c := range map[string]client{"java": javaClient{}, "franz-go": franz{}} {
		for _, zone := range zones {
			j.ClientID, j.Rack = name+"."+zone, zone
			must(t, c.produce(deadline(t), j))
		}
		m.expect(t, name, true)
	}
}

func consumeInZones(t *testing.T, j job, m *zoneMeter) {
	const control = "no-rack"
	protocols := map[string]string{"classic": "classic", "consumer": "consumer", control: "classic"}
	members := map[string][]*consumer{}
	for group, protocol := range protocols {
		for _, zone := range zones {
			j.Group, j.GroupProtocol, j.ClientID, j.Rack = group, protocol, group+"."+zone, zone
			if group == control {
				j.Rack = ""
			}
			members[group] = append(members[group], startConsumer(t, javaClient{}, j))
		}
	}
	c := openFranz(t, j.endpoint, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for j.Group, j.GroupProtocol = range protocols {
		await(t, "assign the partitions of "+j.Group, func() bool { return stableMembers(t, c, j) == len(zones) }, members[j.Group]...)
	}
	// The first round is not counted: it ends the fetches of earlier assignments.
	produced := 0
	for _, n := range []int{zonePartitions, zoneRecords} {
		m.reset()
		records := make([]*kgo.Record, n)
		for i := range records {
			records[i] = &kgo.Record{Topic: j.Topic, Partition: int32(i % zonePartitions), Value: incompressible()}
		}
		must(t, c.ProduceSync(deadline(t), records...).FirstErr())
		produced += n
		for group, own := range members {
			await(t, "consume in "+group, func() bool {
				seen := map[[2]int64]bool{}
				for _, member := range own {
					for _, r := range member.received() {
						seen[[2]int64{int64(r.Partition), r.Offset}] = true
					}
				}
				return len(seen) == produced
			}, own...)
		}
	}
	for group := range members {
		m.expect(t, group, group != control)
	}
}
