package kafkaclients

import (
	"bytes"
	"math/rand/v2"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func setting(topic, name, value string) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}
}

func (s *session) configure(name, value string) {
	s.ask(setting(s.prefix+"a", name, value))
	s.settle()
}

// changePolicies uses records that are too young to be cleaned.
func changePolicies(s *session) {
	s.configure("retention.ms", "-1") // Kafka's cleaner would expire them by their timestamps
	s.configure("min.compaction.lag.ms", "1000000000000")
	s.configure("max.compaction.lag.ms", "5")
	for i, policy := range []string{"compact", "delete, compact", "compact,", "delete", "compact,delete,compact", "Compact", "compact"} {
		s.when = ""
		s.configure("cleanup.policy", policy)
		s.ask(&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.prefix + "a"}}})
		s.trim(s.prefix+"a", 0, 0)
		for n := range uint64(20) {
			s.Rand, s.when = rand.New(rand.NewPCG(uint64(i), n)), ""
			pick[step](s, produce, produceIdempotently, fetch, listOffsets)(s)
		}
	}
	s.configure("message.timestamp.before.max.ms", "1")
	s.put(newBatch(firstMillis, kmsg.Record{}, kmsg.Record{Key: []byte("late")}), single("late, and without a key"))
}

// keyed makes a batch of KEY=VALUE records. A key alone is a tombstone.
func keyed(millis int64, pairs string) kmsg.RecordBatch {
	var records []kmsg.Record
	for i, pair := range strings.Fields(pairs) {
		key, value, _ := bytes.Cut([]byte(pair), []byte("="))
		records = append(records, kmsg.Record{Key: key, Value: value, TimestampDelta64: int64(i)})
	}
	return newBatch(firstMillis+millis, records...)
}

// readCleaned compares what remains once both brokers have cleaned a partition.
func readCleaned(s *session) {
	name := s.prefix + "a"
	s.configure("segment.ms", "60000")
	s.configure("retention.ms", "-1")
	s.put(keyed(0, "a=old b=old"), keyed(10, "c=old d=1 =old"))
	s.putCompressed(9, keyed(20, "a=old b e=old f= c"))
	s.put(keyed(30, "e=old"), keyed(40, "a=2 c=3 =4 e"))
	s.put(keyed(100_000, "last=5")) // Kafka starts a segment for this timestamp, and cleans those before it
	s.configure("cleanup.policy", "compact,delete")
	s.configure("max.compaction.lag.ms", "1")
	req, end := s.fetchFirst(-1, -1), s.offset(name, 0, -1)
	// Kafka ends a reply at the end of a segment, so only the records before the last are compared.
	fetchCleaned := func(offset int64) {
		req.Topics[0].Partitions[0].FetchOffset = offset
		s.until("the cleaning", func() bool {
			resp := peek[*kmsg.FetchResponse](s, req)
			s.decodeRecords(req, resp.Topics[0])
			_, text, _ := strings.Cut(string(resp.Topics[0].Partitions[0].RecordBatches), ",")
			if text, _, _ = strings.Cut(text, `; 0@15 "last"`); strings.Contains(text, "old") || !strings.Contains(text, "0@14") {
				return false
			}
			resp.Topics[0].Partitions[0].RecordBatches = nil
			s.record(req, resp)
			s.transcript[len(s.transcript)-1].reply.fields["Records"] = &value{text: text}
			return true
		})
	}
	for offset := range end - 1 {
		fetchCleaned(offset)
	}
	for _, timestamp := range []int64{-1, -2, -3, 0, firstMillis + 12, firstMillis + 22, firstMillis + 30} {
		s.send(listOne(7, name, 0, timestamp))
	}
	for _, offset := range []int64{1, 5, 10} { // each is between two cleaned records
		s.trim(name, 0, offset)
		s.send(listOne(7, name, 0, -2))
		fetchCleaned(offset)
	}
}
