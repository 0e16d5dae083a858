package telemetry

import (
	"github.com/strandline/strandline/internal/server/access"
)

func callerTable() []Group {
	return []Group{{Title: "Callers", From: []string{Up, Writer, Reader}, Metrics: []Metric{
		{Name: "strandline_caller_requests_total", Kind: Counter, Unit: None, Labels: []string{"caller"}, Help: "HTTP, OTLP and Kafka requests by token name or Kafka principal. A forwarded or relayed request counts once. Callers beyond the first 200 count as (other).", eventual: true},
		{Name: "strandline_caller_bytes_total", Kind: Counter, Unit: Bytes, Labels: []string{"caller", "direction"}, Help: "Bytes of rows that this writer stored, before compression (in), and of responses to reads (out).", eventual: true},
		{Name: "strandline_caller_refusals_total", Kind: Counter, Unit: None, Labels: []string{"caller", "reason"}, Help: "Requests refused or throttled by a token's limit (append-rate, max-reads), or for lack of capacity (requests, reads, follows, memory, mirror).", eventual: true},
	}}}
}

func observeCallers(s sink, callers []access.Usage) {
	for _, u := range callers {
		s.put("strandline_caller_requests_total", float64(u.Requests), u.Caller)
		s.put("strandline_caller_bytes_total", float64(u.AppendedBytes), u.Caller, "in")
		s.put("strandline_caller_bytes_total", float64(u.ReadBytes), u.Caller, "out")
		for resource, n := range u.Refusals {
			s.put("strandline_caller_refusals_total", float64(n), u.Caller, resource.String())
		}
	}
}
