package groups

import (
	"context"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
)

const (
	// measureAtOnce bounds the partitions whose ends are looked up in parallel.
	measureAtOnce = 8
	// lagBatch bounds the offsets that are in memory together, apart from those of one more topic.
	lagBatch = 100_000
)

// LagQuery selects the offsets of groups. An empty name selects all.
type LagQuery struct {
	Group, Topic string
	Stream       string // one partition
	After        string // from the previous page
	Limit        int    // of pairs of group and topic
	// Estimate downloads objects only for groups that have stalled, so it suits polling.
	Estimate bool
}

// Lag is a group's progress in one topic.
type Lag struct {
	Group string `json:"group"`
	Topic string `json:"topic"`
	// Members is the count after the group's last rebalance.
	Members    int                `json:"members"`
	Partitions []PartitionLag     `json:"partitions"`
	Total      streamops.LagTotal `json:"total"`
	// Updated is the time of the last commit, or else of the last rebalance.
	Updated time.Time `json:"updated"`
	// Partial means that the query or the caller's limits have excluded partitions.
	Partial bool `json:"-"`

	unreadable bool // the offsets are
}

// PartitionLag is a committed offset with the streamops.Lag from it on.
type PartitionLag struct {
	Partition int32  `json:"partition"`
	Stream    string `json:"stream"`
	// Offset is -1 before the first commit. Every live record is then unread.
	Offset int64 `json:"offset"`
	// These are nil if the partition cannot be read, which must not hide the other groups.
	Lag        *int64   `json:"lag,omitempty"`
	LagSeconds *float64 `json:"lag_seconds,omitempty"`
	End        *int64   `json:"end,omitempty"`
	Estimated  bool     `json:"estimated,omitempty"`
}

func (p *PartitionLag) place() streamops.Place { return streamops.Place{Offset: max(p.Offset, 0)} }

// GroupLags returns a page of offsets by group and topic, and q.After for the next page. It works
// in every process, and filters before it pages, as Cursors does.
func (s *Session) GroupLags(ctx context.Context, q LagQuery) (out []Lag, next string, _ error) {
	r, err := s.caller.RightsForLag(ctx, q.Group, q.Topic)
	if err == nil && q.Stream != "" {
		err = s.caller.CheckStream(r, access.View, q.Stream)
	}
	if err != nil {
		return nil, "", err
	}
	out, size, effort := []Lag{}, 0, streamops.ReadAlways
	err = s.eachConsumed(ctx, r, q, func(l Lag) (bool, error) {
		if n := len(out); n == catalog.PageSize(q.Limit) || size >= lagBatch {
			next = strings.TrimPrefix(topic.CommitKey(out[n-1].Group, out[n-1].Topic), topic.CommitKeys)
		} else {
			out, size = append(out, l), size+len(l.Partitions)
		}
		return next == "", nil
	})
	if err != nil {
		return nil, "", err
	}
	if q.Estimate {
		effort = streamops.ReadStalled
	}
	x, err := s.broker.NewMeasurement(ctx, effort)
	if err != nil {
		return nil, "", err
	}
	var unconfirmed map[string]error
	if !q.Estimate {
		if unconfirmed, err = s.broker.UnconfirmedEnds(ctx, streamsOf(out)); err != nil {
			return nil, "", err
		}
	}
	return out, next, s.measureGroups(ctx, x, out, unconfirmed)
}

func streamsOf(lags []Lag) (streams []string) {
	for i := range lags {
		for _, p := range lags[i].Partitions {
			streams = append(streams, p.Stream)
		}
	}
	return streams
}

// EachLag visits all pages of GroupLags, within the limits of r.
func (c *Coordinator) EachLag(ctx context.Context, x *streamops.Measurement, r access.Rights, q LagQuery, visit func(*Lag)) error {
	var batch []Lag
	size := 0
	flush := func() error {
		err := c.measureGroups(ctx, x, batch, nil)
		for i := 0; err == nil && i < len(batch); i++ {
			visit(&batch[i])
		}
		batch, size = nil, 0
		return err
	}
	err := c.eachConsumed(ctx, r, q, func(l Lag) (bool, error) {
		if batch, size = append(batch, l), size+len(l.Partitions); size < lagBatch {
			return true, nil
		}
		return true, flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

// measureGroups reads each partition once for all of its groups. The lag of an unconfirmed stream is an estimate.
func (c *Coordinator) measureGroups(ctx context.Context, x *streamops.Measurement, lags []Lag, unconfirmed map[string]error) error {
	var all streamops.Backlogs
	for i := range lags {
		for _, p := range lags[i].Partitions {
			all.Add(p.Stream, p.place())
		}
	}
	if err := c.broker.MeasurePartitions(ctx, x, all.List); err != nil {
		return err
	}
	for i := range lags {
		for j := range lags[i].Partitions {
			p, lag := &lags[i].Partitions[j], streamops.Lag{}
			if b := all.ByStream[p.Stream]; b.End != nil && !lags[i].unreadable {
				lag = b.Lags[p.place()]
				lag.Estimated = lag.Estimated || unconfirmed[p.Stream] != nil
				p.Lag, p.LagSeconds, p.End, p.Estimated = new(lag.Records), lag.Seconds, new(b.End.Next), lag.Estimated
			}
			lags[i].Total.Add(lag.Total())
		}
	}
	return nil
}
