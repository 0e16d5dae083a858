package kafkaclients

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ignoreMarkers makes Kafka's offsets comparable with Strandline's, which stay as they are.
// The script must then use one topic, and one record in each batch.
func (s *session) ignoreMarkers() {
	if s.broker.barriers > 0 {
		s.stored = map[int32][]int64{}
	}
}

// withoutMarkers returns what an offset would be if the ends of transactions took none.
func (s *session) withoutMarkers(partition int32, offset int64) int64 {
	if s.stored == nil || offset < 0 {
		return offset
	}
	before, _ := slices.BinarySearch(s.stored[partition], offset)
	return int64(before)
}

// discountMarkers applies withoutMarkers to a reply about one partition.
func (s *session) discountMarkers(resp kmsg.Response) {
	if s.stored == nil {
		return
	}
	switch resp := resp.(type) {
	case *kmsg.ProduceResponse:
		p := &resp.Topics[0].Partitions[0]
		if p.ErrorCode == 0 && !slices.Contains(s.stored[p.Partition], p.BaseOffset) {
			s.stored[p.Partition] = append(s.stored[p.Partition], p.BaseOffset)
		}
		p.BaseOffset = s.withoutMarkers(p.Partition, p.BaseOffset)
	case *kmsg.FetchResponse:
		p := &resp.Topics[0].Partitions[0]
		p.HighWatermark, p.LastStableOffset = s.withoutMarkers(p.Partition, p.HighWatermark), s.withoutMarkers(p.Partition, p.LastStableOffset)
	case *kmsg.ListOffsetsResponse:
		p := &resp.Topics[0].Partitions[0]
		p.Offset = s.withoutMarkers(p.Partition, p.Offset)
	case *kmsg.DescribeProducersResponse:
		p := &resp.Topics[0].Partitions[0]
		for i, producer := range p.ActiveProducers {
			p.ActiveProducers[i].CurrentTxnStartOffset = s.withoutMarkers(p.Partition, producer.CurrentTxnStartOffset)
		}
	}
}
