package kafka

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// oddTimestamps has every unit and extreme, and neighbours that share a stand-in time.
var oddTimestamps = []int64{
	testMillis, records.MaxMillis, testMillis * 1e3, testMillis*1e3 + 2, testMillis + 1, -5, -testMillis * 1e6,
	testMillis * 1e6, math.MinInt64, math.MaxInt64 - 1, math.MaxInt64, testMillis + 2,
}

// stampedRecords are for a batch whose base timestamp is testMillis.
func stampedRecords(timestamps []int64) (all []kmsg.Record) {
	for _, millis := range timestamps {
		all = append(all, kmsg.Record{TimestampDelta64: millis - testMillis, Value: make([]byte, 200)})
	}
	return all
}

// decodeBatches is decodeBatch for several batches at any offsets.
func decodeBatches(data []byte) (all []topic.Record, _ error) {
	for len(data) > 0 {
		size := batchLengthAt + 4 + binary.BigEndian.Uint32(data[batchLengthAt:])
		clear(data[:batchLengthAt])
		decoded, err := decodeBatch(&records.Decompressor{Limit: usualBatchBytes}, data[:size])
		if err != nil {
			return nil, err
		}
		all, data = append(all, decoded...), data[size:]
	}
	return all, nil
}

func timestampsOf(all []topic.Record) (timestamps []int64) {
	for i := range all {
		timestamps = append(timestamps, all[i].Timestamp())
	}
	return timestamps
}

func TestEveryTimestampIsKeptAndFound(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	codecs := compressors()
	codecs["plain"] = func(*kmsg.RecordBatch) {}
	for _, name := range []string{"plain", "snappy"} {
		c.createTopic(name)
		retried := slices.Clone(oddTimestamps)
		slices.Reverse(retried)
		for _, timestamps := range [][]int64{oddTimestamps, retried} {
			p := c.produce(produceOf(name, -1, batchOf(func(b *kmsg.RecordBatch) {
				codecs[name](b)
				b.ProducerID, b.ProducerEpoch, b.FirstSequence = 1, 0, 0
			}, stampedRecords(timestamps)...)))
			if p.ErrorCode != codeNone || p.BaseOffset != 0 {
				t.Fatalf("%s: %+v", name, p)
			}
		}
		data := c.fetch(fetchOf(name, 0, patience)).RecordBatches
		if n := binary.BigEndian.Uint32(data[batchCountAt:]); n != 2 {
			t.Errorf("%s: the first batch has %d records, want only the 2 with ordinary timestamps", name, n)
		}
		if got := timestampsOf(must(decodeBatches(data))); !slices.Equal(got, oddTimestamps) {
			t.Errorf("%s: got %d", name, got)
		}
		for since, want := range map[int64]int64{-3: 10, 0: 0, testMillis + 1: 1, records.MaxMillis + 1: 2, testMillis*1e3 + 1: 3, testMillis*1e3 + 3: 7, math.MaxInt64: 10} {
			got := roundTrip[*kmsg.ListOffsetsResponse](c, &kmsg.ListOffsetsRequest{Version: 7, Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: since, CurrentLeaderEpoch: -1}}},
			}}).Topics[0].Partitions[0]
			if got.Offset != want || got.Timestamp != oddTimestamps[want] {
				t.Errorf("%s: timestamp %d found %+v, want offset %d", name, since, got, want)
			}
		}
	}
}

func TestLogAppendTimeReplacesDistantTimestampsInAPackedBatch(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	c.createTopic("t")
	c.replaceConfigs("message.timestamp.type", "LogAppendTime")
	at := c.produce(produceOf("t", -1, batchOf(compressors()["snappy"], stampedRecords(oddTimestamps)...))).LogAppendTime
	expanded := must(decodeBatches(c.fetch(fetchOf("t", 1, patience)).RecordBatches))
	if got := timestampsOf(expanded); !slices.Equal(got, slices.Repeat([]int64{at}, len(oddTimestamps)-1)) {
		t.Errorf("appended at %d, but got %d", at, got)
	}
}

func TestSpanKeepsEveryTimestamp(t *testing.T) {
	t.Parallel()
	appended := storedBatch(func(b *kmsg.RecordBatch) { b.Attributes, b.MaxTimestamp = appendTimeBit, math.MaxInt64 }, 50, 0)
	data := slices.Concat(batchOf(nil, stampedRecords(oddTimestamps)...), appended)
	var got []int64
	err := decodeSpan(t, decodingServer(), importwire.Span{To: 51}, data, func(b topic.Batch) { got = append(got, timestampsOf(b.Records)...) })
	if err != nil || !slices.Equal(got, slices.Concat(oddTimestamps, []int64{math.MaxInt64})) {
		t.Errorf("got %d, %v", got, err)
	}
}
