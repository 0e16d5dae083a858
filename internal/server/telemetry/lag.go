package telemetry

import "github.com/strandline/strandline/internal/server/lag"

func lagTable() []Group {
	labels := []string{"kind", "name", "topic"}
	return []Group{{Title: "Lag", From: []string{Up, Writer}, Metrics: []Metric{
		{Name: "strandline_lag_records", Kind: Gauge, Unit: None, Labels: labels, Help: "Live records that a group or cursor has not read.", eventual: true},
		{Name: "strandline_lag_seconds", Kind: Gauge, Unit: Seconds, Labels: labels, Help: "Time since the oldest of them arrived.", eventual: true},
		{Name: "strandline_lag_unknown_streams", Kind: Gauge, Unit: None, Labels: labels, Help: "Partitions or streams whose lag is unknown, and not included.", eventual: true},
		{Name: "strandline_lag_sample_failed", Kind: Gauge, Unit: None, Help: "1 if the last sample failed, so that no lag is known.", eventual: true},
	}}}
}

func observeLag(s sink, m *lag.Metrics) {
	if m == nil {
		return
	}
	s.put("strandline_lag_sample_failed", truth(m.Failed))
	for _, l := range m.Series {
		if s.put("strandline_lag_unknown_streams", float64(l.Unknown), l.Kind, l.Name, l.Source); l.Unknown == 0 || l.Records > 0 {
			s.put("strandline_lag_records", float64(l.Records), l.Kind, l.Name, l.Source)
		}
		if l.Unknown == 0 || l.Seconds > 0 {
			s.put("strandline_lag_seconds", l.Seconds, l.Kind, l.Name, l.Source)
		}
	}
}
