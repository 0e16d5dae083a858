package kafka

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/server/memlimit"
)

func (c *testClient) createAll(all ...kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsResponseTopic {
	c.t.Helper()
	return roundTrip[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{Version: 7, Topics: all}).Topics
}

// replaceConfigs leaves one config set on the topic t.
func (c *testClient) replaceConfigs(name, value string) {
	c.t.Helper()
	got := roundTrip[*kmsg.AlterConfigsResponse](c, &kmsg.AlterConfigsRequest{Version: 2, Resources: []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: name, Value: &value}}},
	}}).Resources[0]
	if got.ErrorCode != codeNone {
		c.t.Fatal(*got.ErrorMessage)
	}
}

func TestCreateTopicsRefusals(t *testing.T) {
	t.Parallel()
	spec := func(name string, partitions int32, factor int16, assigned ...int32) kmsg.CreateTopicsRequestTopic {
		out := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: factor}
		for _, p := range assigned {
			out.ReplicaAssignment = append(out.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{1}})
		}
		return out
	}
	var codes []int16
	for _, got := range startServer(t, testOptions{}).dial(t).createAll(
		spec("a", 0, 1), spec("b", 1, 0), spec("c", 1, -1, 0), spec("d", -1, -1, 0, 2), spec("e", -1, -1, 1, 0), spec("f", 1, 1), spec("f", 1, 1),
	) {
		codes = append(codes, got.ErrorCode)
	}
	if !slices.Equal(codes, []int16{codeInvalidPartitions, codeNone, codeNone, codeNone, codeNone, codeInvalidRequest}) {
		t.Error(codes)
	}
}

func TestDescribeConfigsAndSizes(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	c.createTopic("t")
	c.replaceConfigs("preallocate", " TRUE")
	listed := roundTrip[*kmsg.ListConfigResourcesResponse](c, &kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: []int8{2, 4}})
	req := &kmsg.DescribeConfigsRequest{Version: 4, IncludeSynonyms: true}
	for _, r := range listed.ConfigResources {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceType(r.Type), ResourceName: r.Name, ConfigNames: []string{"preallocate", "message.max.bytes"},
		})
	}
	var got []string
	for _, r := range roundTrip[*kmsg.DescribeConfigsResponse](c, req).Resources {
		for _, s := range r.Configs[0].ConfigSynonyms {
			got = append(got, fmt.Sprintf("%s=%s/%d", s.Name, *s.Value, s.Source))
		}
	}
	if !slices.Equal(got, []string{"message.max.bytes=1048588/5", "preallocate=true/1", "log.preallocate=false/5"}) {
		t.Error(got)
	}
	c.produce(produceOf("t", -1, batchOf(nil, kmsg.Record{Value: make([]byte, 5000)})))
	if dir := roundTrip[*kmsg.DescribeLogDirsResponse](c, &kmsg.DescribeLogDirsRequest{Version: 5}).Dirs[0]; dir.Topics[0].Partitions[0].Size/1000 != 5 {
		t.Errorf("%+v", dir)
	}
}

func TestProducedTimestamps(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	c.createTopic("t")
	send := func(sequence int32, at int64) kmsg.ProduceResponseTopicPartition {
		return c.produce(produceOf("t", -1, batchOf(func(b *kmsg.RecordBatch) {
			b.ProducerID, b.ProducerEpoch, b.FirstSequence, b.FirstTimestamp = 1, 0, sequence, at
		}, kmsg.Record{})))
	}
	c.replaceConfigs("message.timestamp.after.max.ms", "3600000")
	if p := send(0, testMillis*1e6); p.ErrorCode != codeInvalidTimestamp || len(p.ErrorRecords) != 1 {
		t.Errorf("nanoseconds: %+v", p)
	}
	send(0, -1)
	c.replaceConfigs("message.timestamp.type", "LogAppendTime")
	first := send(1, testMillis*1e6).LogAppendTime
	eventually(t, "the next millisecond", func() bool { return time.Now().UnixMilli() > first })
	second := send(2, 5).LogAppendTime
	if retry := send(1, 6); first < testMillis || retry.LogAppendTime != first || retry.BaseOffset != 1 {
		t.Errorf("appended at %d, and the retry got %+v", first, retry)
	}
	c.replaceConfigs("segment.ms", "1")
	send(3, 7)
	var got [][3]int64
	eventually(t, "four batches", func() bool {
		for data := c.fetch(fetchOf("t", int64(len(got)), patience)).RecordBatches; len(recordsOf(t, data)) > 0; {
			var b kmsg.RecordBatch
			must(0, b.ReadFrom(data))
			got, data = append(got, [3]int64{b.FirstOffset, int64(b.Attributes), b.MaxTimestamp}), data[12+b.Length:]
		}
		return len(got) >= 4
	})
	if want := [][3]int64{{0, 0, -1}, {1, appendTimeBit, first}, {2, appendTimeBit, second}, {3, 0, 7}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestProduceByID(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	req := produceOf("", 1, valueBatch("v"))
	req.Version = produceByID
	for range 2 {
		id := c.createAll(kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: 1, ReplicationFactor: 1})[0].TopicID
		if p := c.produce(req); p.ErrorCode != codeUnknownTopicID {
			t.Errorf("an earlier ID: %+v", p)
		}
		req.Topics[0].TopicID = id
		if got := roundTrip[*kmsg.ProduceResponse](c, req).Topics[0]; got.TopicID != id || got.Partitions[0].BaseOffset != 0 {
			t.Errorf("%+v", got)
		}
		roundTrip[*kmsg.DeleteTopicsResponse](c, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"t"}})
	}
}

func TestBatchBeyondAFrame(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	c := startServer(t, testOptions{Options: Options{Memory: memlimit.NewPool(4 * 18 << 20)}}).dial(t)
	c.createTopic("t")
	c.replaceConfigs("max.message.bytes", "30000000")
	records := slices.Repeat([]kmsg.Record{{Value: make([]byte, 1<<20)}}, 18)
	if p := c.produce(produceOf("t", 1, batchOf(nil, records...))); p.ErrorCode != codeMessageTooLarge {
		t.Errorf("over a quarter of the memory: %+v", p)
	}
	if p := c.produce(produceOf("t", -1, batchOf(compressors()["snappy"], records[:17]...))); p.BaseOffset != 0 {
		t.Fatalf("%+v", p)
	}
	wantRecords(t, recordsOf(t, c.fetch(fetchOf("t", 16, patience)).RecordBatches), records[:1], 16)
}

func TestDefaultRecordLimit(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	c.createTopic("t")
	large := produceOf("t", 1, batchOf(nil, kmsg.Record{Value: make([]byte, 2<<20)}))
	for _, step := range []struct {
		name, value       string
		altered, produced int16
	}{
		{"max.message.bytes", "3000000", codeInvalidRequest, codeMessageTooLarge},
		{"message.max.bytes", "3000000", codeNone, codeNone},
		{"log.retention.ms", "0", codeInvalidRequest, codeNone},
		{"log.retention.ms", "-1", codeNone, codeMessageTooLarge}, // this request resets the others
	} {
		altered := roundTrip[*kmsg.AlterConfigsResponse](c, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: step.name, Value: &step.value}}},
		}}).Resources[0].ErrorCode
		if produced := c.produce(large).ErrorCode; altered != step.altered || produced != step.produced {
			t.Errorf("%+v: got the codes %d and %d", step, altered, produced)
		}
	}
}
