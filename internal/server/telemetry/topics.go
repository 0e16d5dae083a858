package telemetry

import (
	"github.com/strandline/strandline/internal/kafka/topics"
)

func topicTable() []Group {
	return []Group{{Title: "Topics", From: []string{Up, Writer}, Metrics: []Metric{
		{Name: "strandline_topic_records_total", Kind: Counter, Unit: None, Labels: []string{"topic", "direction"}, Help: "Records that Kafka clients produced (in) and fetched (out), without retries of stored idempotent batches.", eventual: true},
		{Name: "strandline_topic_bytes_total", Kind: Counter, Unit: Bytes, Labels: []string{"topic", "direction"}, Help: "Bytes of those batches as sent, after any compression.", eventual: true},
		{Name: "strandline_topic_size_bytes", Kind: Gauge, Unit: Bytes, Labels: []string{"topic"}, Help: "Uploaded bytes in this writer's partitions, as retention.bytes counts them.", eventual: true},
	}}}
}

func observeTopics(s sink, m topics.Metrics) {
	for name, t := range m.Traffic {
		s.put("strandline_topic_records_total", float64(t.RecordsIn), name, "in")
		s.put("strandline_topic_records_total", float64(t.RecordsOut), name, "out")
		s.put("strandline_topic_bytes_total", float64(t.BytesIn), name, "in")
		s.put("strandline_topic_bytes_total", float64(t.BytesOut), name, "out")
	}
	for name, size := range m.Sizes {
		s.put("strandline_topic_size_bytes", float64(size), name)
	}
}
