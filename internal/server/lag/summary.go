package lag

import (
	"context"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// The kinds of consumers.
const (
	Group  = "group"
	Cursor = "cursor"
)

// Consumer is a group in a topic, or a cursor in a stream or in a prefix, which is followed by "*".
type Consumer struct{ Kind, Name, Source string }

func (c Consumer) hash() string {
	return strconv.FormatUint(xxhash.Sum64String(c.Kind+strconv.Quote(c.Name)+c.Source), 36)
}

// Series is a consumer's lag.
type Series struct {
	Consumer
	streamops.LagTotal
	partial bool // the caller cannot see all of its partitions
}

// Summary is the current lag, and the history of its Total.
type Summary struct {
	Total   streamops.LagTotal `json:"total"`
	Groups  streamops.LagTotal `json:"groups"`
	Cursors streamops.LagTotal `json:"cursors"`
	History []Point            `json:"history"`
}

// Point is one sample of a history.
type Point struct {
	Time time.Time `json:"time"`
	streamops.LagTotal
}

// Summary covers what the caller may view. A group or a topic selects only groups.
func (m *Monitor) Summary(ctx context.Context, caller *broker.Session, group, topic string) (Summary, error) {
	out := Summary{History: []Point{}}
	r, err := caller.RightsForLag(ctx, group, topic)
	if err != nil {
		return out, err
	}
	all, err := m.measure(ctx, r, groups.LagQuery{Group: group, Topic: topic})
	if err != nil {
		return out, err
	}
	var hashes []string
	hidden := len(all) == 0
	for _, s := range all {
		if out.Total.Add(s.LagTotal); s.Kind == Group {
			out.Groups.Add(s.LagTotal)
		} else {
			out.Cursors.Add(s.LagTotal)
		}
		hashes, hidden = append(hashes, s.hash()), hidden || s.partial
	}
	samples, _, err := streamops.ReadLagHistory(ctx, m.broker.State())
	for _, s := range samples {
		if r.Limited() || group+topic != "" {
			s.Total = totalOf(&s, hashes)
		}
		if s.Total.Unknown == 0 && !hidden {
			out.History = append(out.History, Point{s.Time, s.Total})
		}
	}
	return out, err
}

func totalOf(s *streamops.LagSample, hashes []string) (total streamops.LagTotal) {
	for _, hash := range hashes {
		v, ok := s.Series[hash]
		if v[0] < 0 || !ok && s.Partial {
			return streamops.LagTotal{Unknown: 1}
		}
		total.Add(streamops.LagTotal{Records: v[0], Seconds: float64(v[1])})
	}
	return total
}

func (m *Monitor) measure(ctx context.Context, r access.Rights, q groups.LagQuery) (all []Series, _ error) {
	x, err := m.broker.NewMeasurement(ctx, streamops.ReadStalled)
	if err != nil {
		return nil, err
	}
	err = m.groups.EachLag(ctx, x, r, q, func(l *groups.Lag) {
		all = append(all, Series{Consumer{Group, l.Group, l.Topic}, l.Total, l.Partial})
	})
	cursors := streamops.CursorQuery{Limit: catalog.MaxPage, Prefixes: r.Streams, NameFilter: r.Cursors.Has, Measurement: x}
	for more := q.Group+q.Topic == ""; more && err == nil; more = cursors.After != "" {
		var page []streamops.CursorStatus
		page, cursors.After, err = m.broker.CursorLags(ctx, cursors)
		for _, c := range page {
			lag := streamops.Lag{Records: c.Lag, Seconds: c.LagSeconds, Estimated: c.Estimated}
			consumer := Consumer{Cursor, c.Name, c.Stream}
			if c.Prefix != nil {
				consumer.Source = *c.Prefix + "*"
			}
			all = append(all, Series{Consumer: consumer, LagTotal: lag.Total()})
		}
	}
	return all, err
}
