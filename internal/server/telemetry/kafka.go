package telemetry

import (
	"strconv"

	"github.com/strandline/strandline/internal/kafka"
)

func observeKafka(s sink, st kafka.Stats) {
	s.put("strandline_kafka_connections", float64(st.Connections))
	s.put("strandline_kafka_pending_bytes", float64(st.PendingBytes))
	s.put("strandline_kafka_records_total", float64(st.Produced), "Produce")
	s.put("strandline_kafka_records_total", float64(st.Fetched), "Fetch")
	for cause, n := range st.Fenced {
		s.put("strandline_kafka_producers_fenced_total", float64(n), string(cause))
	}
	for name, n := range st.Requests {
		s.put("strandline_kafka_requests_total", float64(n), name)
	}
	for e, n := range st.Errors {
		s.put("strandline_kafka_partition_errors_total", float64(n), e.Request, strconv.Itoa(int(e.Code)))
	}
	for failure, n := range st.FailedLogins {
		s.put("strandline_kafka_failed_logins_total", float64(n), string(failure.Mechanism), failure.Reason)
	}
	for reason, n := range st.Closed {
		s.put("strandline_kafka_closed_connections_total", float64(n), reason)
	}
}
