package telemetry

import "github.com/strandline/strandline/internal/kafka/relay"

func observeHops(s sink, st relay.RouterStats) {
	s.put("strandline_kafka_entry_shards_without_port", float64(st.ShardsWithoutPort))
	s.put("strandline_kafka_entry_failing_owners", float64(len(st.Failing)))
	for _, reason := range []relay.HopFailure{relay.HopUnreachable, relay.HopRefused, relay.HopUnsupported, relay.HopMoved} {
		s.put("strandline_kafka_entry_failures_total", float64(st.Failures[reason]), string(reason))
	}
}

func observeLinks(s sink, st relay.Stats) {
	for route, bytes := range st.Bytes {
		s.put("strandline_kafka_entry_bytes_total", float64(bytes.Requests), relay.Route(route).String(), "request")
		s.put("strandline_kafka_entry_bytes_total", float64(bytes.Responses), relay.Route(route).String(), "response")
	}
	s.put("strandline_kafka_relay_requests_total", float64(st.Uploads), "put")
	s.put("strandline_kafka_relay_requests_total", float64(st.Downloads), "get")
	s.put("strandline_kafka_relay_failures_total", float64(st.FailedUploads), "put")
	s.put("strandline_kafka_relay_failures_total", float64(st.FailedDownloads), "get")
	s.put("strandline_kafka_relay_memory_bytes", float64(st.MemoryBytes))
	s.put("strandline_kafka_relay_crossing_clients", float64(len(st.Crossing)))
}
